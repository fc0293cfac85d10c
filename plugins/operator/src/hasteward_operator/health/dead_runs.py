"""Notice what dead runs have left, and end interrupted repairs if the policy allows repairs.

The operator may not watch journals and Leases. It reads them when a cluster's object changes, after each
triage and repair, and then every few seconds for as long as a run works on the cluster or has left something.

An interrupted repair is resumed at once. If that attempt leaves the journal too, the pause is ended as far as
that is safe, and the next attempt waits. The purpose of each attempt is saved with its task, so a new leader
continues where the last one was.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, replace
from datetime import datetime, timedelta

from hasteward.domain.cluster import ClusterRef
from hasteward.domain.errors import HastewardError
from hasteward.ports.discovery import FoundCluster
from hasteward.ports.kubernetes import Kubernetes
from hasteward_commands.status.leftovers import DeadRuns, has_traces
from hasteward_kubernetes.interrupted_runs import OpenRepair, abandoned_scratch, open_repair
from hasteward_monitoring.scheduling.backoff import backoff
from hasteward_monitoring.scheduling.queue import Queue
from hasteward_monitoring.scheduling.tasks import Outcome, Purpose, Task, TaskKind
from hasteward_monitoring.scheduling.timers import Timers
from hasteward_operator.clusters import ManagedCluster
from hasteward_operator.policies.rules import PREFIX, Mode
from hasteward_operator.publishing.announcer import Announcer
from hasteward_operator.repairs.refusals import has_given_way
from hasteward_operator.schedules.timetable import repair_task

_POLL_INTERVAL = timedelta(seconds=5)
_MINUTE = timedelta(minutes=1)
#: so that a new leader with thousands of clusters still starts the tasks that are due
_READS_PER_STEP = 20


@dataclass(frozen=True, slots=True)
class LastAttempt:
    """The operator's last repair of a cluster. `rounds` counts the unpauses since a repair has succeeded."""

    task: Task
    outcome: Outcome
    rounds: int


def next_attempt(repair: OpenRepair, last: LastAttempt | None, now: datetime) -> Purpose | None:
    """Decide whether to resume an interrupted repair or to unpause its cluster; None means wait.

    Nothing is done while a run holds the Lease (`holder`), or a fence must stay until a person decides
    (`held`). Otherwise the repair is resumed at once. If that fails, the cluster is unpaused, and the next
    resumption waits for a backoff. An attempt that gave way to another run is repeated after a minute. `last`
    is the operator's last repair of the cluster.
    """
    if repair.holder or repair.journal.held:
        return None
    created = repair.journal.created
    # nothing has been tried yet about this interruption
    if last is None or last.task.purpose is None or (created and created > last.outcome.ended):
        return Purpose.RESUME
    waited = now - last.outcome.ended
    if has_given_way(last.outcome):
        return last.task.purpose if waited >= _MINUTE else None
    if last.task.purpose is Purpose.RESUME:
        return Purpose.UNPAUSE
    return Purpose.RESUME if waited >= backoff(last.rounds) else None


def is_repair_queued(cluster: ClusterRef, queue: Queue) -> bool:
    """Whether a repair of the cluster waits or runs."""
    tasks = (*queue.running, *queue.waiting)
    return any(task.kind is TaskKind.REPAIR and task.cluster == cluster for task in tasks)


def _may_repair(managed: ManagedCluster) -> bool:
    return managed.policy.active and managed.policy.mode is Mode.REPAIR


def _our_annotations(cluster: FoundCluster) -> dict[str, str]:
    return {name: text for name, text in cluster.annotations.items() if name.startswith(PREFIX)}


