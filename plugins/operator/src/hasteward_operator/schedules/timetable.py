"""Determine which tasks are due, from the policies of all clusters and from the last time of each task.

If several times of a schedule were missed, the task is due once. This happens while the operator is down or
the cluster is suspended, and for a new repository. After a schedule was changed, times before the change do
not count.

Repositories are checked and pruned by the policies of all clusters that use them.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Collection, Iterator
from dataclasses import replace
from datetime import datetime

from hasteward.domain.cluster import ClusterRef
from hasteward_monitoring.scheduling.promise import MAINTENANCE_KINDS
from hasteward_monitoring.scheduling.schedule import Schedule
from hasteward_monitoring.scheduling.tasks import Series, Task, TaskKind
from hasteward_monitoring.scheduling.timers import Timers
from hasteward_operator.policies.rules import ClusterPolicy, Mode
from hasteward_operator.policies.scheduled_tasks import promises

#: a series with one of its schedules; None if it has no schedule, such as repairs
_Entry = tuple[Series, Schedule | None]
#: the last times of this many deleted clusters are kept, because a cluster may be created again
_MAX_DELETED = 10_000


class Timetable:
    """The schedules of all clusters. `due` is cheap: it only considers schedules whose time has come."""

    def __init__(self) -> None:
        self._entries: dict[ClusterRef, frozenset[_Entry]] = {}
        #: the number of clusters with an entry; several clusters may use the same repository
        self._cluster_counts: Counter[_Entry] = Counter()
        self._upkeep: defaultdict[Series, set[Schedule]] = defaultdict(set)
        self._timers: Timers[tuple[Series, Schedule]] = Timers()
        self._last: dict[Series, datetime] = {}
        self._due: dict[Series, datetime] = {}

    def restore(self, series: Series, due: datetime) -> None:
        """Set when a series was last due before this process started. Call this before `set_policy`."""
        self._last[series] = max(due, self._last.get(series, due))

    def set_policy(
        self, cluster: ClusterRef, policy: ClusterPolicy | None, *, since: datetime, now: datetime
    ) -> frozenset[Series]:
        """Set or replace the policy of a cluster, which is managed since `since`; None removes the cluster.

        Return the series of tasks that no policy schedules any more. The caller must drop their waiting tasks
        from the queue.
        """
        self._collect_due(now)
        before = self._entries.pop(cluster, frozenset())
        after = frozenset(_entries(cluster, policy)) if policy and policy.active else frozenset()
        if after:
            self._entries[cluster] = after
        known = {series for series, _ in before}
        # sorted, so that tasks which are due together start in the same order in every process
        for series, schedule in sorted(after - before, key=lambda entry: str(entry[0])):
            # If only the schedule has changed, its times before the change do not count.
            counts_from = now if series in known else since
            self._add(series, schedule, counts_from, now)
        for entry in before - after:
            self._remove(entry)
        ended = known - {series for series, _ in after}
        removed = frozenset(series for series in ended if not self._upkeep.get(series))
        for series in removed:
            self._due.pop(series, None)
        return removed

    def contains(self, task: Task) -> bool:
        """Whether an active policy still schedules the series of this task."""
        if task.cluster is None:
            return bool(self.upkeep(task.kind, task.repository))
        return any(series == task.series for series, _ in self._entries.get(task.cluster, ()))

    def upkeep(self, kind: TaskKind, repository: str) -> Collection[Schedule]:
        """Return the schedules by which a repository is pruned, or checked."""
        return self._upkeep.get((kind, None, repository, ""), ())

    def due(self, now: datetime) -> list[Task]:
        """Return the tasks that have become due since the last call."""
        self._collect_due(now)
        due_times = self._due
        self._due = {}
        return [
            Task(kind, due, cluster, repository, target)
            for (kind, cluster, repository, target), due in due_times.items()
        ]

    def _add(self, series: Series, schedule: Schedule | None, since: datetime, now: datetime) -> None:
        """Register that a cluster runs a series of tasks by `schedule`, and start the timer if it is new.

        Clusters share the prunes and checks of a repository, so the users of a schedule are counted. A time
        that was missed since the series was last due is caught up, unless it was before `since`.
        """
        self._cluster_counts[series, schedule] += 1
        if schedule is None or self._cluster_counts[series, schedule] > 1:
            return
        kind, *_ = series
        if kind in MAINTENANCE_KINDS:
            self._upkeep[series].add(schedule)
        # a last time in the future was saved while a clock was wrong
        last = self._last[series] = min(now, max(since, self._last.get(series, since)))
        self._timers.set((series, schedule), schedule.next(last))

    def _remove(self, entry: _Entry) -> None:
        """Unregister one cluster from a schedule, and cancel the timer if no other cluster shares it.

        The time when the series was last due is kept for a recreated cluster, until too many have piled up.
        """
        self._cluster_counts[entry] -= 1
        if self._cluster_counts[entry]:
            return
        del self._cluster_counts[entry]
        series, schedule = entry
        if schedule is not None:
            self._timers.cancel((series, schedule))
            self._upkeep.get(series, set()).discard(schedule)
        if len(self._last) > 2 * len(self._cluster_counts) + _MAX_DELETED:
            used = {series for series, _ in self._cluster_counts}
            self._last = {series: due for series, due in self._last.items() if series in used}

    def _collect_due(self, now: datetime) -> None:
        """Mark each series as due whose timer has expired: once, however many times were missed."""
        for series, schedule in self._timers.expired(now):
            due = schedule.latest(now)
            last = min(self._last[series], now)  # it is later than now if the clock was set back
            if due > last:
                self._due[series] = due
                last = due
            self._last[series] = last
            self._timers.set((series, schedule), schedule.next(now))


def _entries(cluster: ClusterRef, policy: ClusterPolicy) -> Iterator[_Entry]:
    """Yield each series of tasks that a cluster's policy asks for, with its schedule if it has one."""
    for promise, schedule in promises(policy):
        # Prunes and checks are shared by all clusters of a repository.
        series_cluster = None if promise.kind in MAINTENANCE_KINDS else cluster
        yield (promise.kind, series_cluster, promise.repository, promise.target), schedule
    if policy.mode is Mode.REPAIR:
        yield (TaskKind.REPAIR, cluster, _first_repository(policy), ""), None


def _first_repository(policy: ClusterPolicy) -> str:
    return policy.repositories[0] if policy.repositories else ""


def copy_tasks(backup: Task, policy: ClusterPolicy) -> list[Task]:
    """Return the copies to make after a successful backup to the policy's first repository.

    For the same backup, the tasks are always equal, so a restarted operator does not copy it twice.
    """
    if backup.kind is not TaskKind.BACKUP or policy.repositories[:1] != (backup.repository,):
        return []
    return [replace(backup, kind=TaskKind.COPY, target=target) for target in policy.copy_to]


def repair_task(cluster: ClusterRef, policy: ClusterPolicy, now: datetime) -> Task:
    """Return a repair task. The policy's first repository receives the data that the repair overwrites."""
    return Task(TaskKind.REPAIR, now, cluster, _first_repository(policy))
