"""Steps after which a member serves again: its restart, its return, and what is removed afterwards."""

from __future__ import annotations

from dataclasses import dataclass
from typing import NamedTuple

from hasteward import (
    Act,
    ActState,
    EngineContext,
    Hint,
    Known,
    Memo,
    Record,
    Suggestion,
    Warned,
    require_recreation,
)
from hasteward_galera.analyse.analysis import analyse
from hasteward_galera.analyse.components import has_no_socket, server_of
from hasteward_galera.analyse.fence_release import is_down
from hasteward_galera.analyse.space import is_full
from hasteward_galera.analyse.standing import Standing
from hasteward_galera.collect.login import require_password
from hasteward_galera.collect.triage import read_cluster
from hasteward_galera.evidence import Evidence
from hasteward_galera.facts.volumes import DONOR_FILE, FORGET_DONOR, TIDY, script
from hasteward_galera.heal.client import ClusterClient
from hasteward_galera.heal.failover import PrimaryWatch
from hasteward_galera.heal.fence import begun_entries
from hasteward_galera.heal.isolation import ClusterStep
from hasteward_galera.heal.members import others_of, read_now, why_not_joined
from hasteward_galera.heal.polling import poll_until_done
from hasteward_galera.heal.secondary_service import update_secondaries
from hasteward_galera.heal.stuck_donor import DonorWatch
from hasteward_galera.heal.volume_steps import run_script
from hasteward_galera.plan.kinds import StepKind
from hasteward_galera.resources import CONFIG, DATA, pod_of
from hasteward_sql.mysql import option_file

#: how long to retry what may resolve by itself
_PATIENCE_SECONDS = 15.0