class DeadRunWatch:
    """Watches the managed clusters for what dead runs have left. `api` must not use a cache."""

    def __init__(self, api: Kubernetes, announcer: Announcer) -> None:
        self._api = api
        self._announcer = announcer
        #: the clusters on which a run works, or has left something
        self._polls: Timers[ClusterRef] = Timers()
        #: the clusters to read once, in this order
        self._to_read: dict[ClusterRef, None] = {}
        self._attempts: dict[ClusterRef, LastAttempt] = {}

    def read_soon(self, cluster: ClusterRef) -> None:
        """Read the cluster's journal in one of the next steps."""
        self._to_read[cluster] = None

    def changed(self, before: ManagedCluster | None, managed: ManagedCluster, now: datetime) -> None:
        """After a cluster's object has changed, schedule a look for an interrupted repair if there may be
        one.

        A cluster that shows traces of a run, such as disabled failover, is polled. It is read once if it is
        new (`before` is None) or has a new policy, and may be repaired; or if somebody else made the change.
        """
        cluster = managed.found.cluster
        if has_traces(managed.found):
            if cluster not in self._polls:
                self._polls.set(cluster, now)
        elif before is None or before.policy != managed.policy:
            if _may_repair(managed):
                self.read_soon(cluster)
        elif _our_annotations(before.found) == _our_annotations(managed.found):
            # Not our own write. A repair that pauses nothing still changes a fence, or the status.
            self.read_soon(cluster)

    def forget(self, cluster: ClusterRef) -> None:
        """Forget the last repair of a cluster that is no longer managed."""
        self._attempts.pop(cluster, None)

    def repair_ended(self, cluster: ClusterRef, task: Task, outcome: Outcome) -> None:
        """Remember a repair as the last attempt, and read the cluster's journal again soon.

        Call this in the order in which the repairs have ended.
        """
        last = self._attempts.get(cluster)
        # `rounds` counts the unpauses since the last successful repair, and lengthens the backoff
        rounds = last.rounds if last else 0
        if task.purpose is Purpose.UNPAUSE:
            rounds += 1
        elif outcome.succeeded:
            rounds = 0
        self._attempts[cluster] = LastAttempt(task, outcome, rounds)
        self.read_soon(cluster)

    def next_due(self, cluster: ClusterRef, now: datetime) -> datetime:
        """Return the time for a cluster's next repair task, which starts at once.

        Tasks are named by the minute they are due, so that must differ from the last.
        """
        last = self._attempts.get(cluster)
        return max(now, last.task.due + _MINUTE) if last else now

    def repairs(
        self, managed: Mapping[ClusterRef, ManagedCluster], queue: Queue, now: datetime
    ) -> list[Task]:
        """Look for interrupted repairs, and return the tasks that resume them or unpause their clusters.

        Only clusters that are due for a poll or marked by `read_soon` are read. What dead runs have left
        there is published, even if the policy allows no repair.
        """
        clusters = [*self._polls.expired(now), *list(self._to_read)[:_READS_PER_STEP]]
        tasks = []
        for cluster in dict.fromkeys(clusters):
            self._to_read.pop(cluster, None)
            if cluster not in managed:
                continue
            repair = self._check_cluster(managed[cluster], now)
            if repair is None or not _may_repair(managed[cluster]) or is_repair_queued(cluster, queue):
                continue
            if purpose := next_attempt(repair, self._attempts.get(cluster), now):
                tasks.append(self._announce_attempt(managed[cluster], repair, purpose, now))
        return tasks

    def _check_cluster(self, managed: ManagedCluster, now: datetime) -> OpenRepair | None:
        """Publish what killed runs have left on a cluster: an unfinished repair, or scratch clusters.

        Another check is scheduled as long as there are signs of a run. Return the unfinished repair; None if
        there is none, or if reading has failed.
        """
        cluster = managed.found.cluster
        try:
            repair = open_repair(self._api, cluster, now)
            scratch = abandoned_scratch(self._api, managed.found, now)
        except HastewardError as error:
            self._announcer.writer.problem(f"{cluster}: {error.message}")
            if error.retryable or has_traces(managed.found):
                self._polls.set(cluster, now + _MINUTE)
            return None
        self._announcer.health.update_dead_runs(managed, DeadRuns.of(repair, scratch))
        if repair or has_traces(managed.found):
            self._polls.set(cluster, now + _POLL_INTERVAL)
        return repair

    def _announce_attempt(
        self, managed: ManagedCluster, repair: OpenRepair, purpose: Purpose, now: datetime
    ) -> Task:
        """Announce and return the task that resumes an interrupted repair, or unpauses its cluster."""
        cluster = managed.found.cluster
        task = replace(repair_task(cluster, managed.policy, self.next_due(cluster, now)), purpose=purpose)
        reason = f"the repair of run {repair.journal.run} was interrupted"
        if purpose is Purpose.UNPAUSE:
            # The repository, or its volume, may be the very reason why the last attempt has failed.
            task = replace(task, repository="")
            reason += " and could not be finished; undoing what is safe to undo"
        self._announcer.health.repairing(task, managed, reason)
        return task
