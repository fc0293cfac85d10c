"""Steps on a stopped member's volumes, in a helper pod that uses them exclusively."""

from __future__ import annotations

import json
from dataclasses import dataclass, replace

from hasteward import (
    Act,
    Captures,
    Depth,
    EngineContext,
    Json,
    Known,
    Memo,
    PodRef,
    Record,
    RunFailed,
    Wait,
    Warned,
    capture,
    end_helper,
    helper_failure,
    start_helper,
)
from hasteward_galera.analyse.analysis import analyse
from hasteward_galera.analyse.standing import Standing
from hasteward_galera.capture.datadir import StoppedMember, save_datadir
from hasteward_galera.collect.deep_triage import recover
from hasteward_galera.collect.triage import collect
from hasteward_galera.evidence import MemberEvidence
from hasteward_galera.facts.objects import pvcs_in_use
from hasteward_galera.facts.starting import grastate
from hasteward_galera.facts.volumes import CLEAR, CONFIGURE, DONOR_FILE, SAVE_STATE, script
from hasteward_galera.heal.isolation import ClusterStep, Stop
from hasteward_galera.heal.polling import POLL_SECONDS
from hasteward_galera.plan.kinds import StepKind
from hasteward_galera.resources import claim_of

#: the steps that keep everything else off the volumes, in their order
_ISOLATION = (StepKind.STOP, StepKind.HOLD, StepKind.HELPER)
#: attempts to read a position: one lost answer should not undo the whole repair
_READ_ATTEMPTS = 3


