"""Steps that start a cluster without a Primary component from one member, which the others join."""

from __future__ import annotations

import contextlib
from collections.abc import Iterator
from dataclasses import dataclass, replace
from functools import partial

from hasteward import (
    PERSISTENT_VOLUME_CLAIMS,
    Act,
    Captures,
    ClusterRef,
    Depth,
    EngineContext,
    HastewardError,
    Known,
    Memo,
    Mount,
    Overtaken,
    PodRef,
    Record,
    RunFailed,
    StepHandler,
    Warned,
    helper_pod,
    short,
)
from hasteward_galera.analyse import Choice, analyse, confirm, confirm_chosen, positions, server_of
from hasteward_galera.capture import Stopped, save_datadir
from hasteward_galera.collect import collect, read_cluster
from hasteward_galera.collect.fenced_readings import forget_readings
from hasteward_galera.diagnose.commands import redirect_primary
from hasteward_galera.evidence import Evidence, Position
from hasteward_galera.facts.formatting import listed
from hasteward_galera.facts.helpers import config_folder, data_folder, helper_on, volumes
from hasteward_galera.facts.objects import name_of, parse_pod
from hasteward_galera.facts.starting import prepare_argv, restore_argv, settle_argv
from hasteward_galera.facts.volumes import CLEAR, script
from hasteward_galera.heal.client import ClusterClient
from hasteward_galera.heal.data import run_script
from hasteward_galera.heal.fence import Fence, Idle, SetGate, StopAll, SuspendAtOnce
from hasteward_galera.heal.gate import Gate
from hasteward_galera.heal.joining import Rejoin
from hasteward_galera.heal.latch import KeepDonors
from hasteward_galera.heal.members import not_joined, read_now
from hasteward_galera.heal.operator_pass import let_pass_end
from hasteward_galera.heal.reject import Reject
from hasteward_galera.heal.switches import Step
from hasteward_galera.heal.waiting import POLL_SECONDS, wait_until_nothing
from hasteward_galera.plan.kinds import Kind
from hasteward_galera.resources import CONFIG, DATA, claim_of, pod_of

#: attempts to read the positions: one lost answer should not undo the whole repair
_READS = 3
#: a helper pod that copies all data ends by itself once nobody uses it
_HELPER_SECONDS, _IDLE_SECONDS = 24 * 3600, 600
#: how long to retry what may resolve by itself
_PATIENCE_SECONDS = 60.0
#: before a name in the memo of `Positions`: the member must not join with this position
_CAPTURED = "captured:"


def start_handlers(client: ClusterClient, captures: Captures) -> dict[Kind, StepHandler]:
    """The handler of each kind of step."""
    return {
        Kind.SUSPEND: SuspendAtOnce(client),
        Kind.GATE: SetGate(client),
        Kind.STOP_ALL: StopAll(client),
        Kind.HOLD: StopAll(client),
        Kind.IDLE: Idle(client),
        Kind.UNFORCE: Unforce(client),
        Kind.REJECT: Reject(client),
        Kind.CLEAR: ClearStopped(client),
        Kind.POSITIONS: Positions(client),
        Kind.CAPTURE: CaptureStopped(client, captures),
        Kind.JOIN: Prepare(client),
        Kind.FIRST: Prepare(client),
        Kind.START: Start(client),
        Kind.DONORS: KeepDonors(client),
        Kind.LEAD: Lead(client),
        Kind.REJOIN: JoinFirst(client),
        Kind.SETTLE: Settle(client),
        Kind.TIDY: TidyAll(client),
        Kind.UNLATCH: UnlatchStarted(client),
    }


