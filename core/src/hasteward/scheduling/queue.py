"""Decide which of the due tasks may start.

- The most urgent kind starts first, and within a kind the task that has been due for longest.
- Each cluster has one task at a time, except that a copy or verify, which can take hours, runs beside
  it. A prune or check uses its repository exclusively.
- If a task must wait for a cluster or repository, no task behind it may use that either. A task that has
  waited for an hour starts before all others, except restores, their plans and repairs. So every task
  starts at some time.
- A repair that follows an interrupted one starts even if the limit is reached, because failover may be off.
- After a failure, the next task of the series is delayed, longer each time. Failed backups are retried after
  the delay, and so are other tasks if the error may be temporary; `ledger` queues the rest again. A backup
  that was saved with a gap is not repeated: the next would have it too.
- STATS is retried soon, because a new BackupRepository may refer to a repository that is created later. When
  it succeeds and finds room, unlike the one before, the tasks that have failed because of the repository are
  not delayed any longer.
"""

from __future__ import annotations

import heapq
from bisect import bisect_left, insort
from collections import Counter
from collections.abc import Collection, Iterable, Iterator
from dataclasses import replace
from datetime import datetime, timedelta
from itertools import chain, count, islice

from hasteward.domain.cluster import ClusterRef
from hasteward.domain.errors import ExitCode
from hasteward.scheduling.backoff import backoff
from hasteward.scheduling.tasks import Outcome, Series, Task, TaskKind
from hasteward.scheduling.timers import Timers

#: tasks that have waited for this time start before the others
MAX_WAIT = timedelta(hours=1)
_URGENT = (TaskKind.RESTORE, TaskKind.REPAIR, TaskKind.PLAN)
_EXCLUSIVE = frozenset({TaskKind.PRUNE, TaskKind.CHECK})
#: these do not take the cluster's Lease
_BESIDE = frozenset({TaskKind.COPY, TaskKind.VERIFY, TaskKind.NATIVE_VERIFY})
#: retried after every error
_BACKUPS = frozenset({TaskKind.BACKUP, TaskKind.NATIVE, TaskKind.COPY})
#: the exit codes of errors that may be temporary; None if the task was killed or its node was lost
_TEMPORARY = frozenset({None, ExitCode.DEPENDENCY, ExitCode.REPOSITORY_LOCKED, ExitCode.INTERRUPTED})
#: the first and the longest delay of STATS
_STATS_DELAY, _MAX_STATS_DELAY = timedelta(minutes=1), timedelta(minutes=10)
#: the first delay after a check or verify has found a fault, which a retry at once would only find again
_VERDICT_DELAY = timedelta(hours=1)
_RANKS = {kind: rank for rank, kind in enumerate(TaskKind)}

#: the time since when a task has been due, the rank of its kind, and a unique number
_Position = tuple[datetime, int, int]
_Line = list[tuple[_Position, Series]]


