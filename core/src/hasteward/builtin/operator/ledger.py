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
from hasteward.builtin.operator.censuses import GONE, Censuses, census_of
from hasteward.builtin.operator.clusters import ManagedCluster
from hasteward.builtin.operator.outcomes import failure_of
from hasteward.builtin.operator.policies.facts import (
    SHOW_RIGHTS,
    cluster_facts,
    not_carried_out,
    open_gaps,
    policy_facts,
    repository_facts,
    unlisted,
    unwritten,
)
from hasteward.builtin.operator.policies.promised import promises
from hasteward.builtin.operator.policies.promises import (
    awaits_first_backup,
    cluster_records,
    is_missing,
    paused,
    records_of,
    rows_of,
)
from hasteward.builtin.operator.repositories import Repositories
from hasteward.builtin.operator.timetable import Timetable
from hasteward.builtin.verify.memory import failure_on_object
from hasteward.domain.cluster import ClusterRef
from hasteward.domain.gaps import SAVED_WITH_GAP
from hasteward.scheduling.census import VANISHED, Census, reconcile
from hasteward.scheduling.evidence import Fact
from hasteward.scheduling.promise import UPKEEP, WRITES, Promise, PromiseRecord
from hasteward.scheduling.queue import Queue
from hasteward.scheduling.schedule import Schedule
from hasteward.scheduling.tasks import Outcome, Series, Subject, Task, TaskKind
from hasteward.scheduling.timers import Timers
from hasteward.scheduling.verdict import verdict

#: a run is recorded as under way only when it is this late, which saves two writes for each short one
_LATE = timedelta(minutes=5)
#: how often a subject is judged while something is late
_AGAIN = timedelta(minutes=1)
#: the time that a person has to restore a cluster that was created again
_TO_RESTORE = timedelta(hours=1)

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
        self._censuses = Censuses()
        #: when the last task of each series was due that has ended
        self._last_due: dict[Subject, dict[Promise, datetime]] = {}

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
        if task.kind is TaskKind.STATS and not outcome.published:
            self._counted(task.repository, census_of(task, outcome))
        self._censuses.ended(task, outcome)
        if task.cluster in self.unseen:
            self._unapplied.setdefault(task.subject, []).append((task, outcome))
        if task.kind in {TaskKind.REPAIR, TaskKind.STATS} or (
            task.cluster and task.cluster not in self.managed
        ):
            return False
        self._last_due.setdefault(task.subject, {})[task.promise] = task.due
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
        if task.cluster and task.kind in WRITES:
            record = _after_write(record, outcome, self.managed[task.cluster])
        seconds = (outcome.ended - min(begun, outcome.begun)).total_seconds()
        records[task.promise] = record.after_success(ended, seconds, due)
        for held in filter(self._timetable.contains, self._held.pop(task.subject, {}).values()):
            self.put(held)
        return True

    def _counted(self, repository: str, census: Census | None) -> None:
        """Correct the records of all clusters that use a repository."""
        previous = self._censuses.previous.get(repository)
        running = {(task.cluster, task.promise) for task in self._queue.running}
        for cluster, managed in self.managed.items():
            records = self._load(cluster)
            for promise, before in records.items():
                if promise.kind not in WRITES or (promise.target or promise.repository) != repository:
                    continue
                if census:
                    records[promise] = reconcile(
                        before,
                        census,
                        cluster=str(cluster),
                        promise=promise,
                        previous=previous,
                        retention=managed.policy.retention,
                        is_writing=(cluster, promise) in running or before.error not in {"", *GONE},
                    )
                if records[promise] != before or is_missing(promise, records):
                    self.mark(cluster)
                if census and len(records[promise].gaps) > len(before.gaps):
                    span = census.span_of(str(cluster))
                    self._announcer.vanished(managed, repository, before=span.oldest if span else census.time)

    def queue_missing(self, now: datetime) -> None:
        """Queue the backups and copies that marked clusters lack, without waiting for their schedules."""
        # the records of a cluster with unapplied outcomes are outdated until the review
        clusters = self.managed.keys() & (self._marked - self._unapplied.keys())
        for cluster in sorted(clusters, key=str):
            for promise, schedules in self._promised(cluster).items():
                if is_missing(promise, self._load(cluster)):
                    self._make_up(cluster, promise, schedules, now)

    def _make_up(
        self, cluster: ClusterRef, promise: Promise, schedules: Collection[Schedule], now: datetime
    ) -> None:
        record = self._records[cluster].get(promise, PromiseRecord())
        task = Task(promise.kind, min(record.due or now, now), cluster, promise.repository, promise.target)
        # after a failure, the queue decides when to try again
        if record.error or task.series in self._queue or self._restore_time(cluster, promise, now):
            return
        if not all(self._repositories.is_ready(name) for name in (task.repository, task.target) if name):
            return
        newest = self._censuses.newest_backup(cluster, promise.repository)
        if newest and not record.missing and newest >= (self._created(cluster) or newest):
            # A backup that the operator has no record of counts, if it is recent enough for the schedule.
            due = _next(schedules, min(newest, now))
            if due and due > now:
                self._records[cluster][promise] = replace(record, stored_since=newest, due=due)
                return
        if last := self._last_due.get(cluster, {}).get(promise):
            # A later minute gives it a name of its own.
            task = replace(task, due=max(task.due, last + _AGAIN))
        self._queue.put(task)

    def _restore_time(self, cluster: ClusterRef, promise: Promise, now: datetime) -> datetime | None:
        """Until when a cluster that was created again gets no extra backup; None if that does not apply.

        It is probably about to be restored from its predecessor, and its own backup would become ``latest``.
        """
        created, newest = self._created(cluster), self._censuses.newest_backup(cluster, promise.repository)
        if promise.kind is TaskKind.BACKUP and created and newest and newest < created:
            return created + _TO_RESTORE if now < created + _TO_RESTORE else None
        return None

    def _created(self, cluster: ClusterRef) -> datetime | None:
        declared = self.managed[cluster].found.declared_by
        return declared.created if declared else None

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
            for known in (self._records, self._held, self._last_due):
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
            facts += self._announcer.dead_run_facts(managed)
            facts += policy_facts(managed.policy, self._repositories.names, now)
            facts += cluster_facts(managed.found, managed.policy, records)
            facts += failure_on_object(managed.found)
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
        elif cluster and is_missing(promise, self._load(subject)):
            due = self._restore_time(cluster, promise, now) or min(due or second, second)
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


def _after_write(record: PromiseRecord, outcome: Outcome, managed: ManagedCluster) -> PromiseRecord:
    """Take the gaps of a new backup. Only the operator knows of vanished backups, so that gap stays."""
    record = replace(record, stored_since=record.stored_since or outcome.ended.replace(microsecond=0))
    if not outcome.facts:
        return record
    vanished = [gap for gap in open_gaps(record.gaps, managed.policy) if gap.code == VANISHED]
    gaps = (*vanished, *gaps_of(outcome.facts))
    return replace(record, gaps=gaps, baseline=str(outcome.facts.get("baseline", "")))


def _next(schedules: Collection[Schedule], after: datetime) -> datetime | None:
    return min((one.next(after) for one in schedules), default=None)
