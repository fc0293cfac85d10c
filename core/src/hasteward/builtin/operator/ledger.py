"""Keep the records of all promises, judge them as time passes, and see that what is owed gets run.

Records are read from the objects, and then from the history of tasks, which does not depend on the right to
write those objects.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping
from dataclasses import replace
from datetime import datetime, timedelta

from hasteward.app.gaps import gaps_of
from hasteward.builtin.operator.announcer import Announcer
from hasteward.builtin.operator.clusters import ManagedCluster
from hasteward.builtin.operator.outcomes import failure_of
from hasteward.builtin.operator.policies.facts import (
    SHOW_RIGHTS,
    cluster_facts,
    not_carried_out,
    policy_facts,
    repository_facts,
    unlisted,
    unwritten,
)
from hasteward.builtin.operator.policies.promised import promises
from hasteward.builtin.operator.policies.promises import (
    awaits_first_backup,
    cluster_records,
    paused,
    records_of,
    rows_of,
)
from hasteward.builtin.operator.repositories import Repositories
from hasteward.builtin.operator.timetable import Timetable
from hasteward.domain.cluster import ClusterRef
from hasteward.domain.gaps import SAVED_WITH_GAP
from hasteward.scheduling.evidence import Fact
from hasteward.scheduling.promise import UPKEEP, Promise, PromiseRecord
from hasteward.scheduling.queue import Queue
from hasteward.scheduling.schedule import Schedule
from hasteward.scheduling.tasks import Outcome, Series, Subject, Task, TaskKind
from hasteward.scheduling.timers import Timers
from hasteward.scheduling.verdict import verdict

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
        self._held: dict[Subject, dict[Promise, Task]] = {}

    def mark(self, *subjects: Subject) -> None:
        """Judge these in the next review, because something about them has changed."""
        self._marked.update(subjects)

    def put(self, task: Task) -> None:
        """Queue a task that is due."""
        if self._awaits_backup(task.subject, task.promise):
            self._held.setdefault(task.subject, {})[task.promise] = task
        else:
            self._queue.put(task)
            self.mark(task.subject)

    def started(self, task: Task, now: datetime) -> None:
        """A task was started."""
        self._begun[task.series] = now

    def missed(self, task: Task, outcome: Outcome) -> bool:
        """Whether this run did what still counts as owed: another leader began and ended it unseen."""
        record = self._records.get(task.subject, {}).get(task.promise)
        if not outcome.is_done or record is None or record.due is None or record.error:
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
            if outcome.is_done and ended == record.succeeded and settled:
                # it counted as owed while we waited to start what another leader had already run
                records[task.promise] = replace(record, due=due and max(due, record.due or due))
            return False
        if not outcome.is_done:
            records[task.promise] = record.after_failure(ended, *failure_of(task, outcome), outcome.hint)
            return True
        if task.kind is TaskKind.BACKUP and (facts := outcome.facts):
            record = replace(record, gaps=gaps_of(facts), baseline=str(facts.get("baseline", "")))
        seconds = (outcome.ended - min(begun, outcome.begun)).total_seconds()
        records[task.promise] = record.after_success(ended, seconds, due)
        for held in filter(self._timetable.contains, self._held.pop(task.subject, {}).values()):
            self.put(held)
        return True

    def review_engines(self, failures: Mapping[str, str], now: datetime) -> None:
        """Publish why the clusters of these engines cannot be listed."""
        facts = (unlisted(engine, why) for engine, why in failures.items())
        self._announcer.judged("", None, verdict(facts, now), now)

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
            unseen = [not_carried_out("cluster.unseen", why, SHOW_RIGHTS)] if why else []
            self._announcer.judged(subject, None, verdict(unseen, now), now)

    def _review(self, subject: Subject, now: datetime) -> None:
        managed = None if isinstance(subject, str) else self.managed[subject]
        before, promised = self._load(subject), self._promised(subject)
        records = {
            promise: self._current(subject, promise, before.get(promise, PromiseRecord()), schedules, now)
            for promise, schedules in promised.items()
        }
        records = self._records[subject] = paused(before, managed.policy if managed else None) | records
        facts = [*self._unwritten(subject, now)]
        if managed:
            facts += self._announcer.health(managed)
            facts += policy_facts(managed.policy, self._repositories.names, now)
            facts += cluster_facts(managed.found, managed.policy, records)
            reasons, about = verdict(facts, now), managed.found.declared_by
            self._announcer.recorded(managed, records, reasons)
        else:
            name = str(subject)
            # with no promise of its own, an operator leaves those of one for another namespace alone
            if promised or subject in self._kept_up:
                self._kept_up.add(subject)
                self._repositories.update(name, {"promises": rows_of(records)})
            if self._announcer.policies_of(name):
                facts += repository_facts(name, self._repositories.status(name), records)
            reasons, about = verdict(facts, now), self._repositories.object(name)
        self._announcer.judged(subject, about, reasons, now)
        times = [record.due + _LATE for record in records.values() if record.due]
        if reasons or self._announcer.unwritten(subject):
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
        retry = self._queue.delayed_until(series) if record.error else None
        record = replace(record, retry=retry)
        if series in self._queue or record.error:
            due = min(due or second, second)
        if due is None or now < due + _LATE:
            return replace(record, due=due, queued=None, begun=None)
        if series not in self._queue and record.error not in SAVED_WITH_GAP:
            # The queue delays it if the last one has failed. A later minute gives it a name of its own.
            self._queue.put(Task(promise.kind, now + _AGAIN, *series[1:]))
        if record.error:
            return replace(record, due=due)
        if self._queue.runs(series):
            begun = record.begun or self._begun.get(series, now).replace(microsecond=0)
            return replace(record, due=due, queued=None, begun=begun)
        return replace(record, due=due, queued=record.queued or second, begun=None)

    def _unwritten(self, subject: Subject, now: datetime) -> Iterator[Fact]:
        failure = self._announcer.unwritten(subject)
        if failure and now >= failure.since + _LATE:
            text = f"the operator cannot write its status, which is therefore outdated: {failure.message}"
            repository = subject if isinstance(subject, str) else ""
            yield unwritten(text, repository, failure.since)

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
