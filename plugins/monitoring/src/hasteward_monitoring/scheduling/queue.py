"""Decide which of the due tasks may start.

- The most urgent kind starts first, and within a kind the task that has been due for longest.
- Each cluster has one task at a time, except that a copy or verify, which can take hours, runs beside
  it. A prune or check uses its repository exclusively.
- If a task must wait for a cluster or repository, no task behind it may use that either. A task that has
  waited for an hour starts before all others, except restores, their plans and repairs. So every task
  starts at some time.
- A restore test holds up only other tests, and a prune or check of its repository. Nothing else waits for its
  place within the limit, or behind a prune or check that waits for it.
- Logs are saved beside all other tasks, within a limit of their own. Only a prune or check holds them up,
  and their next scheduled run is their retry.
- A repair that follows an interrupted one starts even if the limit is reached, because failover may be off.
- After a failure, the next task of the series is delayed, longer each time. Failed backups are retried after
  the delay, and so are other tasks if the error may be temporary; `ledger` queues the rest again. A backup
  that was saved with a gap is not repeated, nor one that may have crashed its server.
- STATS is retried soon, because a new BackupRepository may refer to a repository that is created later. When
  STATS finds that a repository has become usable, the tasks that have failed because of that repository are
  no longer delayed.
"""

from __future__ import annotations

import heapq
from bisect import bisect_left, insort
from collections import Counter
from collections.abc import Collection, Iterable, Iterator
from dataclasses import replace
from datetime import datetime, timedelta
from itertools import chain, count, islice
from typing import NamedTuple

from hasteward.domain.cluster import ClusterRef
from hasteward.domain.errors import ExitCode
from hasteward.domain.snapshots.gaps import NOT_RETRIED
from hasteward_monitoring.scheduling.backoff import backoff
from hasteward_monitoring.scheduling.promise import TEST_KINDS
from hasteward_monitoring.scheduling.tasks import Outcome, Series, Task, TaskKind
from hasteward_monitoring.scheduling.timers import Timers

#: tasks that have waited for this time start before the others
MAX_WAIT = timedelta(hours=1)
_URGENT = (TaskKind.RESTORE, TaskKind.REPAIR, TaskKind.PLAN)
_EXCLUSIVE = frozenset({TaskKind.PRUNE, TaskKind.CHECK})
#: these kinds do not take the cluster's Lease, so they can run beside its other tasks
_WITHOUT_LEASE = frozenset({TaskKind.LOGS, TaskKind.COPY, TaskKind.VERIFY, TaskKind.NATIVE_VERIFY})
#: a run that saves logs and takes longer than this, as with the backup after a break, counts as another task
_BRIEF = timedelta(minutes=10)
#: retried after every error
_BACKUPS = frozenset({TaskKind.BACKUP, TaskKind.NATIVE, TaskKind.COPY})
#: the exit codes of errors that may be temporary; None if the task was killed or its node was lost
_TEMPORARY = frozenset({None, ExitCode.DEPENDENCY, ExitCode.REPOSITORY_LOCKED, ExitCode.INTERRUPTED})
_STATS_DELAY = timedelta(minutes=1)
_MAX_STATS_DELAY = timedelta(minutes=10)
#: the first delay after a check or verify has found a fault, which a retry at once would only find again
_FAULT_DELAY = timedelta(hours=1)
_RANKS = {kind: rank for rank, kind in enumerate(TaskKind)}


class _QueuePosition(NamedTuple):
    """The sort key of a waiting task."""

    due: datetime
    kind_rank: int
    #: unique, so that no two positions are equal
    number: int


#: waiting tasks of one kind, sorted by position
_Line = list[tuple[_QueuePosition, Series]]


