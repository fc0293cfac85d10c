"""Keep the records of all promises, judge them as time passes, and see that what is owed gets run.

Records are read from the objects, and then from the history of tasks, which does not depend on the right to
write those objects.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping
from dataclasses import replace
from datetime import datetime, timedelta

from hasteward.builtin.operator.announcer import Announcer
from hasteward.builtin.operator.clusters import ManagedCluster
from hasteward.builtin.operator.outcomes import FLAGGED, failure_of
from hasteward.builtin.operator.policies.promised import gaps, promises
from hasteward.builtin.operator.policies.promises import (
    awaits_first_backup,
    cluster_records,
    records_of,
    rows_of,
)
from hasteward.builtin.operator.repositories import Repositories
from hasteward.builtin.operator.timetable import Timetable
from hasteward.domain.cluster import ClusterRef
from hasteward.scheduling.promise import POLICY, STATUS, UPKEEP, Breach, Promise, PromiseRecord, judge
from hasteward.scheduling.queue import Queue
from hasteward.scheduling.schedule import Schedule
from hasteward.scheduling.tasks import Outcome, Series, Subject, Task, TaskKind
from hasteward.scheduling.timers import Timers

#: a run is recorded as under way only when it is this late, which saves two writes for each short one
_LATE = timedelta(minutes=5)
#: how often a subject is judged while something is late
_AGAIN = timedelta(minutes=1)

_Promised = Mapping[Promise, Collection[Schedule]]


class Ledger:
    """`review` is cheap: it only considers subjects that were marked, or whose time has come."""

    def __init__(
        self, timetable: Timetable, queue: Queue, repositories: Repositories, announcer: Announcer
    ) -> None:
        self._timetable = timetable
        self._queue = queue
        self._repositories = repositories
        self._announcer = announcer
        #: all managed clusters, and why others that had tasks cannot be seen; the controller updates both
        self.managed: Mapping[ClusterRef, ManagedCluster] = {}
        self.unseen: Mapping[ClusterRef, str] = {}
        self._records: dict[Subject, dict[Promise, PromiseRecord]] = {}
        self._kept_up: set[Subject] = set()
        self._marked: set[Subject] = set()
        self._timers: Timers[Subject] = Timers()
        self._begun: dict[Series, datetime] = {}
        #: the outcomes of clusters that could not be listed yet
        self._unapplied: dict[Subject, list[tuple[Task, Outcome]]] = {}
        #: verifies that wait for the first backup
        self._held: dict[Subject, Task] = {}

    def mark(self, *subjects: Subject) -> None:
        """Judge these in the next review, because something about them has changed."""
        self._marked.update(subjects)

    def put(self, task: Task) -> None:
        """Queue a task that is due."""
        if self._awaits_backup(task.subject, task.promise):
            self._held[task.subject] = task
        else:
            self._queue.put(task)
            self.mark(task.subject)

    def started(self, task: Task, now: datetime) -> None:
        """A task was started."""
        self._begun[task.series] = now

    def missed(self, task: Task, outcome: Outcome) -> bool:
        """Whether this run did what still counts as owed: another leader began and ended it unseen."""
        record = self._records.get(task.subject, {}).get(task.promise)
        if not outcome.succeeded or record is None or record.due is None or record.error:
            return False
        ended = outcome.ended.replace(microsecond=0)
        return record.due <= ended and (record.succeeded is None or record.succeeded < ended)

    def ended(self, task: Task, outcome: Outcome, now: datetime) -> bool:
        """Record an outcome. False if it is not about a promise, or a later one was recorded before."""
        begun = self._begun.pop(task.series, outcome.begun)
        if task.cluster in self.unseen:
            self._unapplied.setdefault(task.subject, []).append((task, outcome))
        if task.kind in {TaskKind.REPAIR, TaskKind.STATS} or (
            task.cluster and task.cluster not in self.managed
        ):
            return False
        records = self._load(task.subject)
        record, ended = records.get(task.promise, PromiseRecord()), outcome.ended.replace(microsecond=0)
        due = _next(self._promised(task.subject).get(task.promise, ()), task.due)
        self.mark(task.subject)
        if outcome.published and record.succeeded and ended <= record.succeeded <= now:
            settled = not record.error and task.series not in self._queue
            if outcome.succeeded and ended == record.succeeded and settled:
                # it counted as owed while we waited to start what another leader had already run
                records[task.promise] = replace(record, due=due and max(due, record.due or due))
            return False
        if not outcome.succeeded:
            records[task.promise] = record.after_failure(ended, *failure_of(task, outcome))
            return True
        seconds = (outcome.ended - min(begun, outcome.begun)).total_seconds()
        records[task.promise] = record.after_success(ended, seconds, due)
        if (held := self._held.pop(task.subject, None)) and self._timetable.contains(held):
            self.put(held)
        return True

    def review(self, now: datetime) -> None:
        """Bring the records up to date, and publish them together with the judgement."""
        subjects, self._marked = self._marked | set(self._timers.expired(now)), set()
        for subject in sorted(subjects, key=str):
            if isinstance(subject, str) or subject in self.managed:
                for task, outcome in self._unapplied.pop(subject, ()):
                    self.ended(task, replace(outcome, published=True), now)
                self._review(subject, now)
                continue
            for known in (self._records, self._held):
                known.pop(subject, None)
            why = self.unseen.get(subject)
            unseen = [Breach(POLICY, "", now, "cluster.unseen", why)] if why else []
            self._announcer.judged(subject, None, unseen, now)

    def _review(self, subject: Subject, now: datetime) -> None:
        managed = None if isinstance(subject, str) else self.managed[subject]
        before, promised = self._load(subject), self._promised(subject)
        records = {
            promise: self._current(subject, promise, before.get(promise, PromiseRecord()), schedules, now)
            for promise, schedules in promised.items()
        }
        if managed is None or managed.policy.gaps or not managed.policy.active:
            # only interrupted: the usual time and the last failure count again afterwards
            paused = {one: replace(old, due=None, queued=None, begun=None) for one, old in before.items()}
            records = paused | records
        self._records[subject] = records
        breaches = [one for promise, record in records.items() if (one := judge(promise, record, now))]
        if managed:
            breaches += gaps(managed.policy, self._repositories.names, now)
            self._announcer.recorded(managed, records, breaches)
            about = managed.found.declared_by
        else:
            # with no promise of its own, an operator leaves those of one for another namespace alone
            if promised or subject in self._kept_up:
                self._kept_up.add(subject)
                self._repositories.update(str(subject), {"promises": rows_of(records)})
            about = self._repositories.object(str(subject))
        breaches += self._unwritten(subject, now)
        self._announcer.judged(subject, about, breaches, now)
        times = [record.due + _LATE for record in records.values() if record.due]
        if breaches or self._announcer.unwritten(subject):
            times.append(now)
        if times:
            self._timers.set(subject, max(min(times), now + _AGAIN))

    def _current(
        self,
        subject: Subject,
        promise: Promise,
        record: PromiseRecord,
        schedules: Collection[Schedule],
        now: datetime,
    ) -> PromiseRecord:
        """The record as the schedules and the queue are now. What is owed stays owed until a run succeeds."""
        cluster = None if isinstance(subject, str) else subject
        series, second = (
            (promise.kind, cluster, promise.repository, promise.target),
            now.replace(microsecond=0),
        )
        if self._awaits_backup(subject, promise):
            return replace(record, due=None)
        due = record.due if record.due and record.due <= now else _next(schedules, now)
        if series in self._queue or record.error:
            due = min(due or second, second)
        if due is None or now < due + _LATE:
            return replace(record, due=due, queued=None, begun=None)
        if series not in self._queue and record.error not in FLAGGED:
            # The queue delays it if the last one has failed. A later minute gives it a name of its own.
            self._queue.put(Task(promise.kind, now + _AGAIN, *series[1:]))
        if record.error:
            return replace(record, due=due)
        if self._queue.runs(series):
            begun = record.begun or self._begun.get(series, now).replace(microsecond=0)
            return replace(record, due=due, queued=None, begun=begun)
        return replace(record, due=due, queued=record.queued or second, begun=None)

    def _unwritten(self, subject: Subject, now: datetime) -> Iterator[Breach]:
        failure = self._announcer.unwritten(subject)
        if failure and now >= failure.since + _LATE:
            text = f"the operator cannot write its status, which is therefore outdated: {failure.message}"
            repository = subject if isinstance(subject, str) else ""
            yield Breach(STATUS, repository, failure.since, "status.unwritten", text)

    def _promised(self, subject: Subject) -> _Promised:
        if isinstance(subject, str):
            shared = {Promise(kind, subject): self._timetable.upkeep(kind, subject) for kind in UPKEEP}
            return {promise: schedules for promise, schedules in shared.items() if schedules}
        found = promises(self.managed[subject].policy)
        return {one: [schedule] if schedule else [] for one, schedule in found if one.kind not in UPKEEP}

    def _awaits_backup(self, subject: Subject, promise: Promise) -> bool:
        one = self.managed.get(subject) if isinstance(subject, ClusterRef) else None
        return one is not None and awaits_first_backup(promise, one.found, one.policy, self._load(subject))

    def _load(self, subject: Subject) -> dict[Promise, PromiseRecord]:
        if subject not in self._records:
            if isinstance(subject, str):
                self._records[subject] = records_of(self._repositories.status(subject).get("promises"))
            else:
                self._records[subject] = cluster_records(self.managed[subject].found)
        return self._records[subject]


def _next(schedules: Collection[Schedule], after: datetime) -> datetime | None:
    return min((one.next(after) for one in schedules), default=None)
