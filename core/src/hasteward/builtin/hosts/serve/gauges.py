"""The operator's metrics, for the jobs of this machine."""

from __future__ import annotations

import threading
from collections import Counter, defaultdict
from collections.abc import Collection, Iterator, Sequence
from contextlib import suppress
from datetime import datetime, timedelta
from typing import TYPE_CHECKING

from hasteward.builtin.fleet.contents import Listings
from hasteward.builtin.hosts.jobs.evidence import job_evidence
from hasteward.builtin.hosts.jobs.history import JobAttempt, JobHistory, kind_of, next_time
from hasteward.builtin.hosts.jobs.results import why_skipped
from hasteward.domain.cluster import ClusterRef
from hasteward.domain.errors import ExitCode, HastewardError
from hasteward.ports.request import ClusterRequest
from hasteward.scheduling.evidence import Evidence, Fact, FailedRun, Promised, Scheduled
from hasteward.scheduling.metrics import Metrics
from hasteward.scheduling.promise import Promise, PromiseRecord, TaskKind
from hasteward.scheduling.verdict import breaks_promise, verdict

if TYPE_CHECKING:
    from hasteward.app.results import Envelope
    from hasteward.builtin.hosts.jobs.results import Job
    from hasteward.builtin.hosts.jobs.tables import Jobs, PlannedJob
    from hasteward.cli.inputs import Inputs
    from hasteward.ports.context import Clock
    from hasteward.scheduling.queue import Queue
    from hasteward.scheduling.tasks import Subject

_STALL_SECONDS = 60.0


class Gauges:
    """`registry` provides them to Prometheus."""

    def __init__(self, clock: Clock) -> None:
        self._metrics = Metrics(clock)
        self.registry = self._metrics.registry
        self._subjects: set[Subject] = set()
        #: when the repositories were read and what they showed, and when they are read again; None is at once
        self._stored: tuple[datetime, Sequence[Evidence]] = clock.now(), ()
        self._stale: datetime | None = None
        self._reader = threading.Thread()

    def read_repositories(self, inputs: Inputs, now: datetime) -> None:
        """Look for gaps, damage and space, after a job and each hour. No job waits for that."""

        def read() -> None:
            listings = Listings(inputs.execution, _STALL_SECONDS)
            found = list(job_evidence(inputs, listings))
            found += (Evidence(contents.name, tuple(contents.facts(now))) for contents in listings)
            self._stored = now, found

        if now >= (self._stale or now) and not self._reader.is_alive():
            self._stale = now + timedelta(hours=1)
            self._reader = threading.Thread(target=read, name="repositories", daemon=True)
            self._reader.start()

    def queue(self, queue: Queue) -> None:
        """Count the waiting and running jobs."""
        waits, runs = Counter(one.kind for one in queue.waiting), Counter(one.kind for one in queue.running)
        self._metrics.queue(waits, runs, since=queue.oldest)

    def ended(self, job: Job, answer: Envelope) -> None:
        """Count a job that has ended for a cluster."""
        if why_skipped(answer):
            return
        kind, seconds, succeeded = kind_of(job.command), answer.duration_ms / 1000, answer.success
        kind = TaskKind.NATIVE_VERIFY if job.verifies_natively else kind
        at = answer.timestamp + timedelta(seconds=seconds)
        self._metrics.task_ended(kind, succeeded=succeeded)
        self._stale = None
        if not isinstance(job.cluster, ClusterRequest):
            return
        cluster, size = job.cluster.cluster, getattr(answer.data, "size", None)
        if kind is TaskKind.BACKUP and job.repository_name:
            self._metrics.backup_ended(
                cluster, job.repository_name, succeeded=succeeded, at=at, seconds=seconds, size=size
            )
        elif job.verifies_natively:
            self._metrics.native_verify_ended(cluster, succeeded=succeeded, at=at)
        elif job.command == TaskKind.VERIFY:
            self._metrics.verify_ended(cluster, succeeded=succeeded, at=at)

    def update(self, file: Jobs, planned: Sequence[PlannedJob], busy: Collection[str], now: datetime) -> None:
        """Ask for the verdict. A job's history counts like the operator's record of a promise. `busy` are the
        keys under way.
        """
        facts: defaultdict[Subject, list[Fact]] = defaultdict(list)
        read, stored = self._stored
        #: whose backups the history knows better than that reading
        changing: set[Subject] = set()
        for one in planned:
            subject: Subject = one.repository
            with suppress(HastewardError):
                subject = (one.job.verb.about_cluster and file.ref(one.clusters[0])) or subject
            kind, last = kind_of(one.job.promise), JobHistory(one.key).last() or JobAttempt(now, ExitCode.OK)
            due = next_time(one.job.schedule, last, now)
            due = due and (last.failing_since or due)
            record = PromiseRecord(due, queued=due if one.key in busy else None, error=last.error)
            facts[subject].append(Promised(Promise(kind, one.repository), record, "hasteward get jobs"))
            if last.skipped:
                continue  # only the repository tells whether another machine has done it
            if kind is TaskKind.BACKUP and due and (due <= now or (last.succeeded or now) >= read):
                changing.add(subject)
            if isinstance(subject, ClusterRef):
                names = {"backup": "proven" if one.repository else "native", "verify": "verified"}
                name = "native_verified" if one.job.verifies_natively else names.get(one.job.command)
                self._metrics.set_times(subject, **({name: last.succeeded} if name else {}))
        for known in stored:
            facts[known.subject] += _beyond_history(known.facts, is_current=known.subject not in changing)
        broken = {subject: verdict(own, now) for subject, own in facts.items()}
        for subject in self._subjects | broken.keys():
            self._metrics.judged(subject, broken.get(subject, ()))
            if isinstance(subject, ClusterRef) and subject not in broken:
                self._metrics.forget(subject)
            elif isinstance(subject, ClusterRef):
                unkept = filter(breaks_promise, broken[subject])
                late = (reason.since for reason in unkept if reason.about == TaskKind.BACKUP)
                self._metrics.backup_due(subject, min(late, default=None))
        self._subjects = set(broken)
        self._metrics.stepped()


def _beyond_history(facts: Sequence[Fact], *, is_current: bool) -> Iterator[Fact]:
    """The history tells what has failed or is late, but not that a backup has been removed since."""
    for fact in facts:
        is_of_backup = isinstance(fact, Scheduled) and fact.command == TaskKind.BACKUP
        if (is_of_backup and is_current) or not isinstance(fact, FailedRun | Scheduled):
            yield fact