class Queue:
    """The waiting and running tasks.

    At most `limit` tasks run at once, and as many that save logs. Restore tests that run already do not count
    when other tasks start.
    """

    def __init__(self, limit: int) -> None:
        self.limit = limit
        self._running: dict[Series, Task] = {}
        self._waiting: dict[Series, Task] = {}
        self._positions: dict[Series, _QueuePosition] = {}
        #: the waiting tasks that are not delayed, sorted by position
        self._lines: dict[TaskKind, _Line] = {kind: [] for kind in TaskKind}
        self._numbers = count()
        self._failures: Counter[Series] = Counter()
        self._delays: Timers[Series] = Timers()
        #: running series that are not retried, because they were dropped
        self._dropped: set[Series] = set()
        #: delayed series whose last task has failed because of its repository
        self._refused: set[Series] = set()
        #: the series of STATS whose last task has opened the repository and found room
        self._usable: set[Series] = set()

    @property
    def running(self) -> Collection[Task]:
        """The tasks that were started and have not ended."""
        return self._running.values()

    @property
    def waiting(self) -> Collection[Task]:
        """The tasks that were not started yet."""
        return self._waiting.values()

    @property
    def oldest(self) -> datetime | None:
        """The earliest due time of the waiting tasks, not counting tasks that are delayed after a failure."""
        first_in_line = [line[0] for line in self._lines.values() if line]
        return min((position.due for position, _ in first_in_line), default=None)

    def __contains__(self, series: object) -> bool:
        """Return whether a task of the series is waiting or running."""
        return series in self._running or series in self._waiting

    def runs(self, series: Series) -> bool:
        """Return whether a task of the series is running."""
        return series in self._running

    def delayed_until(self, series: Series) -> datetime | None:
        """Return when the delay after a failure ends, or None if the series is not delayed."""
        return self._delays.get(series)

    def put(self, task: Task) -> None:
        """Add a task, unless the same or a later task of its series is already running.

        If a task of the series is waiting, the new task replaces it and inherits its position. A series is
        all tasks of one schedule.
        """
        series = task.series
        self._dropped.discard(series)
        if series in self._running and self._running[series].due >= task.due:
            return
        if series not in self._waiting:
            self._positions[series] = _QueuePosition(task.due, _RANKS[task.kind], next(self._numbers))
            if series not in self._delays:
                self._enter_line(series)
        self._waiting[series] = task

    def add_running(self, task: Task) -> None:
        """Count a task that another process has started as running, in place of its waiting duplicate."""
        self._supersede(task)
        self._running[task.series] = task

    def drop(self, series: Series) -> None:
        """Forget a series (the tasks of one schedule): its waiting task, its failures and its delay.

        A running task continues, but is not retried.
        """
        if series in self._waiting:
            self._remove_waiting(series)
        if series in self._running:
            self._dropped.add(series)
        self._delays.cancel(series)
        self._usable.discard(series)
        self._refused.discard(series)
        del self._failures[series]

    def start(self, now: datetime) -> list[Task]:
        """Return the tasks to start now, the most urgent first. They count as running until `ended`."""
        for series in self._delays.expired(now):
            if series in self._waiting:
                self._enter_line(series)
        resumptions = self._start_resumptions()
        chosen = self._choose_beside_logs(now)
        for task in chosen:
            self._remove_waiting(task.series)
            self._running[task.series] = task
        return [*resumptions, *chosen]

    def _choose_beside_logs(self, now: datetime) -> list[Task]:
        """Return the tasks to start: first as if no logs were saved, and then those that save logs.

        A prune or check whose turn has come waits for the logs that are being saved, and no further run
        starts in its repository meanwhile. One that waits for a long backup does not hold up the logs.
        """
        saving = [task for task in self.running if task.kind is TaskKind.LOGS and now - task.due < _BRIEF]
        others = [task for task in self.running if task not in saving]
        next_tasks = self._choose_tasks(self._in_starting_order(now), others)
        next_tasks += self._choose_beside_tests(now, [*others, *next_tasks])
        beside_logs = _Reservations(saving)
        beside_others = _Reservations([*others, *next_tasks])
        lined_up = (self._waiting[series] for _, series in self._lines[TaskKind.LOGS])
        logs = (task for task in lined_up if beside_others.allows(task) and not self.runs(task.series))
        free_slots = max(0, self.limit - len(saving))
        return [*filter(beside_logs.allows, next_tasks), *islice(logs, free_slots)]

    def _choose_beside_tests(self, now: datetime, running: Collection[Task]) -> list[Task]:
        """Return the tasks that only the `running` restore tests hold up, and that can run beside them."""
        tests = [task for task in running if task.kind in TEST_KINDS]
        if not tests:
            return []
        beside_tests = _Reservations(tests)
        started = {task.series for task in running}
        lined_up = (
            series
            for series in self._in_starting_order(now, without=TEST_KINDS)
            if series not in started and beside_tests.allows(self._waiting[series])
        )
        return self._choose_tasks(lined_up, [task for task in running if task.kind not in TEST_KINDS])

    def _choose_tasks(self, lined_up: Iterable[Series], running: Collection[Task]) -> list[Task]:
        """Return the waiting tasks that fit within the limit and whose cluster and repositories are free."""
        free_slots = self.limit - len(running)
        if free_slots <= 0:
            return []
        reservations = _Reservations(running)
        chosen = []
        for series in lined_up:
            task = self._waiting[series]
            is_tested_already = task.kind in TEST_KINDS and self.runs(series)
            if reservations.allows(task) and not is_tested_already:
                chosen.append(task)
                if len(chosen) == free_slots:
                    break
            # A task that must wait also reserves what it needs, so that later tasks cannot starve it.
            reservations.add(task)
        return chosen

    def _start_resumptions(self) -> list[Task]:
        """Start and return the repairs that follow an interrupted repair, if their cluster is free.

        They ignore the limit, because the interrupted repair may have left failover off.
        """
        started = []
        for _, series in tuple(self._lines[TaskKind.REPAIR]):
            task = self._waiting[series]
            # Only such a repair has a `purpose`. Its repository is ignored, so that it does not wait for a
            # prune: most interrupted repairs end without the repository.
            if task.purpose and _Reservations(self._running.values()).allows(replace(task, repository="")):
                self._remove_waiting(series)
                self._running[series] = task
                started.append(task)
        return started

    def put_back(self, task: Task) -> None:
        """Return a task that could not be started to the waiting tasks."""
        self._running.pop(task.series, None)
        self.put(task)

    def ended(self, task: Task, outcome: Outcome) -> None:
        """Handle the end of a task: clear the delay of its series, or delay the series after a failure.

        After a restart, call this for all known tasks in the order in which they ended.
        """
        series = task.series
        running = self._running.get(series)
        if running and running.due > task.due:
            # another process has started both; the later one determines whether there is a retry
            self._failures[series] = 0 if outcome.succeeded else self._failures[series] + 1
            return
        self._running.pop(series, None)
        self._supersede(task)
        was_dropped = series in self._dropped
        self._dropped.discard(series)
        if outcome.succeeded or _is_saved_with_gap(task.kind, outcome):
            self._end_delay(series)
        # A failed repair is not delayed here, because `auto_repair` has delays of its own.
        elif task.kind not in {TaskKind.REPAIR, TaskKind.LOGS} and not was_dropped:
            self._delay_after_failure(task, outcome)
        if task.kind is TaskKind.STATS:
            self._stats_ended(task, outcome)

    def _stats_ended(self, task: Task, outcome: Outcome) -> None:
        """After a STATS task has probed a repository, end the delays that it caused if it has become usable.

        It is usable if it opens and has room. Only the change from unusable to usable counts: a repository
        that is readable all along may still refuse writes, and the delay of those writes must keep growing.
        """
        if not outcome.succeeded or outcome.facts.get("shortage"):
            self._usable.discard(task.series)
        elif task.series not in self._usable:
            self._usable.add(task.series)
            self._end_delays_of_repository(task.repository, outcome.ended)

    def _end_delay(self, series: Series) -> None:
        """Forget the failures of a series, and let its waiting task start without further delay."""
        self._refused.discard(series)
        del self._failures[series]
        if series in self._delays:
            self._delays.cancel(series)
            if series in self._waiting:
                self._enter_line(series)

    def _end_delays_of_repository(self, repository: str, now: datetime) -> None:
        """End the delay of each series that has failed because of this repository, which works again."""
        for series in list(self._refused):
            _kind, _cluster, source, target = series
            if repository not in {source, target}:
                continue
            if task := self._waiting.get(series):
                # Bring the retry forward, but not into this minute: a task's name contains the minute in
                # which it is due, and the failed task may have that name.
                self._waiting[series] = replace(task, due=min(task.due, now + timedelta(minutes=1)))
            self._end_delay(series)

    def _supersede(self, task: Task) -> None:
        """Remove the waiting task of the same series, because `task` has started or ended in its place.

        A waiting task that is due later than `task` is another run, and stays.
        """
        waiting = self._waiting.get(task.series)
        if waiting and waiting.due <= task.due:
            self._remove_waiting(task.series)

    def _delay_after_failure(self, task: Task, outcome: Outcome) -> None:
        """Delay the series of a failed task, and queue a retry if this kind of failure is retried."""
        series = task.series
        self._failures[series] += 1
        retry = outcome.ended + retry_delay(task.kind, outcome, self._failures[series])
        # The delay of a series in `_refused` ends early when its repository becomes usable. A Job whose pod
        # could not start (``job.pending``) is treated the same way.
        if outcome.is_repository_error or outcome.error == "job.pending":
            self._refused.add(series)
        else:
            self._refused.discard(series)
        if series in self._waiting:
            self._leave_line(series)
        self._delays.set(series, retry)
        if series not in self._waiting and is_retried(task.kind, outcome):
            if task.kind is TaskKind.STATS:
                # A task's name contains the minute in which it is due, so the retry needs a later minute. The
                # failed task is due in the future if its BackupRepository was edited several times a minute.
                retry = max(retry, task.due + _STATS_DELAY)
            self.put(replace(task, due=retry))

    def _in_starting_order(self, now: datetime, without: Collection[TaskKind] = ()) -> Iterator[Series]:
        """Return the waiting series in the order in which they may start.

        The urgent kinds come first, then the tasks that have waited for longer than `MAX_WAIT`, oldest first,
        and then the rest by kind. The tasks that save logs are not among them, nor the kinds `without`.
        """
        urgent = [self._lines[kind] for kind in _URGENT]
        # This partial key sorts before every task that is due at that time or later.
        overdue_limit = ((now - MAX_WAIT,),)
        overdue = []
        rest = []
        for kind, line in self._lines.items():
            if kind not in {*_URGENT, TaskKind.LOGS, *without}:
                overdue_count = bisect_left(line, overdue_limit)
                overdue.append(islice(line, overdue_count))
                rest.append(islice(line, overdue_count, None))
        ordered = chain(*urgent, heapq.merge(*overdue), *rest)
        return (series for _, series in ordered)

    def _enter_line(self, series: Series) -> None:
        """Insert a waiting series into the line of its kind, from which tasks are started."""
        kind = series[0]
        insort(self._lines[kind], (self._positions[series], series))

    def _leave_line(self, series: Series) -> None:
        """Take a waiting series out of the line of its kind. A delayed series is in no line."""
        kind = series[0]
        line = self._lines[kind]
        position = self._positions[series]
        index = bisect_left(line, (position,))
        if index < len(line) and line[index] == (position, series):
            del line[index]

    def _remove_waiting(self, series: Series) -> None:
        self._leave_line(series)
        del self._waiting[series], self._positions[series]


