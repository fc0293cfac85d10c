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
    Warned,
    capture,
    end_helper,
    start_helper,
)
from hasteward_galera.analyse import Standing, analyse
from hasteward_galera.capture import Stopped, save_datadir
from hasteward_galera.collect import collect
from hasteward_galera.collect.deep import recover
from hasteward_galera.evidence import MemberEvidence
from hasteward_galera.facts.objects import mounts
from hasteward_galera.facts.starting import grastate
from hasteward_galera.facts.volumes import CLEAR, CONFIGURE, DONOR_FILE, SAVE_STATE, script
from hasteward_galera.heal.switches import Step, Stop
from hasteward_galera.heal.waiting import POLL_SECONDS
from hasteward_galera.plan.kinds import Kind
from hasteward_galera.resources import claim_of

#: the steps that keep everything else off the volumes, in their order
_ISOLATION = (Kind.STOP, Kind.HOLD, Kind.HELPER)
#: attempts to read a position: one lost answer should not undo the whole repair
_READS = 3


class HelperPod(Step):
    """A helper pod with exclusive use of a stopped member's volumes."""

    def do(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """Creates the pod if it does not exist. Refused if another pod uses the volumes."""
        del record, memo
        body: Json = json.loads(act.args["manifest"])
        self.client.free_volumes(context, mounts(body), str(body["metadata"]["name"]))
        context.check_lease()
        start_helper(context, self.client.cluster.namespace, body)

    def undo(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """Deletes the pod and waits until it is gone: the member's own pod needs the volumes."""
        del record, memo
        body: Json = json.loads(act.args["manifest"])
        end_helper(context, self.client.cluster.namespace, str(body["metadata"]["name"]))


class VolumeStep(Step):
    """Base of the steps that need exclusive access to a member's volumes."""

    def isolate(self, context: EngineContext, record: Record, *, until: Kind = Kind.HELPER) -> None:
        """Repeat all isolation steps, because any of them may have been undone by somebody."""
        for kind in _ISOLATION[: _ISOLATION.index(until) + 1]:
            step = HelperPod(self.client) if kind is Kind.HELPER else Stop(self.client)
            for entry in record.entries:
                if entry.act.kind == kind and entry.act.member == record.target.member:
                    step.do(context, entry.act, record, entry.memo)

    def open(self, context: EngineContext, record: Record) -> PodRef:
        """The helper pod in the journal, once nothing else uses the volumes."""
        self.isolate(context, record)
        entry = next(entry for entry in record.entries if entry.act.kind == Kind.HELPER)
        body = json.loads(entry.act.args["manifest"])
        container = str(body["spec"]["containers"][0]["name"])
        return PodRef(self.client.cluster.namespace, str(body["metadata"]["name"]), container)


def run_script(context: EngineContext, pod: PodRef, argv: list[str], *, what: str, feed: str = "") -> None:
    """Run a script to its end. Raises RunFailed with its message."""
    answer = capture(context, pod, argv, feed=feed)
    if answer.exit_status != 0:
        message = " ".join(answer.stderr.split()) or "no message"
        raise RunFailed(f"{what} in {pod} exited with {answer.exit_status}: {message}", code="heal.script")


class Recover(VolumeStep):
    """Reads the member's position again, now that nothing writes to its files."""

    def do(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """Refused if it has more data than the plan gives up."""
        del memo
        if record.target.capture or record.target.gives_up:
            return
        self.isolate(context, record, until=Kind.HOLD)
        self.client.free_volumes(context, {claim_of(act.member)})
        standing, held = Standing.UNKNOWN, "it could not be read"
        for _ in range(_READS):
            evidence = collect(replace(context, depth=Depth.DEEP), self.client.cluster)
            verdict = analyse(evidence).verdict
            standing = verdict.standings[act.member]
            new = act.args["empty"] == "yes" and _has_no_schemas(evidence.member(act.member))
            if new or standing.holds_nothing_else or standing is Standing.UNFINISHED:
                return
            held = "; ".join(one.text for one in verdict.questions if one.member == act.member) or held
            if standing is not Standing.UNKNOWN:
                break
            context.clock.sleep(POLL_SECONDS)
        raise self.client.refused(
            "holds_more",
            f"{act.member} has more data than the plan gives up, as its stopped server shows: {held}",
        )


def _has_no_schemas(member: MemberEvidence | None) -> bool:
    """Whether an empty second cluster is still empty. Once stopped, it only shows as another history."""
    return member is not None and isinstance(member.files, Known) and not member.files.value.schemas


@dataclass(frozen=True, slots=True)
class Capture(VolumeStep):
    """Saves the member's files as a proven snapshot."""

    captures: Captures

    def do(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """Repeated if an earlier run was interrupted: only a proven snapshot counts."""
        del memo
        pod = self.open(context, record)
        position = record.preconditions["position"] if act.member == record.target.member else ""
        member = Stopped(
            act.member, int(act.args["ordinal"]), pod, act.args["data"], act.args["image"], position
        )
        save_datadir(context, self.captures, member, lambda: self._check(context, act.member))

    def _check(self, context: EngineContext, member: str) -> None:
        if self.client.server_uid(context, member):
            text = f"the fence around {member} is broken: somebody has created its pod during the capture"
            raise self.client.refused("fence_broken", text)


class Clear(VolumeStep):
    """Removes the member's data from where its server looks for it, so that it asks for all of it."""

    def do(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """First verifies that there is a donor: an empty member without one is the worst case."""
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
        """Only the position of the plan is proven to be part of the cluster's history."""
        del memo
        if self.has_joined(context, act, record):
            return
        pod = self.open(context, record)
        found = recover(context, pod, act.member, act.args["data"], act.args["library"])
        at = found.value.position if isinstance(found, Known) else None
        if at is None or f"{at.uuid}:{at.seqno}" != record.preconditions["position"]:
            text = f"the position of {act.member} was not confirmed, so it may receive all data (SST)"
            context.reporter.emit(Warned("heal.no_position", text))
            return
        context.check_lease()
        argv = script(SAVE_STATE, act.args["data"], grastate(at, safe=False))
        run_script(context, pod, argv, what="writing grastate.dat")


class JoinOnly(VolumeStep):
    """Lets the member only join, and chooses its donor."""

    def do(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """Without this, an empty member with a leftover file would bootstrap a second cluster."""
        del memo
        if self.has_joined(context, act, record):
            return
        pod = self.open(context, record)
        context.check_lease()
        argv = script(CONFIGURE, act.args["config"], DONOR_FILE, act.args["donor"])
        run_script(context, pod, argv, what="changing the configuration")