class HelperPod(ClusterStep):
    """A helper pod with exclusive use of a stopped member's volumes."""

    def do(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """Start the helper pod unless it exists. Raise Refused if another pod uses the volumes."""
        del record, memo
        body: Json = json.loads(act.args["manifest"])
        self.client.free_volumes(context, pvcs_in_use(body), besides={str(body["metadata"]["name"])})
        context.check_lease()
        start_helper(context, self.client.cluster.namespace, body)

    def undo(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """Delete the helper pod and wait until it is gone, because the member's pod needs the volumes."""
        del record, memo
        body: Json = json.loads(act.args["manifest"])
        end_helper(context, self.client.cluster.namespace, str(body["metadata"]["name"]))


class VolumeStep(ClusterStep):
    """Base of the steps that need exclusive access to a member's volumes."""

    def isolate(self, context: EngineContext, record: Record, *, until: StepKind = StepKind.HELPER) -> None:
        """Repeat the journal's steps that stop the member and start its helper pod, up to the step `until`.

        Somebody may have undone any of them since, and nothing else may use the volumes.
        """
        for kind in _ISOLATION[: _ISOLATION.index(until) + 1]:
            step = HelperPod(self.client) if kind is StepKind.HELPER else Stop(self.client)
            for entry in record.entries:
                if entry.act.kind == kind and entry.act.member == record.target.member:
                    step.do(context, entry.act, record, entry.memo)

    def open(self, context: EngineContext, record: Record) -> PodRef:
        """Make sure that only the journal's helper pod uses the member's volumes, and return that pod."""
        self.isolate(context, record)
        entry = next(entry for entry in record.entries if entry.act.kind == StepKind.HELPER)
        body = json.loads(entry.act.args["manifest"])
        container = str(body["spec"]["containers"][0]["name"])
        return PodRef(self.client.cluster.namespace, str(body["metadata"]["name"]), container)


def run_script(context: EngineContext, pod: PodRef, argv: list[str], *, what: str, feed: str = "") -> None:
    """Run a script in a pod, with `feed` as its input. Raise RunFailed with its stderr if it fails."""
    answer = capture(context, pod, argv, feed=feed)
    if answer.exit_status != 0:
        message = " ".join(answer.stderr.split()) or "no message"
        raise RunFailed(f"{what} in {pod} exited with {answer.exit_status}: {message}", code="heal.script")


class RecheckPosition(VolumeStep):
    """Reads the member's position again, now that nothing writes to its files."""

    def do(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """Raise Refused unless the stopped member's files prove that it has no data of its own.

        The check is skipped if the plan captures the member's data or gives it up.
        """
        del memo
        if record.target.capture or record.target.gives_up:
            return
        # Only keep the member stopped. The deep read below starts a helper pod of its own.
        self.isolate(context, record, until=StepKind.HOLD)
        self.client.free_volumes(context, {claim_of(act.member)})
        standing = Standing.UNKNOWN
        reason = "it could not be read"
        wait = Wait(context, "heal", f"the files of {act.member} to be readable")
        for _ in range(_READ_ATTEMPTS):
            evidence = collect(replace(context, depth=Depth.DEEP), self.client.cluster)
            decision = analyse(evidence).verdict
            standing = decision.standings[act.member]
            is_still_empty = act.args["empty"] == "yes" and _has_no_schemas(evidence.member(act.member))
            if is_still_empty or standing.holds_nothing_else or standing is Standing.UNFINISHED:
                return
            reason = (
                "; ".join(question.text for question in decision.questions if question.member == act.member)
                or reason
            )
            if standing is not Standing.UNKNOWN:
                break
            if failure := helper_failure(context, quoted_in=reason):
                raise failure
            wait.sleep(POLL_SECONDS, reason)
        raise self.client.refused(
            "holds_more",
            f"{act.member} has more data than the plan gives up, as its stopped server shows: {reason}",
        )


def _has_no_schemas(member: MemberEvidence | None) -> bool:
    """Tell whether the member's files were read and contain no user schema.

    This recognises an empty second cluster, which otherwise looks like any other history once it is stopped.
    """
    return member is not None and isinstance(member.files, Known) and not member.files.value.schemas


@dataclass(frozen=True, slots=True)
class CaptureMember(VolumeStep):
    """Saves the member's files as a proven snapshot."""

    captures: Captures

    def do(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """Capture the member's files. An interrupted capture starts over: only a proven snapshot counts."""
        del memo
        pod = self.open(context, record)
        position = record.preconditions["position"] if act.member == record.target.member else ""
        member = StoppedMember(
            name=act.member,
            ordinal=int(act.args["ordinal"]),
            pod=pod,
            data=act.args["data"],
            image=act.args["image"],
            position=position,
            doubt=act.args.get("doubt", ""),
        )
        save_datadir(context, self.captures, member, lambda: self._require_no_pod(context, act.member))

    def _require_no_pod(self, context: EngineContext, member: str) -> None:
        """Raise Refused if the member has a pod again, whose server could change the files being captured."""
        if self.client.server_uid(context, member):
            text = f"the fence around {member} is broken: somebody has created its pod during the capture"
            raise self.client.refused("fence_broken", text)


class ClearDatadir(VolumeStep):
    """Empties the member's data directory, so that its server requests a full state transfer (SST)."""

    def do(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """Delete the member's data or move it aside, after verifying that a donor still serves.

        An emptied member without a donor would be the worst outcome.
        """
        del memo
        if self.has_joined(context, act, record):
            return  # it has been repaired since an interrupted run
        pod = self.open(context, record)
        self.check_others(context, record)
        context.check_lease()
        argv = script(CLEAR, act.args["data"], act.args["aside"])
        run_script(context, pod, argv, what="removing the data")


class SavePosition(VolumeStep):
    """Lets a member that has crashed ask only for what it lacks."""

    def do(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """Write the recovered position into ``grastate.dat``, so that an incremental transfer suffices.

        Only the position in the plan is proven to be part of the cluster's history. Any other position is not
        written, and causes a warning.
        """
        del memo
        # The member may have rejoined since an interrupted run.
        if self.has_joined(context, act, record):
            return
        pod = self.open(context, record)
        recovered = recover(context, pod, act.member, act.args["data"], act.args["library"])
        position = recovered.value.position if isinstance(recovered, Known) else None
        if position is None or f"{position.uuid}:{position.seqno}" != record.preconditions["position"]:
            text = f"the position of {act.member} was not confirmed, so it may receive all data (SST)"
            context.reporter.emit(Warned("heal.no_position", text))
            return
        context.check_lease()
        argv = script(SAVE_STATE, act.args["data"], grastate(position, safe=False))
        run_script(context, pod, argv, what="writing grastate.dat")


class JoinOnly(VolumeStep):
    """Lets the member only join, and chooses its donor."""

    def do(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """Remove the bootstrap file from the member's configuration, and name its donor there.

        With a leftover bootstrap file, an emptied member would start a second cluster.
        """
        del memo
        # The member may have rejoined since an interrupted run.
        if self.has_joined(context, act, record):
            return
        pod = self.open(context, record)
        context.check_lease()
        argv = script(CONFIGURE, act.args["config"], DONOR_FILE, act.args["donor"])
        run_script(context, pod, argv, what="changing the configuration")
