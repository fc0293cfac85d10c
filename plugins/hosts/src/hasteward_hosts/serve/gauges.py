"""The operator's metrics, for the jobs of this machine."""

from __future__ import annotations

import threading
from collections import Counter, defaultdict
from collections.abc import Collection, Iterator, Sequence
from contextlib import suppress
from datetime import datetime, timedelta
from itertools import product
from typing import TYPE_CHECKING

from hasteward.app import traits
from hasteward.cli.cluster_tables import named_clusters
from hasteward.domain.cluster import ClusterRef
from hasteward.domain.errors import ExitCode, HastewardError
from hasteward.domain.suggestion import Suggestion
from hasteward.ports.optional import provides
from hasteward.ports.request import ClusterRequest
from hasteward_commands.fleet.saved_logs import stored_logs
from hasteward_commands.status.point_in_time import recovery_of_named
from hasteward_commands.status.stored import machine_of, stored_in
from hasteward_commands.verify.archive_failures import verdict_on_machine
from hasteward_hosts.jobs.reporting.configuration import reload_evidence
from hasteward_hosts.jobs.reporting.evidence import JobRecord, job_evidence
from hasteward_hosts.jobs.reporting.log_jobs import scheduled_logs
from hasteward_hosts.jobs.results import code_of, why_skipped
from hasteward_hosts.jobs.state.history import JobAttempt, JobHistory, kind_of, next_time
from hasteward_monitoring.listings import Listings
from hasteward_monitoring.scheduling.attention import attention_reasons, breaks_promise
from hasteward_monitoring.scheduling.evidence import (
    Evidence,
    Fact,
    FailedRun,
    Promised,
    ReplayTest,
    Scheduled,
)
from hasteward_monitoring.scheduling.metrics import Metrics
from hasteward_monitoring.scheduling.possible_loss import possible_loss
from hasteward_monitoring.scheduling.promise import Promise, PromiseRecord, TaskKind
from hasteward_monitoring.scheduling.saved_logs import is_log_job, logs_until

if TYPE_CHECKING:
    from hasteward.app.output.results import Envelope
    from hasteward.cli.inputs import Inputs
    from hasteward.ports.context import Clock
    from hasteward_hosts.jobs.config.tables import Jobs, PlannedJob
    from hasteward_hosts.jobs.results import Job
    from hasteward_monitoring.scheduling.queue import Queue
    from hasteward_monitoring.scheduling.tasks import Subject

_STALL_SECONDS = 60.0


