"""Steps that start a cluster without a Primary component from one member, which the others join."""

from __future__ import annotations

import contextlib
from dataclasses import dataclass, replace
from functools import partial

from hasteward import (
    Act,
    Captures,
    Depth,
    EngineContext,
    HastewardError,
    Known,
    Memo,
    Overtaken,
    Record,
    RunFailed,
    StepHandler,
    Suggestion,
    Wait,
    Warned,
    helper_failure,
    kubectl,
    short,
)
from hasteward_galera.analyse.analysis import analyse
from hasteward_galera.analyse.authority import AuthorityDecision
from hasteward_galera.analyse.bootstrap import (
    BootstrapChoice,
    confirm_bootstrap,
    confirm_chosen,
    joining_positions,
)
from hasteward_galera.analyse.components import is_serving
from hasteward_galera.analyse.fence_release import is_down
from hasteward_galera.capture.datadir import StoppedMember, save_datadir
from hasteward_galera.collect.triage import collect
from hasteward_galera.evidence import Evidence, Position
from hasteward_galera.facts.formatting import listed
from hasteward_galera.facts.objects import parse_pod
from hasteward_galera.facts.starting import prepare_argv, restore_argv, settle_argv
from hasteward_galera.facts.volumes import CLEAR, script
from hasteward_galera.heal.client import ClusterClient
from hasteward_galera.heal.fence import (
    AwaitIdleOperator,
    Fence,
    SetGate,
    StopAll,
    SuspendAtOnce,
    begun_entries,
)
from hasteward_galera.heal.gate import Gate
from hasteward_galera.heal.isolation import ClusterStep
from hasteward_galera.heal.joining import Rejoin
from hasteward_galera.heal.members import read_now, recorded_position, why_not_started
from hasteward_galera.heal.operator_pass import HarmlessPass, let_pass_end, running_pass
from hasteward_galera.heal.polling import POLL_SECONDS, poll_until_done
from hasteward_galera.heal.primary_service import RouteClients
from hasteward_galera.heal.query_rejection import Reject
from hasteward_galera.heal.stopped_volumes import OfflineStep
from hasteward_galera.heal.transfer_protection import KeepDonors
from hasteward_galera.heal.volume_steps import run_script
from hasteward_galera.plan.kinds import StepKind
from hasteward_galera.resources import CONFIG, DATA, pod_of

#: attempts to read the positions: one lost answer should not undo the whole repair
_READ_ATTEMPTS = 3
#: how long to retry what may resolve by itself
_PATIENCE_SECONDS = 60.0
#: prefix of a member's name among the recorded positions: the member must not join with this position
CAPTURED_PREFIX = "captured:"


def start_handlers(
    client: ClusterClient, captures: Captures, cleanup: contextlib.ExitStack
) -> dict[StepKind, StepHandler]:
    """Return the handler for each kind of step in the bootstrap of a whole cluster, except the joining.

    Close `cleanup` when the steps have ended, to delete the helper pods that none has used.
    """
    return {
        StepKind.SUSPEND: SuspendAtOnce(client),
        StepKind.GATE: SetGate(client),
        StepKind.STOP_ALL: StopAll(client),
        StepKind.HOLD: StopAll(client),
        StepKind.IDLE: AwaitIdleOperator(client),
        StepKind.UNFORCE: Unforce(client),
        StepKind.REJECT: Reject(client),
        StepKind.CLEAR: ClearStopped(client, cleanup),
        StepKind.POSITIONS: RecordPositions(client),
        StepKind.CAPTURE: CaptureStopped(client, cleanup, captures),
        StepKind.JOIN: PrepareFiles(client, cleanup),
        StepKind.FIRST: PrepareFiles(client, cleanup),
        StepKind.START: Start(client),
        StepKind.DONORS: KeepDonors(client),
        StepKind.LEAD: AwaitBootstrap(client),
        StepKind.ROUTE: RouteClients(client),
        StepKind.SETTLE: RemoveBootstrapFiles(client),
        StepKind.TIDY: TidyAll(client, cleanup),
        StepKind.UNLATCH: UnlatchStarted(client),
    }