class Restart(ClusterStep):
    """Deletes a pod; its StatefulSet recreates it on the same volumes."""

    def prepare(self, context: EngineContext, act: Act, record: Record) -> Memo:
        """Raise Refused if no other member serves, the pod was replaced, or the member has recovered."""
        self.check_others(context, record)
        if self.client.uid(context, act.member) != record.preconditions["pod"]:
            raise self.client.refused("pod_changed", f"pod {act.member} was replaced since the plan was made")
        if self.has_joined(context, act, record):
            raise self.client.refused("member_well", f"{act.member} is Synced again: it needs no restart")
        require_recreation(context, self.client.cluster, act.member)
        return {}

    def do(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """Delete the member's pod, but only if it is still the pod that the plan was made for."""
        del memo
        if self.client.uid(context, act.member) == record.preconditions["pod"]:
            update_secondaries(
                context, self.client, read_now(context, self.client.cluster), leaving=act.member
            )
        self.client.restart(context, act.member, record.preconditions["pod"])


class Rejoin(ClusterStep):
    """Waits until a member is Synced in one component with the others."""

    def do(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """Wait until the member has joined, and warn if it does not.

        The timeout starts again as long as a state transfer makes progress without a restart.
        """
        del memo
        watcher = _JoinWatcher(
            context,
            self.client,
            act.member,
            record,
            PrimaryWatch(context, self.client, record),
            DonorWatch(context, self.client, record, act.member),
            last_served=context.clock.monotonic(),
        )
        previous: _TransferProgress | None = None
        while True:
            why = poll_until_done(
                context,
                watcher.poll,
                context.tuning.heal_seconds,
                what=f"{act.member} to be Synced",
                pod=pod_of(self.client.cluster, act.member),
            )
            if not why:
                return
            current = _transfer_progress(watcher.evidence, act.member) if watcher.evidence else None
            if current is None:
                break
            if previous and (current.restarts != previous.restarts or current.used == previous.used):
                break
            previous = current
        waited = f"{context.tuning.heal_seconds:.0f} s (--heal-timeout)"
        again = f"check again with hasteward triage {self.client.cluster.flags}"
        text = Hint(f"{act.member} is not Synced after {waited}: {why}; ", again)
        context.reporter.emit(Warned("heal.not_synced", text))


@dataclass(slots=True)
class _JoinWatcher:
    """Watches a member that is joining the cluster."""

    context: EngineContext
    client: ClusterClient
    member: str
    record: Record
    primary_watch: PrimaryWatch
    donor_watch: DonorWatch
    #: the monotonic time of the last poll that did not find the cluster down
    last_served: float
    #: from the last successful poll
    evidence: Evidence | None = None
    has_restarted: bool = False

    def poll(self) -> str:
        """Return why the member has not joined yet, or "" if the wait is over.

        The wait also ends, with a warning, if it is hopeless: the cluster is down, or the volume is full.
        """
        context = self.context
        evidence = read_now(context, self.client.cluster)
        self.evidence = evidence
        if not is_down(evidence):
            self.last_served = context.clock.monotonic()
        elif context.clock.monotonic() - self.last_served > _PATIENCE_SECONDS:
            text = f"{self.member} cannot join: no server is Primary any more"
            if begun_entries(self.record, StepKind.START, StepKind.LATCH) and not evidence.cluster.suspended:
                text += "; somebody has resumed the MariaDB, so its operator restarts all members"
            context.reporter.emit(Warned("heal.not_synced", text))
            return ""
        self._restart_after_failed_transfer(evidence)
        self.donor_watch.check(evidence)
        self.primary_watch.check(evidence)
        why = why_not_joined(evidence, self.member, others_of(self.record))
        if why and _ran_out_of_space(evidence, self.member):
            way = Hint("for how to enlarge the volume: ", Suggestion("triage", self.client.cluster.flags))
            text = f"{self.member} cannot join: its volume is full; {way}"
            context.reporter.emit(Warned("heal.not_synced", text))
            return ""
        return why

    def _restart_after_failed_transfer(self, evidence: Evidence) -> None:
        """Delete the member's pod, at most once, if its server has given up joining."""
        if self.has_restarted:
            return
        uid = _failed_joiner_uid(evidence, self.member)
        if uid:
            text = f"{self.member} has left the cluster after a failed transfer, and is restarted once"
            self.context.reporter.emit(Warned("heal.joiner_restarted", text))
            self.client.restart(self.context, self.member, uid)
            self.has_restarted = True


def _ran_out_of_space(evidence: Evidence, name: str) -> bool:
    """Tell whether the member's volume is full and its server has logged a disk-full error.

    Both are needed, because a transfer may fill the volume for a moment and still succeed.
    """
    member = evidence.member(name)
    return member is not None and member.disk_full and is_full(member)


def _failed_joiner_uid(evidence: Evidence, name: str) -> str:
    """Return the pod's UID if the member has left the cluster and has no data of its own, otherwise "".

    After a failed IST a server waits for a restart, but no probe restarts it while GaleraReady is False.
    """
    member = evidence.member(name)
    server = server_of(member)
    # A server that has left the cluster reports a cluster size of 0.
    if member is None or server is None or server.size or not isinstance(member.pod, Known):
        return ""
    return member.pod.value.uid if analyse(evidence).verdict.standings[name] is Standing.CONTAINED else ""


class _TransferProgress(NamedTuple):
    """The progress of a state transfer: the joiner's restart count, and the bytes on its volume."""

    restarts: int
    used: int


def _transfer_progress(evidence: Evidence, name: str) -> _TransferProgress | None:
    """Return the progress of the state transfer that the member is receiving; None if there is none.

    A running server that has not opened its socket is taken to be receiving a transfer.
    """
    member = evidence.member(name)
    if (
        member
        and has_no_socket(member)
        and isinstance(member.pod, Known)
        and isinstance(member.volume, Known)
    ):
        return _TransferProgress(member.pod.value.restarts, member.volume.value.used)
    return None


class Tidy(ClusterStep):
    """Removes the choice of a donor and the old data, in the member's own container."""

    def do(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> str | None:
        """Delete the member's old data and its donor setting, once it is Synced.

        If it is not Synced, keep both and return the reason, which postpones the step.
        """
        del memo
        was_postponed = any(
            entry.act.kind == StepKind.TIDY and entry.state is ActState.POSTPONED for entry in record.entries
        )
        why = poll_until_done(
            context,
            lambda: why_not_joined(read_now(context, self.client.cluster), act.member, others_of(record)),
            0 if was_postponed else _PATIENCE_SECONDS,
            what=f"{act.member} to be Synced",
        )
        if why:
            old = f", and its old data in {DATA}/{act.args['aside']}" if act.args["aside"] else ""
            return f"it is not Synced, so {DONOR_FILE} stays in its configuration{old}: {why}"
        cluster = self.client.cluster
        root_password = require_password(context, cluster, read_cluster(context, cluster))
        context.check_lease()
        argv = script(TIDY, DATA, act.args["aside"], CONFIG, DONOR_FILE, FORGET_DONOR)
        feed = option_file(root_password) if root_password else ""
        run_script(context, pod_of(cluster, act.member), argv, what="removing the old data", feed=feed)
        return None