class Gauges:
    """The metrics of ``serve --local``. `registry` provides them to Prometheus."""

    def __init__(self, clock: Clock) -> None:
        self._metrics = Metrics(clock)
        self.registry = self._metrics.registry
        #: the clusters and repositories that have gauges now
        self._subjects: set[Subject] = set()
        #: when the repositories were last read, and what they showed
        self._last_reading: tuple[datetime, Sequence[Evidence]] = clock.now(), ()
        #: when they are read again; None means at once
        self._next_reading: datetime | None = None
        #: by the key of a log job, the error code of its last run
        self._log_errors: dict[str, str] = {}
        self._reader = threading.Thread()  # a placeholder until the first reading; never started

    def read_repositories(self, inputs: Inputs, now: datetime) -> None:
        """Start a background reading of the repositories if a job has ended or an hour has passed.

        It looks for gaps, damage, lack of space, broken logs and lost point-in-time recovery. No job waits
        for it.
        """

        def read() -> None:
            listings = Listings(inputs.execution, _STALL_SECONDS)
            evidence = list(job_evidence(inputs, listings))
            evidence += (Evidence(contents.name, tuple(contents.facts(now))) for contents in listings)
            evidence += _saved_logs(evidence, listings)
            clusters = _valid_clusters(inputs)
            evidence += recovery_of_named(inputs.execution, clusters, listings)
            for request in (cluster.cluster() for cluster in clusters.values()):
                stored = stored_in(
                    listings, request.cluster, machine_of(inputs.execution.plugins, request), now
                )
                evidence.append(Evidence(request.cluster, tuple(stored)))
            self._last_reading = now, evidence

        if now >= (self._next_reading or now) and not self._reader.is_alive():
            self._next_reading = now + timedelta(hours=1)
            self._reader = threading.Thread(target=read, name="repositories", daemon=True)
            self._reader.start()

    def queue(self, queue: Queue) -> None:
        """Count the waiting and running jobs."""
        waiting = Counter(task.kind for task in queue.waiting)
        running = Counter(task.kind for task in queue.running)
        self._metrics.queue(waiting, running, since=queue.oldest)

    def ended(self, job: Job, answer: Envelope) -> None:
        """Record a finished job in the metrics, and have the repositories read again. A skip does not
        count.
        """
        if why_skipped(answer):
            return
        kind = kind_of(job.task)
        seconds = answer.duration_ms / 1000
        succeeded = answer.success
        kind = TaskKind.NATIVE_VERIFY if job.verifies_natively else kind
        at = answer.timestamp + timedelta(seconds=seconds)
        self._metrics.task_ended(kind, succeeded=succeeded)
        # Logs are saved every few minutes, so only a change of their result is worth a reading.
        if not job.saves_logs or self._log_errors.get(job.key) != code_of(answer):
            self._next_reading = None
        if job.saves_logs:
            self._log_errors[job.key] = code_of(answer)
        if not isinstance(job.cluster, ClusterRequest):
            return
        cluster = job.cluster.cluster
        size = answer.data.size if provides(answer.data, traits.WithSnapshot) else None
        if kind is TaskKind.BACKUP and job.repository_name:
            self._metrics.backup_ended(
                cluster, job.repository_name, succeeded=succeeded, at=at, seconds=seconds, size=size
            )
        elif job.verifies_natively:
            self._metrics.native_verify_ended(cluster, succeeded=succeeded, at=at)
        elif job.command == TaskKind.VERIFY:
            self._metrics.verify_ended(cluster, succeeded=succeeded, at=at)

    def update(self, file: Jobs, planned: Sequence[PlannedJob], busy: Collection[str], now: datetime) -> None:
        """Set the gauges that say which clusters and repositories need attention.

        There are two sources: the jobs' history, which is always current, and the last reading of the
        repositories, which may be an hour old. The history is converted to the operator's `PromiseRecord`, so
        that the same rules decide what is late. `busy` has the keys of the queued and running jobs.
        """
        facts: defaultdict[Subject, list[Fact]] = defaultdict(list)
        read_at, stored = self._last_reading
        # the clusters for which that reading may be outdated: a backup is due, or was made since
        changing: set[Subject] = set()
        for entry in planned:
            subject = _subject_of(entry, file)
            if entry.job.saves_logs:
                facts[subject] += _log_facts(entry, now)
                continue
            kind = kind_of(entry.job.promise)
            last = JobHistory(entry.key).last() or JobAttempt(now, ExitCode.OK)
            due = next_time(entry.job.schedule, last, now)
            if due and last.failing_since:
                due = last.failing_since  # a failing job is overdue since its first failure
            record = PromiseRecord(due, queued=due if entry.key in busy else None, error=last.error)
            facts[subject].append(Promised(Promise(kind, entry.repository), record, Suggestion("get jobs")))
            if last.skipped:
                continue  # only the repository tells whether another machine has done it
            if kind is TaskKind.BACKUP and due and (due <= now or (last.succeeded or now) >= read_at):
                changing.add(subject)
            if isinstance(subject, ClusterRef):
                self._set_last_success(subject, entry, last.succeeded)
        for known in stored:
            is_current = known.subject not in changing
            facts[known.subject] += _repository_facts_to_publish(known.facts, is_reading_current=is_current)
        if file.reload_error:
            facts[""] += reload_evidence(file.reload_error).facts
        self._publish(facts, now)

    def _set_last_success(self, cluster: ClusterRef, entry: PlannedJob, time: datetime | None) -> None:
        """Set the gauge with the cluster's last backup or restore test, whichever the job makes."""
        times = {}
        if entry.job.verifies_natively:
            times["native_verified"] = time
        elif entry.job.command == "verify":
            times["verified"] = time
        elif entry.job.command == "backup":
            # A backup without a repository is a native one, which the database's operator stores.
            times["proven" if entry.repository else "native"] = time
        self._metrics.set_times(cluster, **times)

    def _publish(self, facts: dict[Subject, list[Fact]], now: datetime) -> None:
        """Assess each subject's facts and set its gauges. Clusters that have left the file are forgotten."""
        reasons = {subject: attention_reasons(own_facts, now) for subject, own_facts in facts.items()}
        for subject in self._subjects | reasons.keys():
            self._metrics.judged(subject, reasons.get(subject, ()))
            if not isinstance(subject, ClusterRef):
                continue
            if subject in reasons:
                unkept = filter(breaks_promise, reasons[subject])
                late_since = (reason.since for reason in unkept if reason.about == TaskKind.BACKUP)
                self._metrics.backup_due(subject, min(late_since, default=None))
                self._metrics.set_times(subject, logs_until=logs_until(facts[subject]))
                self._metrics.would_lose(subject, possible_loss(_without_job_records(facts[subject])))
            else:
                self._metrics.forget(subject)
        self._subjects = set(reasons)
        self._metrics.stepped()