class Unforce(ClusterStep):
    """Unsets `forceClusterBootstrapInPod`: the operator would start from that member without a check."""

    def prepare(self, context: EngineContext, act: Act, record: Record) -> Memo:
        """Record the value of `forceClusterBootstrapInPod`, for the undo."""
        del act, record
        return {"was": self.client.forced_pod(context)}

    def do(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """Remove `forceClusterBootstrapInPod`, so that the operator bootstraps no member unchecked."""
        del act, record, memo
        self.client.force_pod(context, "")

    def undo(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """Restore `forceClusterBootstrapInPod`, unless somebody has set it since."""
        del act, record
        if not self.client.forced_pod(context):
            self.client.force_pod(context, memo["was"])


def _members_to_come(record: Record, *kinds: StepKind) -> list[str]:
    """Return the members of the steps of these kinds that are still to be done, in their order."""
    return [entry.act.member for entry in record.entries if entry.act.kind in kinds and not entry.over]


class RecordPositions(ClusterStep):
    """Reads the members' final positions, checks the choice against them, and records them in the memo."""

    def prepare(self, context: EngineContext, act: Act, record: Record) -> Memo:
        """Read and record the members' final positions, now that all servers are stopped.

        Raise Refused if they show that the cluster must not be started from the target after all.
        """
        del act
        Fence(self.client).secure(context, record)
        # Only a plan that stops serving members has a HOLD step. All of them are captured, so less needs
        # proof.
        was_serving = any(entry.act.kind == StepKind.HOLD for entry in record.entries)
        confirm_target = confirm_chosen if was_serving else confirm_bootstrap
        watch = partial(Fence(self.client).check, context, record)
        why = ""
        wait = Wait(context, "heal", "the final positions of the members")
        for _ in range(_READ_ATTEMPTS):
            evidence = collect(replace(context, depth=Depth.DEEP), self.client.cluster, watch=watch)
            decision = analyse(evidence).verdict
            start = confirm_target(evidence, decision, record.target)
            if isinstance(start, BootstrapChoice):
                return _positions_memo(decision, start)
            if failure := helper_failure(context, quoted_in=decision.reason):
                raise failure
            why = start.reason
            wait.sleep(POLL_SECONDS, why)
        text = (
            f"now that all servers are stopped, the cluster is not started from {record.target.member}: {why}"
        )
        raise self.client.refused("changed", text)

    def do(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """Do nothing: `prepare` has already checked and recorded the positions."""


def _positions_memo(decision: AuthorityDecision, start: BootstrapChoice) -> Memo:
    """Return the members' positions as ``UUID:SEQNO``, for the journal.

    The names of captured members get a prefix. Their positions are only for the manifests of the captures,
    and they must not join with them.
    """
    by_member = joining_positions(decision, start)
    for name in start.captures:
        data = decision.holdings[name]
        if isinstance(data, Known) and data.value.position is not None:
            by_member[CAPTURED_PREFIX + name] = data.value.position
    return {name: f"{position.uuid}:{position.seqno}" for name, position in by_member.items()}


@dataclass(frozen=True, slots=True)
class CaptureStopped(OfflineStep):
    """Saves the files of a stopped member as a proven snapshot."""

    captures: Captures

    def prepare(self, context: EngineContext, act: Act, record: Record) -> Memo:
        """Start the helper pods of all members that are still to be captured."""
        del act
        self.start_helpers(context, _members_to_come(record, StepKind.CAPTURE), write=False)
        return {}

    def do(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """Capture the member's files. An interrupted capture starts over: only a proven snapshot counts."""
        del memo
        Fence(self.client).secure(context, record)
        # The position only labels the capture. It has a prefix in the journal if the member must not join
        # with it.
        position = recorded_position(record, act.member) or recorded_position(
            record, CAPTURED_PREFIX + act.member
        )
        evidence = read_now(context, self.client.cluster)
        with self.open(context, act.member, write=False) as (pod, data, _):
            member = StoppedMember(
                name=act.member,
                ordinal=int(act.member.rpartition("-")[2]),
                pod=pod,
                data=data,
                image=evidence.cluster.image,
                position=f"{position.uuid}:{position.seqno}" if position is not None else "",
                doubt=act.args.get("doubt", ""),
            )
            save_datadir(context, self.captures, member, partial(Fence(self.client).check, context, record))


class PrepareFiles(OfflineStep):
    """Changes the files that decide whether a member starts a cluster or joins one."""

    def prepare(self, context: EngineContext, act: Act, record: Record) -> Memo:
        """Start the helper pods of all members. If that fails, this step has not begun, and needs no undo."""
        del act
        self.start_helpers(context, _members_to_come(record, StepKind.JOIN, StepKind.FIRST), write=True)
        return {}

    def do(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """Edit the member's files so that it bootstraps the cluster (step `FIRST`) or only joins it.

        Copies of the old files are kept for the undo.
        """
        del memo
        self.write(context, act, record, recorded_position(record, act.member))

    def write(self, context: EngineContext, act: Act, record: Record, position: Position | None) -> None:
        """Perform the step for a member that is at `position`."""
        Fence(self.client).secure(context, record)
        with self.open(context, act.member, write=True) as (pod, data, config):
            context.check_lease()
            is_first = act.kind == StepKind.FIRST
            argv = prepare_argv(data, config, record.run, position, first=is_first)
            run_script(context, pod, argv, what=f"preparing {act.member}")

    def undo(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """Restore the member's old files. If its server runs by now, just delete the outdated copies."""
        del memo
        body = self.client.pod(context, act.member)
        if body is not None and parse_pod(body).alive:
            _remove_bootstrap_files(context, self.client, act.member, record.run)
            return
        changed = begun_entries(record, StepKind.JOIN, StepKind.FIRST)
        with contextlib.suppress(HastewardError):  # each member's undo meets its own error
            self.start_helpers(context, [entry.act.member for entry in reversed(changed)], write=True)
        with self.open(context, act.member, write=True, beside=act.member) as (pod, data, config):
            context.check_lease()
            argv = restore_argv(data, config, record.run)
            run_script(context, pod, argv, what=f"restoring the files of {act.member}")


class ClearStopped(OfflineStep):
    """Deletes files that are captured, and on which no server starts."""

    def prepare(self, context: EngineContext, act: Act, record: Record) -> Memo:
        """Start the helper pods of all members whose files are still to be deleted."""
        del act
        self.start_helpers(context, _members_to_come(record, StepKind.CLEAR), write=True)
        return {}

    def do(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """Delete the member's damaged, already captured files, so that it receives a full state transfer."""
        del memo
        Fence(self.client).secure(context, record)
        with self.open(context, act.member, write=True) as (pod, data, _):
            context.check_lease()
            if data:
                # "" names no folder to move the files to, so they are deleted.
                run_script(context, pod, script(CLEAR, data, ""), what=f"removing the files of {act.member}")


class Start(ClusterStep):
    """Starts the bootstrap member. The others stay behind the gate."""

    def prepare(self, context: EngineContext, act: Act, record: Record) -> Memo:
        """Verify the fence: no server may have run since the positions were read."""
        del act
        Fence(self.client).secure(context, record)
        return {}

    def do(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """Scale up, and let the bootstrap member pass the scheduling gate.

        GaleraReady is set to False first, so that no probe kills a member during its state transfer. Raise
        Overtaken if a cluster already runs without the bootstrap member.
        """
        del memo
        if not self.client.server_uid(context, act.member) and not why_down(context, self.client):
            raise Overtaken(
                f"somebody has started the cluster without {act.member}, which would start a second one",
                hint=Suggestion("repair", self.client.cluster.flags),
                code="heal.running",
            )
        self.client.latch(context, record.run)
        gate = Gate(self.client)
        if not self.client.server_uid(context, act.member):
            gate.set(context)  # before the scale-up, because a resumed operator may have removed it
        self.client.scale(context, int(act.args["replicas"]))
        gate.admit_first(context, act.member)


def why_down(context: EngineContext, client: ClusterClient) -> str:
    """Return a message if the cluster has no Primary component now, or "" if it has one."""
    analysis = analyse(read_now(context, client.cluster))
    return "" if analysis.verdict.components else "no server is Primary any more"


def await_first(context: EngineContext, client: ClusterClient, name: str) -> str:
    """Wait until the bootstrap member serves. Return why it does not after the timeout, or ""."""

    def why_waiting() -> str:
        evidence = read_now(context, client.cluster)
        member = evidence.member(name)
        if member is not None and member.gated and is_down(evidence):  # somebody has deleted its pod
            Gate(client).admit_first(context, name)
        return why_not_started(evidence, name)

    pod = pod_of(client.cluster, name)
    return poll_until_done(
        context, why_waiting, context.tuning.heal_seconds, what=f"{name} to serve", pod=pod
    )


class AwaitBootstrap(ClusterStep):
    """Waits until the bootstrap member serves."""

    def do(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """Wait until the bootstrap member accepts writes in a Primary component.

        On a timeout the original run fails. A resumed run only warns, so that a new start can be planned.
        """
        del memo
        why = await_first(context, self.client, act.member)
        if not why:
            return
        text = f"{act.member} has not started the cluster after {context.tuning.heal_seconds:.0f} s: {why}"
        if record.run == context.run.id:
            logs = kubectl(f"logs {act.member} -n {self.client.cluster.namespace} -c mariadb --tail=200")
            raise RunFailed(text, hint=logs, code="heal.not_leading")
        context.reporter.emit(Warned("heal.not_leading", f"{text}; this bootstrap is abandoned"))


class RemoveBootstrapFiles(ClusterStep):
    """Removes the files that were only needed for the bootstrap, in the containers of the running servers."""

    def do(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """Remove the bootstrap file and the saved copies from every running member.

        A member that cannot be reached only causes a warning: triage reports a leftover file that matters.
        """
        del memo
        evidence = read_now(context, self.client.cluster)
        for member in evidence.members:
            if member.alive:
                # Only the bootstrap member is retried: the file would make its next restart fail.
                why = poll_until_done(
                    context,
                    partial(_remove_bootstrap_files, context, self.client, member.name, record.run),
                    _PATIENCE_SECONDS if member.name == act.member else 0,
                    what=f"1-bootstrap.cnf to be removed from {member.name}",
                )
                if why:
                    text = f"bootstrap files were not removed from {member.name}: {why}"
                    context.reporter.emit(Warned("heal.not_tidied", text))


def _remove_bootstrap_files(context: EngineContext, client: ClusterClient, member: str, run: str) -> str:
    """Remove the bootstrap file and this run's saved copies in the member's own container.

    Return "", so that the polling loop can retry this function until it no longer raises.
    """
    context.check_lease()
    pod = pod_of(client.cluster, member)
    run_script(short(context), pod, settle_argv(DATA, CONFIG, run), what="removing files")
    return ""


class TidyAll(OfflineStep):
    """Removes the bootstrap files once more after all members had time to join."""

    def do(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """Remove the bootstrap files from all members, through a helper pod where a pod is not scheduled.

        No server reads the saved copies, so they can be removed even if the pod starts meanwhile.
        """
        let_pass_end(context, self.client, record)
        if running_pass(record) is HarmlessPass.AGREES:  # it restarts members that take over 10 s to join
            for entry in begun_entries(record, StepKind.REJOIN):
                body = self.client.pod(context, entry.act.member)
                if body is None or parse_pod(body).scheduled:
                    Rejoin(self.client).do(context, entry.act, record, entry.memo)
        RemoveBootstrapFiles(self.client).do(context, act, record, memo)
        for member in read_now(context, self.client.cluster).members:
            if not isinstance(member.pod, Known) or member.pod.value.scheduled:
                continue
            context.check_lease()
            try:
                with self.open(context, member.name, write=True, beside=member.name) as (pod, data, config):
                    run_script(context, pod, settle_argv(data, config, record.run), what="removing files")
            except HastewardError as error:
                text = f"bootstrap files were not removed from {member.name}: {error.message}"
                context.reporter.emit(Warned("heal.not_tidied", text))


class UnlatchStarted(ClusterStep):
    """Sets GaleraReady to True, because a resumed operator would otherwise stop all members."""

    def do(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """Set GaleraReady to True once the pods are ready, so that the operator leaves them running.

        If no member serves, it stays False: the cluster needs the operator's recovery or another repair.
        """
        del act, record, memo
        if not self.client.is_latched(context):
            return
        why = poll_until_done(
            context,
            lambda: why_down(context, self.client),
            _PATIENCE_SECONDS,
            what="GaleraReady to become True",
        )
        if why:
            text = f"{why}, so GaleraReady stays False; repair it again"
            context.reporter.emit(Warned("heal.down_again", text))
            return
        self._await_ready(context)
        self.client.unlatch(context)

    def _await_ready(self, context: EngineContext) -> None:
        """Wait until the pods of all serving members are ready, and warn on a timeout.

        Probes begin late. Until then the Services have no endpoints, and after 30 s without a ready pod the
        operator stops all members again.
        """
        seconds = context.tuning.heal_seconds
        why = poll_until_done(
            context,
            lambda: _why_not_ready(read_now(context, self.client.cluster)),
            seconds,
            what="the cluster to accept clients",
        )
        if why:
            text = f"after {seconds:.0f} s, {why}; if no pod is ready, the operator stops all members again"
            context.reporter.emit(Warned("heal.not_ready", text))


def _why_not_ready(evidence: Evidence) -> str:
    """Return a message naming the members that serve but whose pods are not ready; "" if there are none."""
    names = [
        member.name
        for member in evidence.members
        if is_serving(member) and isinstance(member.pod, Known) and not member.pod.value.ready
    ]
    return f"the readiness probe of {listed(names)} has not succeeded" if names else ""
