"""Triage each cluster on schedule, and start repairs if its policy allows them."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace
from datetime import datetime

from hasteward.domain.cluster import ClusterRef
from hasteward.domain.errors import HastewardError
from hasteward.ports.kubernetes import Kubernetes
from hasteward_commands.status.point_in_time import wanted_by
from hasteward_commands.triage.request import TriageData
from hasteward_kubernetes.journal import journal_summary
from hasteward_kubernetes.lease import lease_holder
from hasteward_monitoring.scheduling.promise import PATIENCE
from hasteward_monitoring.scheduling.queue import Queue
from hasteward_monitoring.scheduling.tasks import Outcome, Purpose, Task, TaskKind
from hasteward_monitoring.scheduling.timers import Timers
from hasteward_operator.clusters import ManagedCluster
from hasteward_operator.health.auto_repair import current_tallies, decide_repair
from hasteward_operator.health.dead_runs import DeadRunWatch, is_repair_queued
from hasteward_operator.health.triage_history import Observation, TriageHistory
from hasteward_operator.health.triage_pool import FinishedTriage, TriagePool
from hasteward_operator.policies.records import triage_due
from hasteward_operator.policies.rules import ClusterPolicy, Mode
from hasteward_operator.publishing.announcer import Announcer
from hasteward_operator.repairs.attempts import (
    CLUSTER,
    UNNAMED,
    RepairAttempt,
    Tallies,
    healed_members,
    tallies_after,
)
from hasteward_operator.repairs.refusals import has_given_way
from hasteward_operator.schedules.timetable import repair_task


def _is_backup_running(cluster: ClusterRef, queue: Queue) -> bool:
    """Whether a backup of the cluster runs, which holds its Lease."""
    return any(
        task.cluster == cluster and task.kind in {TaskKind.BACKUP, TaskKind.NATIVE} for task in queue.running
    )


class TriageSchedule:
    """The triages of all managed clusters. Their history is not saved: a new leader begins to count again."""

    def __init__(self, api: Kubernetes, pool: TriagePool, announcer: Announcer) -> None:
        self._api = api
        self._pool = pool
        self._announcer = announcer
        #: all managed clusters; the controller updates it
        self.managed: Mapping[ClusterRef, ManagedCluster] = {}
        self.dead_runs = DeadRunWatch(api, announcer)
        self._timers: Timers[ClusterRef] = Timers()
        self._histories: dict[ClusterRef, TriageHistory] = {}
        self._tallies: dict[ClusterRef, Tallies] = {}

    def set_policy(self, cluster: ClusterRef, policy: ClusterPolicy | None, now: datetime) -> None:
        """Schedule a cluster's next triage by its new policy. Forget the cluster if it gets no triages."""
        if policy and policy.active and policy.triage:
            # Catch up on a missed triage before the published result counts as outdated.
            due = triage_due(self.managed[cluster].found, policy, now) or now
            self._timers.set(cluster, min(policy.triage.next(now), due + PATIENCE / 2))
            return
        self._timers.cancel(cluster)
        self._histories.pop(cluster, None)
        if policy is None:  # A suspension does not end the delays.
            self._tallies.pop(cluster, None)

    def repair_ended(self, cluster: ClusterRef, task: Task, outcome: Outcome) -> None:
        """Record a repair for the backoff. Call this in the order in which the repairs have ended.

        The cluster is triaged immediately, so that its published health reflects the repair.
        """
        self.dead_runs.repair_ended(cluster, task, outcome)
        if task.purpose is not Purpose.UNPAUSE:
            attempt = RepairAttempt.of_memo(task.memo) or self._attempt(cluster, UNNAMED)
            self._tallies[cluster] = tallies_after(attempt, outcome)
            # Without a delay, only a new count keeps the next repair from starting at once.
            if history := self._histories.get(cluster):
                has_no_delay = outcome.succeeded or has_given_way(outcome)
                self._histories[cluster] = history.without(
                    history.members if has_no_delay else healed_members(outcome)
                )
        # a published outcome is an old one, which a new leader only reads back
        if cluster in self._timers and not outcome.published:
            self._timers.set(cluster, outcome.ended)

    def _attempt(self, cluster: ClusterRef, member: str) -> RepairAttempt:
        """Return the attempt of a repair that no triage has asked for."""
        return RepairAttempt((member,), tallies=self._tallies.get(cluster, {}))

    def start(self, now: datetime) -> None:
        """Start the triages that are due."""
        for cluster in self._timers.expired(now):
            managed = self.managed[cluster]
            self._pool.start(managed.request, wants_recovery=wanted_by(managed.found))

    def repairs(self, now: datetime, queue: Queue) -> list[Task]:
        """Publish the results of the triages that have ended, and return the repairs to start.

        No repair is returned for a cluster whose repair already waits or runs in `queue`.
        """
        repairs = []
        for triage in self._pool.ended():
            managed = self.managed.get(triage.cluster)
            if managed is None:
                continue
            try:
                if task := self._handle_triage(managed, triage, now, queue):
                    repairs.append(task)
            except HastewardError as error:
                self._announcer.writer.problem(error.message)  # the next triage decides
        for task in self.dead_runs.repairs(self.managed, queue, now):
            if task.cluster:
                repairs.append(replace(task, memo=self._attempt(task.cluster, CLUSTER).memo))
        return repairs

    def _handle_triage(
        self, managed: ManagedCluster, triage: FinishedTriage, now: datetime, queue: Queue
    ) -> Task | None:
        """Publish a finished triage and schedule the next. Return a repair task if one should start."""
        cluster = triage.cluster
        policy = managed.policy
        if not policy.active or policy.triage is None:
            return None
        scheduled = policy.triage.next(now)
        self._timers.set(cluster, scheduled)
        self._announcer.health.triaged(managed, triage.finished, now)
        if triage.recovery:
            self._announcer.health.recovery_checked(managed, triage.recovery)
        if triage.finished.error is not None or not triage.finished.data.healthy:
            self.dead_runs.read_soon(cluster)
        if policy.mode is not Mode.REPAIR:
            self._announcer.health.update_refusal(managed, None)
            return None
        if triage.finished.error is not None:
            return None
        return self._repair_if_due(managed, triage.finished.data, queue, now=now, scheduled=scheduled)

    def _repair_if_due(
        self, managed: ManagedCluster, data: TriageData, queue: Queue, *, now: datetime, scheduled: datetime
    ) -> Task | None:
        """Add a triage to the cluster's history, and announce and return a repair if it is time for one.

        `scheduled` is the next regular triage; an unhealthy cluster is triaged sooner.
        """
        cluster = managed.found.cluster
        journal = journal_summary(self._api, cluster)
        # A journal means an unfinished repair. `dead_runs` resumes it, unless it has only postponed steps, or
        # is `held`: a fence must stay until a person decides.
        if journal and not (journal.only_postponed or journal.held):
            self.dead_runs.read_soon(cluster)
            self._histories.pop(cluster, None)
            return None
        # If held, only a cluster without a primary is repaired: starting it first saves what it overwrites.
        if journal and journal.held and data.primaries:
            self._announcer.health.not_repairing(managed, f"this needs your decision: {journal.held}")
            return None
        unfinished = journal is not None
        # our own backups make no member unhealthy, and a repair waits for them in the queue
        should_read_lease = (unfinished or not data.healthy) and not _is_backup_running(cluster, queue)
        holder = lease_holder(self._api, cluster, now) if should_read_lease else ""
        observation = Observation.of(data, now, holder=holder, unfinished=unfinished)
        history = self._histories[cluster] = TriageHistory.after(self._histories.get(cluster), observation)
        tallies = self._tallies[cluster] = current_tallies(self._tallies.get(cluster, {}), history)
        decision = decide_repair(history, tallies, now=now, scheduled=scheduled)
        self._timers.set(cluster, decision.next_triage)
        # `history.since` is None while the cluster is healthy
        if history.since and is_repair_queued(cluster, queue):
            return None
        if decision.refusal or not decision.is_open:
            self._announcer.health.update_refusal(managed, decision.refusal)
        if decision.attempt is None:
            self._announcer.health.not_repairing(managed, decision.reason if history.since else "")
            return None
        due = self.dead_runs.next_due(cluster, now)
        task = replace(repair_task(cluster, managed.policy, due), memo=decision.attempt.memo)
        self._announcer.health.repairing(task, managed, decision.reason, is_recheck=decision.is_recheck)
        return task