def _without_job_records(facts: Sequence[Fact]) -> list[Fact]:
    """Leave out the records of jobs. They look like the operator's, but a repository here may be local."""
    return [fact for fact in facts if not isinstance(fact, Promised)]


def _valid_clusters(inputs: Inputs) -> dict[str, Inputs]:
    """Return the inputs of the configured clusters by name. An invalid cluster's jobs fail by themselves."""
    with suppress(HastewardError):
        clusters = named_clusters(inputs).items()
        return {name: cluster for name, cluster in clusters if not isinstance(cluster, HastewardError)}
    return {}


def _saved_logs(of_jobs: Sequence[Evidence], listings: Listings) -> list[Evidence]:
    """Return what the repositories show about the logs of the clusters that have a log job."""
    evidence = []
    logged = {item.subject for item in of_jobs if any(map(is_log_job, item.facts))}
    for cluster, contents in product(logged, listings):
        if isinstance(cluster, ClusterRef):
            facts = stored_logs(contents, str(cluster), contents.naming(cluster))
            # The time of a failed replay tells whether a backup has cured it since.
            stored = verdict_on_machine(cluster, cluster.flags)
            tests = [fact for fact in stored if isinstance(fact, ReplayTest)]
            evidence.append(Evidence(cluster, (*facts, *tests)))
    return evidence


def _log_facts(entry: PlannedJob, now: datetime) -> Iterator[Fact]:
    """Yield what the history of a log job says. Until it has succeeded, the repository tells if it is due."""
    last = JobHistory(entry.key).last()
    yield from JobRecord(entry, last, entry.repository, now).failure()
    yield from scheduled_logs(entry, last, entry.repository, backed_up=None, now=now)


def _subject_of(entry: PlannedJob, file: Jobs) -> Subject:
    """Return the job's cluster, or its repository if it is not about one known cluster."""
    if entry.job.verb.about_cluster:
        with suppress(HastewardError):
            return file.ref(entry.clusters[0]) or entry.repository
    return entry.repository


def _repository_facts_to_publish(facts: Sequence[Fact], *, is_reading_current: bool) -> Iterator[Fact]:
    """Yield the facts from the hourly reading of the repositories that the gauges use, such as gaps.

    Failures and due times are left out, because the gauges get fresher ones from the jobs' history.
    `is_reading_current` means that no backup is due, and none was made since the reading.
    """
    for fact in facts:
        if isinstance(fact, Scheduled):
            # One exception: if somebody has deleted the last backup, the history still shows a success.
            # Only the due time from the repository then reveals that the backup is late.
            if fact.command == TaskKind.BACKUP and is_reading_current:
                yield fact
            # Nor does the history show whether logs that were never saved have a backup to start from.
            if fact.command == TaskKind.LOGS and fact.last is None and is_reading_current:
                yield fact
        elif not isinstance(fact, FailedRun):
            yield fact
