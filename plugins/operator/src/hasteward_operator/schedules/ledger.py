"""Keep a record of each promise, assess the records as time passes, and queue the tasks that are overdue.

A promise is a task that a policy schedules, such as a cluster's backup to one repository. Its subject is a
cluster, or the name of a repository. Records are read from the subjects' objects, and then from the history
of tasks, which does not depend on the privilege to write those objects.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping
from dataclasses import replace
from datetime import datetime, timedelta

from hasteward.domain.cluster import ClusterRef
from hasteward.domain.lost_connection import CONNECTION_LOST, with_loss
from hasteward.domain.snapshots.gaps import NOT_RETRIED
from hasteward_commands.gap_output import gaps_of
from hasteward_commands.verify.archive_failures import verdict_on_object
from hasteward_monitoring.scheduling.attention import attention_reasons
from hasteward_monitoring.scheduling.census import VANISHED, Census, reconcile
from hasteward_monitoring.scheduling.evidence import Fact
from hasteward_monitoring.scheduling.promise import MAINTENANCE_KINDS, WRITING_KINDS, Promise, PromiseRecord
from hasteward_monitoring.scheduling.queue import Queue
from hasteward_monitoring.scheduling.schedule import Schedule
from hasteward_monitoring.scheduling.tasks import Outcome, Series, Subject, Task, TaskKind
from hasteward_monitoring.scheduling.timers import Timers
from hasteward_operator.clusters import ManagedCluster
from hasteward_operator.outcomes import failure_of, hint_of
from hasteward_operator.policies.facts import (
    cluster_facts,
    open_gaps,
    policy_facts,
    repository_facts,
    unlisted_engine_fact,
    unwritten_status_fact,
)
from hasteward_operator.policies.records import (
    awaits_first_backup,
    cluster_records,
    idle_records,
    is_missing,
    records_of,
    rows_of,
)
from hasteward_operator.policies.scheduled_tasks import promises
from hasteward_operator.publishing.announcer import Announcer
from hasteward_operator.roster import Roster
from hasteward_operator.schedules.censuses import REPOSITORY_GONE_CODES, Censuses, census_of
from hasteward_operator.schedules.repository_status import Repositories
from hasteward_operator.schedules.timetable import Timetable

#: a run is recorded as under way only when it is this late, which saves two writes for each short one
_LATE = timedelta(minutes=5)
#: how often a subject is judged while something is late
_AGAIN = timedelta(minutes=1)
#: the time that a person has to restore a cluster that was created again
_RESTORE_GRACE = timedelta(hours=1)

_SchedulesByPromise = Mapping[Promise, Collection[Schedule]]


class Ledger:
    """The promise records of all clusters and repositories.

    `review` is cheap: it only considers subjects that were marked, or whose timer has expired.
    """

    def __init__(
        self,
        timetable: Timetable,
        queue: Queue,
        repositories: Repositories,
        announcer: Announcer,
        roster: Roster,
    ) -> None:
        self._roster = roster
        self._timetable = timetable
        self._queue = queue
        self._repositories = repositories
        self._announcer = announcer
        #: all managed clusters, and others that had tasks but were never seen; the controller updates both
        self.managed: Mapping[ClusterRef, ManagedCluster] = {}
        self.unseen: set[ClusterRef] = set()
        self._records: dict[Subject, dict[Promise, PromiseRecord]] = {}
        #: the repositories for which this leader has scheduled a prune or a check
        self._maintained: set[Subject] = set()
        self._marked: set[Subject] = set()
        self._timers: Timers[Subject] = Timers()
        self._begun: dict[Series, datetime] = {}
        #: the outcomes of clusters that could not be listed yet
        self._unapplied: dict[Subject, list[tuple[Task, Outcome]]] = {}
        #: verifies and logs that wait for the first backup
        self._held: dict[Subject, dict[Promise, Task]] = {}
        self._censuses = Censuses()
        #: when the last task of each series was due that has ended
        self._last_due: dict[Subject, dict[Promise, datetime]] = {}

    def mark(self, *subjects: Subject) -> None:
        """Assess these clusters or repositories in the next review, because they have changed."""
        self._marked.update(subjects)

    def put(self, task: Task) -> None:
        """Queue a task that is due. Restore tests and logs are held back until there is a first backup."""
        if self._awaits_backup(task.subject, task.promise):
            self._held.setdefault(task.subject, {})[task.promise] = task
        else:
            self._queue.put(task)
            self.mark(task.subject)

    def started(self, task: Task, now: datetime) -> None:
        """Remember when a task was started."""
        self._begun[task.series] = now

    def missed(self, task: Task, outcome: Outcome) -> bool:
        """Whether a task has succeeded, although this leader's record still shows it as due.

        This happens if another leader started and published the task. Its outcome must then be recorded here.
        """
        record = self._records.get(task.subject, {}).get(task.promise)
        if not outcome.is_done or record is None or record.due is None or record.error:
            return False
        ended = outcome.ended.replace(microsecond=0)
        return record.due <= ended and (record.succeeded is None or record.succeeded < ended)

    def ended(self, task: Task, outcome: Outcome, now: datetime) -> bool:
        """Record the outcome of a task.

        Return whether a record has got a new outcome. It has not for repairs and STATS, which have no
        records, for an unmanaged cluster, or if the record already has this or a later success.
        """
        begun = self._begun.pop(task.series, outcome.begun)
        if task.kind is TaskKind.STATS and not outcome.published:
            self._apply_census(task.repository, census_of(task, outcome))
        self._censuses.ended(task, outcome)
        if task.cluster in self.unseen:
            # The cluster cannot be listed now. `review` applies the outcome when it is back.
            self._unapplied.setdefault(task.subject, []).append((task, outcome))
        if task.kind in {TaskKind.REPAIR, TaskKind.STATS}:
            return False
        if task.cluster and task.cluster not in self.managed:
            return False
        self._last_due.setdefault(task.subject, {})[task.promise] = task.due
        if outcome.facts.get("logsBackup") and not outcome.published:
            self._forget_baseline(task)
        if outcome.facts.get("logsBackupLostAt") and not outcome.published:
            self._record_lost_backup(task, outcome)
        return self._update_record(task, outcome, begun=begun, now=now)

    def _forget_baseline(self, logs: Task) -> None:
        """Make the next backup list the repository, to find the backup that `logs` made after a break."""
        records = self._records_of(logs.subject)
        backup = Promise(TaskKind.BACKUP, logs.repository)
        if backup in records:
            records[backup] = replace(records[backup], baseline="")

    def _record_lost_backup(self, logs: Task, outcome: Outcome) -> None:
        """Count the backup that `logs` has lost in a table as a failure of the scheduled backup.

        That is then retried, and knows the table. Otherwise `logs` could crash the server every hour.
        """
        records = self._records_of(logs.subject)
        backup = Promise(TaskKind.BACKUP, logs.repository)
        if record := records.get(backup):
            lost_at = with_loss(record.lost_at, str(outcome.facts["logsBackupLostAt"]))
            text = "the backup for a new chain of logs has lost its connection"
            ended = outcome.ended.replace(microsecond=0)
            records[backup] = replace(record, lost_at=lost_at).after_failure(ended, CONNECTION_LOST, text)

    def _update_record(self, task: Task, outcome: Outcome, *, begun: datetime, now: datetime) -> bool:
        """Add a success or failure to the record of a task's promise; return False if it is not new.

        A success also releases the tasks that were waiting for the first backup.
        """
        records = self._records_of(task.subject)
        record = records.get(task.promise, PromiseRecord())
        ended = outcome.ended.replace(microsecond=0)
        schedules = self._schedules_by_promise(task.subject).get(task.promise, ())
        next_due = _next_scheduled(schedules, task.due)
        self.mark(task.subject)
        if outcome.published and record.succeeded and ended <= record.succeeded <= now:
            # The outcome comes from the history, and the record has this or a later success.
            is_settled = not record.error and task.series not in self._queue
            if outcome.is_done and ended == record.succeeded and is_settled:
                # The promise counted as due while we waited to start a task that another leader had run.
                if next_due and record.due:
                    next_due = max(next_due, record.due)
                records[task.promise] = replace(record, due=next_due)
            return False
        if not outcome.is_done:
            code, message = failure_of(task, outcome)
            if table_id := outcome.facts.get("lostAt"):
                record = replace(record, lost_at=with_loss(record.lost_at, str(table_id)))
            records[task.promise] = record.after_failure(ended, code, message, hint_of(outcome))
            return True
        if task.cluster and task.kind in WRITING_KINDS:
            record = _after_write(record, outcome, self.managed[task.cluster])
        seconds = (outcome.ended - min(begun, outcome.begun)).total_seconds()
        records[task.promise] = record.after_success(ended, seconds, next_due)
        for held in self._held.pop(task.subject, {}).values():
            if self._timetable.contains(held):
                self.put(held)
        return True

    def _apply_census(self, repository: str, census: Census | None) -> None:
        """Correct the records of backups and copies by what a repository really holds.

        `census` says which clusters have backups there; it is None if the STATS task has reported none.
        Backups that have vanished are removed from the annotations. Clusters that lack a backup are marked
        for review in either case.
        """
        previous = self._censuses.previous.get(repository)
        running = {(task.cluster, task.promise) for task in self._queue.running}
        for cluster, managed in self.managed.items():
            records = self._records_of(cluster)
            for promise, before in records.items():
                if promise.kind not in WRITING_KINDS or (promise.target or promise.repository) != repository:
                    continue
                if census:
                    records[promise] = reconcile(
                        before,
                        census,
                        cluster=str(cluster),
                        promise=promise,
                        previous=previous,
                        retention=managed.policy.retention,
                        is_writing=(cluster, promise) in running
                        or before.error not in {"", *REPOSITORY_GONE_CODES},
                    )
                if records[promise] != before or is_missing(promise, records):
                    self.mark(cluster)
                if census and len(records[promise].gaps) > len(before.gaps):
                    # The new gap says that backups have vanished.
                    span = census.span_of(str(cluster))
                    self._announcer.tasks.vanished(
                        managed, repository, before=span.oldest if span else census.time
                    )

    def queue_missing(self, now: datetime) -> None:
        """Queue the backups and copies that clusters lack, without waiting for their schedules.

        Only the clusters that are marked for the next review are considered.
        """
        # the records of a cluster with unapplied outcomes are outdated until the review
        clusters = self.managed.keys() & (self._marked - self._unapplied.keys())
        for cluster in sorted(clusters, key=str):
            for promise, schedules in self._schedules_by_promise(cluster).items():
                if is_missing(promise, self._records_of(cluster)):
                    self._queue_catch_up(cluster, promise, schedules, now)

    def _queue_catch_up(
        self, cluster: ClusterRef, promise: Promise, schedules: Collection[Schedule], now: datetime
    ) -> None:
        """Queue an extra task for a backup or copy that a cluster lacks.

        Nothing is queued if a task is pending, a repository is not ready, the cluster may be about to be
        restored, or the repository turns out to hold a recent backup.
        """
        record = self._records[cluster].get(promise, PromiseRecord())
        task = Task(promise.kind, min(record.due or now, now), cluster, promise.repository, promise.target)
        # after a failure, the queue decides when to try again
        if record.error or task.series in self._queue or self._restore_grace_end(cluster, promise, now):
            return
        if not all(self._repositories.is_ready(name) for name in (task.repository, task.target) if name):
            return
        newest = self._censuses.newest_backup(cluster, promise.repository)
        if newest and not record.missing and newest >= (self._creation_time(cluster) or newest):
            # A backup that the operator has no record of counts, if it is recent enough for the schedule.
            due = _next_scheduled(schedules, min(newest, now))
            if due and due > now:
                self._records[cluster][promise] = replace(record, stored_since=newest, due=due)
                return
        if last := self._last_due.get(cluster, {}).get(promise):
            # A task is named after the minute in which it is due, and the name must be new.
            task = replace(task, due=max(task.due, last + _AGAIN))
        self._queue.put(task)

    def _restore_grace_end(self, cluster: ClusterRef, promise: Promise, now: datetime) -> datetime | None:
        """Return until when a recreated cluster gets no extra backup; None if it need not wait.

        The cluster is probably about to be restored from its predecessor's backup, and a backup of its own
        would become ``latest``.
        """
        created = self._creation_time(cluster)
        if promise.kind is TaskKind.BACKUP and created and self._is_recreated(cluster, promise.repository):
            return created + _RESTORE_GRACE if now < created + _RESTORE_GRACE else None
        return None

    def _is_recreated(self, cluster: ClusterRef, repository: str) -> bool:
        """Whether the repository has backups of the cluster's name, but only from before its creation."""
        created = self._creation_time(cluster)
        newest_backup = self._censuses.newest_backup(cluster, repository)
        return bool(created and newest_backup and newest_backup < created)

    def _creation_time(self, cluster: ClusterRef) -> datetime | None:
        declared = self.managed[cluster].found.declared_by
        return declared.created if declared else None

    def review_engines(self, failures: Mapping[str, str], now: datetime) -> None:
        """Publish why engines cannot list their clusters, as problems of the operator (the subject "").

        `failures` has the reason by the engine's name.
        """
        facts = (unlisted_engine_fact(engine, why) for engine, why in failures.items())
        self._announcer.judged("", None, attention_reasons(facts, now), now)

    def review(self, now: datetime) -> None:
        """Update, assess and publish the records of the subjects that are marked or whose timer has expired.

        The records of clusters that are no longer managed are dropped.
        """
        subjects = self._marked | set(self._timers.expired(now))
        self._marked = set()
        for subject in sorted(subjects, key=str):
            if isinstance(subject, str) or subject in self.managed:
                for task, outcome in self._unapplied.pop(subject, ()):
                    self.ended(task, replace(outcome, published=True), now)
                self._review_subject(subject, now)
                continue
            for known in (self._records, self._held, self._last_due):
                known.pop(subject, None)
            self._review_missing(subject, now)

    def _review_missing(self, cluster: ClusterRef, now: datetime) -> None:
        """Publish that a cluster is missing, on the object of its policy; or that it needs no attention."""
        missing = self._roster.missing.get(cluster)
        about = self._announcer.policy_object(missing.policy) if missing else None
        self._announcer.judged(cluster, about, attention_reasons([missing.fact] if missing else [], now), now)
        if missing:
            self._timers.set(cluster, now + _AGAIN)

    def _review_subject(self, subject: Subject, now: datetime) -> None:
        """Update and publish the records and problems of a cluster, or of a repository given by name.

        The next review is scheduled for when a task would be late, or soon while there are problems.
        """
        managed = None if isinstance(subject, str) else self.managed[subject]
        before = self._records_of(subject)
        promised = self._schedules_by_promise(subject)
        active = {
            promise: self._refresh_record(
                subject, promise, before.get(promise, PromiseRecord()), schedules, now
            )
            for promise, schedules in promised.items()
        }
        policy = managed.policy if managed else None
        records = idle_records(before, policy) | active
        self._records[subject] = records

        facts = list(self._write_failure_facts(subject, now))
        if managed:
            facts += self._cluster_facts(managed, records, now)
            reasons = attention_reasons(facts, now)
            about = managed.found.declared_by
            self._announcer.recorded(managed, records, reasons)
        else:
            name = str(subject)
            # An operator that never maintained the repository must not overwrite the records of an
            # operator for another namespace.
            if promised or subject in self._maintained:
                self._maintained.add(subject)
                self._repositories.update(name, {"promises": rows_of(records)})
            if self._announcer.policies_of(name):
                facts += repository_facts(name, self._repositories.status(name), records)
            reasons = attention_reasons(facts, now)
            about = self._repositories.object(name)
        self._announcer.judged(subject, about, reasons, now)

        review_times = [record.due + _LATE for record in records.values() if record.due]
        if reasons or self._announcer.writer.unwritten(subject):
            review_times.append(now)
        if review_times:
            self._timers.set(subject, max(min(review_times), now + _AGAIN))

    def _cluster_facts(
        self, managed: ManagedCluster, records: Mapping[Promise, PromiseRecord], now: datetime
    ) -> Iterator[Fact]:
        """Yield the facts about a cluster's health, dead runs, policy, promises and failed restore test."""
        yield from self._announcer.health.facts(managed)
        if missing := self._roster.missing.get(managed.found.cluster):
            yield missing.fact
        yield from policy_facts(managed.policy, self._repositories.names, now)
        yield from cluster_facts(managed.found, managed.policy, records)
        yield from verdict_on_object(managed.found)

    def _refresh_record(
        self,
        subject: Subject,
        promise: Promise,
        record: PromiseRecord,
        schedules: Collection[Schedule],
        now: datetime,
    ) -> PromiseRecord:
        """Return a record with its times updated from the schedules and the queue.

        A promise that is due stays due until a run succeeds. Once it is `_LATE`, a task is queued for it if
        there is none, and the record shows since when that task has been waiting or running.
        """
        cluster = None if isinstance(subject, str) else subject
        series = (promise.kind, cluster, promise.repository, promise.target)
        this_second = now.replace(microsecond=0)
        if self._awaits_backup(subject, promise):
            return replace(record, due=None)
        due = record.due if record.due and record.due <= now else _next_scheduled(schedules, now)
        retry = self._queue.delayed_until(series) if record.error else None
        record = replace(record, retry=retry)
        if series in self._queue or record.error:
            due = min(due or this_second, this_second)
        elif cluster and is_missing(promise, self._records_of(subject)):
            due = self._restore_grace_end(cluster, promise, now) or min(due or this_second, this_second)
        if due is None or now < due + _LATE:
            return replace(record, due=due, queued=None, begun=None)
        waits_for_schedule = record.error in NOT_RETRIED or (record.error and promise.kind is TaskKind.LOGS)
        if series not in self._queue and not waits_for_schedule:
            # The queue delays the task after a failure. A later minute gives the task a new name.
            self._queue.put(Task(promise.kind, now + _AGAIN, cluster, promise.repository, promise.target))
        if record.error:
            return replace(record, due=due)
        if self._queue.runs(series):
            begun = record.begun or self._begun.get(series, now).replace(microsecond=0)
            return replace(record, due=due, queued=None, begun=begun)
        return replace(record, due=due, queued=record.queued or this_second, begun=None)

    def _write_failure_facts(self, subject: Subject, now: datetime) -> Iterator[Fact]:
        """Yield a fact if writing the subject's status has been failing for at least `_LATE`."""
        failure = self._announcer.writer.unwritten(subject)
        if failure and now >= failure.since + _LATE:
            text = f"the operator cannot write its status, which is therefore outdated: {failure.message}"
            repository = subject if isinstance(subject, str) else ""
            yield unwritten_status_fact(text, repository, failure.since)

    def _schedules_by_promise(self, subject: Subject) -> _SchedulesByPromise:
        """Return a subject's promises with their schedules.

        Prunes and checks belong to the repository, and all other promises to the cluster.
        """
        promised: dict[Promise, Collection[Schedule]] = {}
        if isinstance(subject, str):
            for kind in MAINTENANCE_KINDS:
                if schedules := self._timetable.upkeep(kind, subject):
                    promised[Promise(kind, subject)] = schedules
            return promised
        for promise, schedule in promises(self.managed[subject].policy):
            if promise.kind not in MAINTENANCE_KINDS:
                promised[promise] = [schedule] if schedule else []
        return promised

    def _awaits_backup(self, subject: Subject, promise: Promise) -> bool:
        """Whether the task must wait for the cluster's first backup.

        The logs of a recreated cluster do not: their run reports where its predecessor's logs end, and makes
        the backup as soon as these are restored.
        """
        if not isinstance(subject, ClusterRef) or subject not in self.managed:
            return False
        if promise.kind is TaskKind.LOGS and self._is_recreated(subject, promise.repository):
            return False
        managed = self.managed[subject]
        return awaits_first_backup(promise, managed.found, managed.policy, self._records_of(subject))

    def _records_of(self, subject: Subject) -> dict[Promise, PromiseRecord]:
        """Return a subject's mutable records. They are read from its Kubernetes object on first use."""
        if subject not in self._records:
            if isinstance(subject, str):
                self._records[subject] = records_of(self._repositories.status(subject).get("promises"))
            else:
                self._records[subject] = cluster_records(self.managed[subject].found)
        return self._records[subject]


def _after_write(record: PromiseRecord, outcome: Outcome, managed: ManagedCluster) -> PromiseRecord:
    """Return the record with the gaps and the baseline of a new backup or copy.

    The gaps that the run has reported replace the earlier gaps. Only an open gap about vanished backups is
    kept, because the run does not know of it. The baseline is what the next backup is compared with.
    """
    record = replace(record, stored_since=record.stored_since or outcome.ended.replace(microsecond=0))
    if not outcome.facts:
        return record
    vanished = [gap for gap in open_gaps(record.gaps, managed.policy) if gap.code == VANISHED]
    gaps = (*vanished, *gaps_of(outcome.facts))
    return replace(record, gaps=gaps, baseline=str(outcome.facts.get("baseline", "")))


def _next_scheduled(schedules: Collection[Schedule], after: datetime) -> datetime | None:
    return min((schedule.next(after) for schedule in schedules), default=None)