def retry_delay(kind: TaskKind, outcome: Outcome, failures: int) -> timedelta:
    """Return how long a series is delayed after `failures` consecutive failures, the last with `outcome`."""
    # A check or verify has found damage, which an early retry would only find again.
    if outcome.status is ExitCode.UNPROVEN and kind not in _BACKUPS:
        return backoff(failures, _FAULT_DELAY)
    # STATS probes a repository. It is retried soon, because the repository may be about to be created.
    if kind is TaskKind.STATS:
        return min(backoff(failures, _STATS_DELAY), _MAX_STATS_DELAY)
    return backoff(failures)


def is_retried(kind: TaskKind, outcome: Outcome) -> bool:
    """Return whether a failed task is retried after the delay, rather than at its next scheduled time.

    Backups, copies and the probes of a repository (STATS) are retried after any error; other tasks only if
    the error may be temporary.
    """
    if _is_saved_with_gap(kind, outcome) or outcome.error in NOT_RETRIED:
        return False
    return kind is TaskKind.STATS or kind in _BACKUPS or outcome.status in _TEMPORARY


def _is_saved_with_gap(kind: TaskKind, outcome: Outcome) -> bool:
    """Return whether the task has saved a backup, but reports that it lacks data or has shrunk."""
    return kind is TaskKind.BACKUP and outcome.status is ExitCode.PARTIAL


class _Reservations:
    """The clusters and repositories that are taken by running tasks, or by tasks further up in the queue."""

    def __init__(self, tasks: Iterable[Task]) -> None:
        self._clusters: set[ClusterRef] = set()
        self._repositories: set[str] = set()
        self._exclusive: set[str] = set()
        for task in tasks:
            self.add(task)

    def add(self, task: Task) -> None:
        """Reserve the cluster and the repositories that the task needs."""
        if task.cluster and task.kind not in _WITHOUT_LEASE:
            self._clusters.add(task.cluster)
        self._repositories |= _repositories(task)
        if task.kind in _EXCLUSIVE:
            self._exclusive |= _repositories(task)

    def allows(self, task: Task) -> bool:
        """Return whether the task can run beside the tasks that were added.

        A prune or check needs a repository that no task uses. Other tasks can share a repository.
        """
        blocked = self._repositories if task.kind in _EXCLUSIVE else self._exclusive
        is_cluster_free = task.kind in _WITHOUT_LEASE or task.cluster not in self._clusters
        return is_cluster_free and blocked.isdisjoint(_repositories(task))


def _repositories(task: Task) -> set[str]:
    """Return the names of the repositories that the task reads or writes."""
    return {task.repository, task.target} - {""}