class Queue:
    """The waiting and running tasks. At most `limit` tasks run at the same time."""

    def __init__(self, limit: int) -> None:
        self.limit = limit
        self._running: dict[Series, Task] = {}
        self._waiting: dict[Series, Task] = {}
        self._positions: dict[Series, _Position] = {}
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
        """Since when the first task has been due that waits for others, and not for the end of a delay."""
        return min((line[0][0][0] for line in self._lines.values() if line), default=None)

    def __contains__(self, series: object) -> bool:
        """Whether a task of the series waits or runs."""
        return series in self._running or series in self._waiting

    def runs(self, series: Series) -> bool:
        """Whether a task of the series runs."""
        return series in self._running

    def delayed_until(self, series: Series) -> datetime | None:
        """When the delay after a failure ends; None if the series is not delayed."""
        return self._delays.get(series)

    def put(self, task: Task) -> None:
        """Add a task. It takes the position of a waiting task of the same series, and replaces it."""
        series = task.series
        self._dropped.discard(series)
        if series in self._running and self._running[series].due >= task.due:
            return
        if series not in self._waiting:
            self._positions[series] = task.due, _RANKS[task.kind], next(self._numbers)
            if series not in self._delays:
                self._enter_line(series)
        self._waiting[series] = task

    def add_running(self, task: Task) -> None:
        """Add a task that another process has started."""
        self._supersede(task)
        self._running[task.series] = task

    def drop(self, series: Series) -> None:
        """Remove the waiting task of a series. A running one continues, but is not retried."""
        if series in self._waiting:
            self._remove(series)
        if series in self._running:
            self._dropped.add(series)
        self._delays.cancel(series)
        self._usable.discard(series)
        self._refused.discard(series)
        del self._failures[series]

    def start(self, now: datetime) -> list[Task]:
        """The tasks to start now, the most urgent first. They count as running until `ended` is called."""
        for series in self._delays.expired(now):
            if series in self._waiting:
                self._enter_line(series)
        resumptions = self._start_resumptions()
        free = self.limit - len(self._running)
        used = _Used(self._running.values())
        chosen = []
        for series in self._in_order(now) if free > 0 else ():
            task = self._waiting[series]
            if used.allows(task):
                chosen.append(task)
                if len(chosen) == free:
                    break
            used.add(task)
        for task in chosen:
            self._remove(task.series)
            self._running[task.series] = task
        return [*resumptions, *chosen]

    def _start_resumptions(self) -> list[Task]:
        started = []
        for _, series in tuple(self._lines[TaskKind.REPAIR]):
            task = self._waiting[series]
            # It does not wait for a prune either: most interrupted repairs end without the repository.
            if task.purpose and _Used(self._running.values()).allows(replace(task, repository="")):
                self._remove(series)
                self._running[series] = task
                started.append(task)
        return started

    def put_back(self, task: Task) -> None:
        """Let a task wait again that could not be started."""
        self._running.pop(task.series, None)
        self.put(task)

    def ended(self, task: Task, outcome: Outcome) -> None:
        """Handle the end of a task. After a restart, call this for all known tasks, in the order of their
        end.
        """
        series = task.series
        running = self._running.get(series)
        if running and running.due > task.due:
            # another process has started both; the later one determines whether there is a retry
            self._failures[series] = 0 if outcome.succeeded else self._failures[series] + 1
            return
        self._running.pop(series, None)
        self._supersede(task)
        dropped = series in self._dropped
        self._dropped.discard(series)
        if outcome.succeeded or (task.kind is TaskKind.BACKUP and outcome.status is ExitCode.PARTIAL):
            self._end_delay(series)
        # `auto_repair` has delays of its own
        elif task.kind is not TaskKind.REPAIR and not dropped:
            self._failed(task, outcome)
        if task.kind is TaskKind.STATS:
            self._stats_ended(task, outcome)

    def _stats_ended(self, task: Task, outcome: Outcome) -> None:
        """A repository that can be read all along may still refuse writes, whose delay must then grow."""
        if not outcome.succeeded or outcome.facts.get("shortage"):
            self._usable.discard(task.series)
        elif task.series not in self._usable:
            self._usable.add(task.series)
            self._repository_opened(task.repository, outcome.ended)

    def _end_delay(self, series: Series) -> None:
        self._refused.discard(series)
        del self._failures[series]
        if series in self._delays:
            self._delays.cancel(series)
            if series in self._waiting:
                self._enter_line(series)

    def _repository_opened(self, repository: str, now: datetime) -> None:
        for series in [one for one in self._refused if repository in one[2:]]:
            if task := self._waiting.get(series):
                # in a later minute than the failed task, so that it has another name
                self._waiting[series] = replace(task, due=min(task.due, now + timedelta(minutes=1)))
            self._end_delay(series)

    def _supersede(self, task: Task) -> None:
        """Remove the waiting task of the same series, unless it is later."""
        waiting = self._waiting.get(task.series)
        if waiting and waiting.due <= task.due:
            self._remove(task.series)

    def _failed(self, task: Task, outcome: Outcome) -> None:
        series = task.series
        self._failures[series] += 1
        retry = outcome.ended + retry_delay(task.kind, outcome, self._failures[series])
        if outcome.is_repository_error or outcome.error == "job.pending":
            self._refused.add(series)
        else:
            self._refused.discard(series)
        if series in self._waiting:
            self._leave_line(series)
        self._delays.set(series, retry)
        if series not in self._waiting and is_retried(task.kind, outcome):
            if task.kind is TaskKind.STATS:
                # after several edits in one minute it is dated ahead, and the earlier names are taken
                retry = max(retry, task.due + _STATS_DELAY)
            self.put(replace(task, due=retry))

    def _in_order(self, now: datetime) -> Iterator[Series]:
        others = [line for kind, line in self._lines.items() if kind not in _URGENT]
        overdue = [bisect_left(line, ((now - MAX_WAIT,),)) for line in others]
        first = heapq.merge(*(islice(line, many) for line, many in zip(others, overdue, strict=True)))
        rest = (islice(line, many, None) for line, many in zip(others, overdue, strict=True))
        return (series for _, series in chain(*map(self._lines.__getitem__, _URGENT), first, *rest))

    def _enter_line(self, series: Series) -> None:
        insort(self._lines[series[0]], (self._positions[series], series))

    def _leave_line(self, series: Series) -> None:
        line, position = self._lines[series[0]], self._positions[series]
        found = bisect_left(line, (position,))
        if found < len(line) and line[found][0] == position:
            del line[found]

    def _remove(self, series: Series) -> None:
        self._leave_line(series)
        del self._waiting[series], self._positions[series]


def retry_delay(kind: TaskKind, outcome: Outcome, failures: int) -> timedelta:
    """How long a series waits after the last of so many failures in a row."""
    if outcome.status is ExitCode.UNPROVEN and kind not in _BACKUPS:
        return backoff(failures, _VERDICT_DELAY)
    return (
        min(backoff(failures, _STATS_DELAY), _MAX_STATS_DELAY)
        if kind is TaskKind.STATS
        else backoff(failures)
    )


def is_retried(kind: TaskKind, outcome: Outcome) -> bool:
    """Whether a failed task is tried again after the delay, and not only at its next time."""
    saved = kind is TaskKind.BACKUP and outcome.status is ExitCode.PARTIAL
    return not saved and (kind is TaskKind.STATS or kind in _BACKUPS or outcome.status in _TEMPORARY)


class _Used:
    """The clusters and repositories of running tasks, and of tasks that wait in front."""

    def __init__(self, tasks: Iterable[Task]) -> None:
        self._clusters: set[ClusterRef] = set()
        self._repositories: set[str] = set()
        self._exclusive: set[str] = set()
        for task in tasks:
            self.add(task)

    def add(self, task: Task) -> None:
        if task.cluster and task.kind not in _BESIDE:
            self._clusters.add(task.cluster)
        self._repositories |= _repositories(task)
        if task.kind in _EXCLUSIVE:
            self._exclusive |= _repositories(task)

    def allows(self, task: Task) -> bool:
        blocked = self._repositories if task.kind in _EXCLUSIVE else self._exclusive
        free = task.kind in _BESIDE or task.cluster not in self._clusters
        return free and blocked.isdisjoint(_repositories(task))


def _repositories(task: Task) -> set[str]:
    return {task.repository, task.target} - {""}
