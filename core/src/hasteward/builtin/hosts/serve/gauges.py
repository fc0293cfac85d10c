"""The operator's metrics, for the jobs of this machine."""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Collection, Sequence
from contextlib import suppress
from datetime import datetime, timedelta
from typing import TYPE_CHECKING

from hasteward.builtin.hosts.jobs.history import JobAttempt, JobHistory, kind_of, next_time
from hasteward.domain.cluster import ClusterRef
from hasteward.domain.errors import ExitCode, HastewardError
from hasteward.ports.request import ClusterRequest
from hasteward.scheduling.metrics import Metrics
from hasteward.scheduling.promise import Breach, Promise, PromiseRecord, TaskKind, judge

if TYPE_CHECKING:
    from hasteward.app.results import Envelope
    from hasteward.builtin.hosts.jobs.results import Job
    from hasteward.builtin.hosts.jobs.tables import Jobs, PlannedJob
    from hasteward.ports.context import Clock
    from hasteward.scheduling.queue import Queue
    from hasteward.scheduling.tasks import Subject


class Gauges:
    """`registry` provides them to Prometheus."""

    def __init__(self, clock: Clock) -> None:
        self._metrics = Metrics(clock)
        self.registry = self._metrics.registry
        self._subjects: set[Subject] = set()

    def queue(self, queue: Queue) -> None:
        """Count the waiting and running jobs."""
        waits, runs = Counter(one.kind for one in queue.waiting), Counter(one.kind for one in queue.running)
        self._metrics.queue(waits, runs, since=queue.oldest)

    def ended(self, job: Job, answer: Envelope) -> None:
        """Count a job that has ended for a cluster."""
        kind, seconds, succeeded = kind_of(job.command), answer.duration_ms / 1000, answer.success
        at = answer.timestamp + timedelta(seconds=seconds)
        self._metrics.task_ended(kind, succeeded=succeeded)
        if not isinstance(job.cluster, ClusterRequest):
            return
        cluster, size = job.cluster.cluster, getattr(answer.data, "size", None)
        if kind is TaskKind.BACKUP and job.repository_name:
            self._metrics.backup_ended(
                cluster, job.repository_name, succeeded=succeeded, at=at, seconds=seconds, size=size
            )
        elif job.command == TaskKind.VERIFY:
            self._metrics.verify_ended(cluster, succeeded=succeeded, at=at)

    def update(self, file: Jobs, planned: Sequence[PlannedJob], busy: Collection[str], now: datetime) -> None:
        """Judge each job by its history, as the operator judges a promise. `busy` are the keys under way."""
        broken: defaultdict[Subject, list[Breach]] = defaultdict(list)
        for one in planned:
            subject: Subject = one.repository
            with suppress(HastewardError):
                subject = (one.job.verb.about_cluster and file.ref(one.clusters[0])) or subject
            kind, last = kind_of(one.job.command), JobHistory(one.key).last() or JobAttempt(now, ExitCode.OK)
            due = next_time(one.job.schedule, last, now)
            due = due and (last.failing_since or due)
            record = PromiseRecord(due, queued=due if one.key in busy else None, error=last.error)
            broken[subject] += filter(None, [judge(Promise(kind, one.repository), record, now)])
            if isinstance(subject, ClusterRef):
                names = {"backup": "proven" if one.repository else "native", "verify": "verified"}
                name = names.get(one.job.command)
                self._metrics.set_times(subject, **({name: last.succeeded} if name else {}))
        for subject in self._subjects | broken.keys():
            self._metrics.judged(subject, broken.get(subject, ()))
            if isinstance(subject, ClusterRef) and subject not in broken:
                self._metrics.forget(subject)
            elif isinstance(subject, ClusterRef):
                late = (one.since for one in broken[subject] if one.promise == TaskKind.BACKUP)
                self._metrics.backup_due(subject, min(late, default=None))
        self._subjects = set(broken)
        self._metrics.stepped()