class Unforce(Step):
    """Unsets `forceClusterBootstrapInPod`: the operator would start from that member without a check."""

    def prepare(self, context: EngineContext, act: Act, record: Record) -> Memo:
        """Record the member."""
        del act, record
        return {"was": self.client.forced_pod(context)}

    def do(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """Only the field is changed."""
        del act, record, memo
        self.client.force_pod(context, "")

    def undo(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """Restore the former value, unless somebody has named a member since."""
        del act, record
        if not self.client.forced_pod(context):
            self.client.force_pod(context, memo["was"])


class OfflineStep(Step):
    """Base of the steps on the volumes of stopped members."""

    @contextlib.contextmanager
    def open(
        self, context: EngineContext, member: str, *, write: bool, beside: str = ""
    ) -> Iterator[tuple[PodRef, str, str]]:
        """A helper pod, and in it the directories of the data and of the configuration; "" if missing.

        Refused if another pod than `beside` has the volumes.
        """
        cluster = self.client.cluster
        if write:
            forget_readings(context, cluster)
        evidence = read_now(context, cluster)
        found, facts = evidence.member(member), evidence.cluster
        claims = context.kubernetes.list(PERSISTENT_VOLUME_CLAIMS, cluster.namespace)
        existing = {name_of(body) for body in claims}
        mounted = [one for one in volumes(facts, member) if one.claim in existing]
        if found is None or not mounted:
            raise self.client.refused("no_volume", f"{member} has no volume any more")
        self.client.free_volumes(context, {one.claim for one in mounted}, beside)
        has_data = any(one.claim == claim_of(member) for one in mounted)
        has_config = facts.shared_volume or len(mounted) > has_data
        helper = helper_on(
            cluster,
            facts,
            found,
            tuple(mounted) if write else tuple(Mount(one.claim, one.path) for one in mounted),
            name=f"hasteward-start-{member}-{context.run.id[:8]}",
            seconds=_HELPER_SECONDS,
            idle=_IDLE_SECONDS,
            purpose=f"opening the volumes of {member} by a helper pod",
        )
        with helper_pod(context, cluster.namespace, helper) as pod:
            yield pod, data_folder(facts) if has_data else "", config_folder(facts) if has_config else ""


class Positions(Step):
    """Checks the final positions. The memo has those of the members that can join with their own data.

    Those of the captured members are only for their manifests, under other keys.
    """

    def prepare(self, context: EngineContext, act: Act, record: Record) -> Memo:
        """Refused if the cluster must not be started from the target after all."""
        del act
        Fence(self.client).secure(context, record)
        why, held = "", any(entry.act.kind == Kind.HOLD for entry in record.entries)
        watch = partial(Fence(self.client).check, context, record)
        for _ in range(_READS):
            evidence = collect(replace(context, depth=Depth.DEEP), self.client.cluster, watch=watch)
            verdict = analyse(evidence).verdict
            start = (confirm_chosen if held else confirm)(evidence, verdict, record.target)
            if isinstance(start, Choice):
                found = positions(verdict, start)
                for name in start.captures:
                    data = verdict.holdings[name]
                    if isinstance(data, Known) and data.value.position is not None:
                        found[_CAPTURED + name] = data.value.position
                return {name: f"{at.uuid}:{at.seqno}" for name, at in found.items()}
            why = start.reason
            context.clock.sleep(POLL_SECONDS)
        text = (
            f"now that all servers are stopped, the cluster is not started from {record.target.member}: {why}"
        )
        raise self.client.refused("changed", text)

    def do(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """Nothing is changed."""


def _position(record: Record, member: str) -> Position | None:
    """Where the member was when all were stopped; None if it has to receive all data."""
    found = next(entry.memo for entry in record.entries if entry.act.kind == Kind.POSITIONS)
    uuid, _, seqno = found.get(member, "").partition(":")
    return Position(uuid, int(seqno)) if uuid else None


@dataclass(frozen=True, slots=True)
class CaptureStopped(OfflineStep):
    """Saves the files of a stopped member as a proven snapshot."""

    captures: Captures

    def do(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """Repeated if an earlier run was interrupted: only a proven snapshot counts."""
        del memo
        Fence(self.client).secure(context, record)
        at = _position(record, act.member) or _position(record, _CAPTURED + act.member)
        evidence = read_now(context, self.client.cluster)
        with self.open(context, act.member, write=False) as (pod, data, _):
            member = Stopped(
                name=act.member,
                ordinal=int(act.member.rpartition("-")[2]),
                pod=pod,
                data=data,
                image=evidence.cluster.image,
                position=f"{at.uuid}:{at.seqno}" if at is not None else "",
            )
            save_datadir(context, self.captures, member, partial(Fence(self.client).check, context, record))


class Prepare(OfflineStep):
    """Changes the files that decide whether a member starts a cluster or joins one."""

    def do(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """The old files are kept."""
        del memo
        Fence(self.client).secure(context, record)
        with self.open(context, act.member, write=True) as (pod, data, config):
            context.check_lease()
            at, first = _position(record, act.member), act.kind == Kind.FIRST
            argv = prepare_argv(data, config, record.run, at, first=first)
            run_script(context, pod, argv, what=f"preparing {act.member}")

    def undo(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """Restore the old files. If a server runs on them, they are outdated, and are only removed."""
        del memo
        body = self.client.pod(context, act.member)
        if body is not None and parse_pod(body).alive:
            _settle(context, self.client, act.member, record.run)
            return
        with self.open(context, act.member, write=True, beside=act.member) as (pod, data, config):
            context.check_lease()
            argv = restore_argv(data, config, record.run)
            run_script(context, pod, argv, what=f"restoring the files of {act.member}")


class ClearStopped(OfflineStep):
    """Deletes files that are captured, and on which no server starts."""

    def do(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """The member then receives all data."""
        del memo
        Fence(self.client).secure(context, record)
        with self.open(context, act.member, write=True) as (pod, data, _):
            context.check_lease()
            if data:
                run_script(context, pod, script(CLEAR, data, ""), what=f"removing the files of {act.member}")


class Start(Step):
    """Lets the StatefulSet create all pods."""

    def prepare(self, context: EngineContext, act: Act, record: Record) -> Memo:
        """Only if no server has run since the positions were read."""
        del act
        Fence(self.client).secure(context, record)
        return {}

    def do(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """As long as GaleraReady is False, no probe kills a member that receives its data."""
        del memo
        if not self.client.server_uid(context, act.member) and not _down_again(context, self.client):
            raise Overtaken(
                f"somebody has started the cluster without {act.member}, which would start a second one",
                hint=f"hasteward repair {self.client.cluster.flags}",
                code="heal.running",
            )
        self.client.latch(context, record.run)
        Gate(self.client).lift(context)
        self.client.scale(context, int(act.args["replicas"]))


def _not_leading(evidence: Evidence, record: Record) -> str:
    """Why the first member does not serve; "" if it does."""
    name = record.target.member
    return not_joined(evidence, name, (name,))


def _down_again(context: EngineContext, client: ClusterClient) -> str:
    """A message if the cluster has no Primary component any more; "" if it has one."""
    found = analyse(read_now(context, client.cluster))
    return "" if found.verdict.components else "no server is Primary any more"


class Lead(Step):
    """Waits until the first member serves."""

    def do(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """On a timeout the first run fails. A later run only warns, so that a new start can be planned."""
        del memo
        why = wait_until_nothing(
            context,
            lambda: _not_leading(read_now(context, self.client.cluster), record),
            context.tuning.heal_seconds,
            what=f"{act.member} does not serve yet",
        )
        if not why:
            _advise_on_primary_service(context, self.client.cluster, record)
            return
        text = f"{act.member} has not started the cluster after {context.tuning.heal_seconds:.0f} s: {why}"
        if record.run == context.run.id:
            logs = f"kubectl logs {act.member} -n {self.client.cluster.namespace} -c mariadb --tail=200"
            raise RunFailed(text, hint=logs, code="heal.not_leading")
        context.reporter.emit(Warned("heal.not_leading", f"{text}; this start is given up"))


def _advise_on_primary_service(context: EngineContext, cluster: ClusterRef, record: Record) -> None:
    """The suspended operator does not move the Service away from a member that needs a full transfer."""
    first, primary = record.target.member, read_cluster(context, cluster).primary
    if primary in {"", first} or _position(record, primary) is not None:
        return
    text = (
        f"Service {cluster.name}-primary leads to {primary}, which has to receive all data first;"
        f" to use {first} until the repair ends, run: {redirect_primary(cluster, first)}"
    )
    context.reporter.emit(Warned("heal.primary_joins", text))


class JoinFirst(Rejoin):
    """Waits until another member is Synced with the first one."""

    def do(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """A pod that cannot be scheduled only causes a warning: the cluster serves without it."""
        why = wait_until_nothing(
            context,
            lambda: self._unscheduled(context, act.member) or _down_again(context, self.client),
            _PATIENCE_SECONDS,
            what=f"{act.member} cannot join",
        )
        if why:
            context.reporter.emit(Warned("heal.not_joined", f"{act.member} has not joined: {why}"))
            return
        super().do(context, act, record, memo)

    def _unscheduled(self, context: EngineContext, member: str) -> str:
        body = self.client.pod(context, member)
        if body is None:
            return f"pod {member} has not been created yet"
        return "" if parse_pod(body).scheduled else "its pod cannot be scheduled"


class Settle(Step):
    """Removes what was only for the start, in the containers of the running servers."""

    def do(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """A member that cannot be reached keeps its files; triage finds one that matters."""
        del memo
        evidence = read_now(context, self.client.cluster)
        for member in evidence.members:
            if member.alive:
                why = wait_until_nothing(
                    context,
                    partial(_settle, context, self.client, member.name, record.run),
                    _PATIENCE_SECONDS if member.name == act.member else 0,
                    what=f"1-bootstrap.cnf is still on {member.name}",
                )
                if why:
                    text = f"files of the start were not removed from {member.name}: {why}"
                    context.reporter.emit(Warned("heal.not_tidied", text))


def _settle(context: EngineContext, client: ClusterClient, member: str, run: str) -> str:
    context.check_lease()
    pod = pod_of(client.cluster, member)
    run_script(short(context), pod, settle_argv(DATA, CONFIG, run), what="removing files")
    return ""


class TidyAll(OfflineStep):
    """Repeats `Settle` after all had time to join, also for members whose pods cannot be scheduled."""

    def do(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """No server reads the old files, so they can be removed even if the pod starts meanwhile."""
        let_pass_end(context, self.client, record)
        Settle(self.client).do(context, act, record, memo)
        for member in read_now(context, self.client.cluster).members:
            if not isinstance(member.pod, Known) or member.pod.value.scheduled:
                continue
            context.check_lease()
            try:
                with self.open(context, member.name, write=True, beside=member.name) as (pod, data, config):
                    run_script(context, pod, settle_argv(data, config, record.run), what="removing files")
            except HastewardError as error:
                text = f"files of the start were not removed from {member.name}: {error.message}"
                context.reporter.emit(Warned("heal.not_tidied", text))


class UnlatchStarted(Step):
    """Sets GaleraReady to True, because a resumed operator would otherwise stop all members."""

    def do(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """Only if a member serves: else the cluster needs the operator's recovery, or another repair."""
        del act, record, memo
        if not self.client.is_latched(context):
            return
        why = wait_until_nothing(
            context,
            lambda: _down_again(context, self.client),
            _PATIENCE_SECONDS,
            what="GaleraReady stays False",
        )
        if why:
            text = f"{why}, so GaleraReady stays False; repair it again"
            context.reporter.emit(Warned("heal.down_again", text))
            return
        self._await_ready(context)
        self.client.unlatch(context)

    def _await_ready(self, context: EngineContext) -> None:
        """Probes begin late. Until then the Services have no endpoints, and after 30 s without a ready pod
        the operator stops all members again.
        """
        seconds = context.tuning.heal_seconds
        why = wait_until_nothing(
            context,
            lambda: _not_ready(read_now(context, self.client.cluster)),
            seconds,
            what="clients cannot connect yet",
        )
        if why:
            text = f"after {seconds:.0f} s, {why}; if no pod is ready, the operator stops all members again"
            context.reporter.emit(Warned("heal.not_ready", text))


def _not_ready(evidence: Evidence) -> str:
    """The members that serve, but whose pods do not say so; "" if there are none."""
    names = [
        one.name
        for one in evidence.members
        if (server := server_of(one)) and server.serves
        if isinstance(one.pod, Known) and not one.pod.value.ready
    ]
    return f"the readiness probe of {listed(names)} has not succeeded" if names else ""
