"""The metrics of ``serve`` for Prometheus."""

from __future__ import annotations

import threading
from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import dataclass
from datetime import datetime
from enum import Enum

from prometheus_client import CollectorRegistry
from prometheus_client.core import CounterMetricFamily, GaugeMetricFamily

from hasteward.domain.cluster import ClusterRef
from hasteward.ports.context import Clock
from hasteward.scheduling.promise import Breach
from hasteward.scheduling.tasks import Subject, TaskKind
from hasteward.scheduling.verdict import Reason, breaks_promise, promise_of

PREFIX = "hasteward_"


class MetricType(Enum):
    """The type of a metric."""

    GAUGE = "gauge"
    COUNTER = "counter"
    #: a gauge with the seconds since a stored time
    AGE = "age"


@dataclass(frozen=True, slots=True)
class Family:
    """A metric. `name` does not include the prefix."""

    name: str
    help: str
    labels: tuple[str, ...] = ()
    type: MetricType = MetricType.GAUGE


_CLUSTER = ("engine", "cluster", "namespace")
_COPY = (*_CLUSTER, "repository")
_AGE, _COUNTER = MetricType.AGE, MetricType.COUNTER
#: the verdict; `FAMILIES` are the measurements
ATTENTION = Family(
    "needs_attention",
    "1 for each reason that `hasteward get status` gives; absent while all is well. `about` is health, gap,"
    " space, repository, policy, status or a command, and `code` the code of the cause.",
    (*_COPY, "about", "code"),
)
FAMILIES = (
    Family(
        "promise_broken_seconds",
        "How long a promise of a policy has been due or broken; absent while it is kept. `promise` is backup,"
        " native, copy, verify, native-verify, prune, check, gap, policy or status, and `obstacle` the code"
        " of the cause.",
        (*_CLUSTER, "promise", "repository", "obstacle"),
        _AGE,
    ),
    Family("backup_last_success_timestamp", "When the last successful backup ended.", _COPY),
    Family("backup_last_duration_seconds", "How long the last successful backup took.", _COPY),
    Family("backup_size_bytes", "The size of the data in the last successful backup.", _COPY),
    Family("backup_total", "Backups that have ended.", (*_COPY, "status"), _COUNTER),
    Family("backup_proven_age_seconds", "Time since the newest proven backup.", _CLUSTER, _AGE),
    Family("backup_verified_age_seconds", "Time since the last successful test restore.", _CLUSTER, _AGE),
    Family(
        "backup_native_age_seconds",
        "Time since the newest backup by the database's own operator.",
        _CLUSTER,
        _AGE,
    ),
    Family(
        "backup_overdue_seconds", "How long a backup has been overdue; absent if none is.", _CLUSTER, _AGE
    ),
    Family("verify_total", "Test restores that have ended.", (*_CLUSTER, "status"), _COUNTER),
    Family("native_verify_total", "Native verifies that have ended.", (*_CLUSTER, "status"), _COUNTER),
    Family("native_verified_age_seconds", "Time since the last successful native verify.", _CLUSTER, _AGE),
    Family("triage_last_run_timestamp", "When triage last ran.", _CLUSTER),
    Family("triage_healthy_instances", "The number of healthy members.", _CLUSTER),
    Family("triage_total_instances", "The number of members.", _CLUSTER),
    Family(
        "triage_result",
        "1 for the last result: healthy, unhealthy, split-brain or unknown. The others are absent.",
        (*_CLUSTER, "result"),
    ),
    Family("repair_total", "Repairs that have ended.", (*_CLUSTER, "status"), _COUNTER),
    Family("repair_last_timestamp", "When the last repair ended.", _CLUSTER),
    Family("repository_ready", "1 if the repository can be opened and is not full, else 0.", ("repository",)),
    Family("repository_snapshot_count", "The number of snapshots in the repository.", ("repository",)),
    Family(
        "repository_total_size_bytes", "The size of all snapshots if they were restored.", ("repository",)
    ),
    Family("repository_deduplicated_size_bytes", "The size of the repository.", ("repository",)),
    Family("repository_check_result", "0 while damage is known, 1 if a check found none.", ("repository",)),
    Family("repository_check_timestamp", "When the repository was last checked.", ("repository",)),
    Family("managed_databases", "The number of clusters with a BackupPolicy.", ("engine",)),
    Family(
        "controller_reconcile_total",
        "Triages by the operator that have ended.",
        ("engine", "status"),
        _COUNTER,
    ),
    Family("task_total", "Tasks that have ended.", ("kind", "status"), _COUNTER),
    Family("tasks_running", "The number of running tasks.", ("kind",)),
    Family("queue_length", "The number of tasks that are due and have not started.", ("kind",)),
    Family("queue_age_seconds", "How long the oldest task that waits for others has been due.", type=_AGE),
    Family("step_age_seconds", "Time since the leader last judged the promises.", type=_AGE),
    Family("leader", "1 if this replica is the leader, else 0."),
    Family("watch_silence_seconds", "Time since the last response of the API server; up to 90 s is normal."),
)
STATUSES = ("success", "failure")

#: the labels of a cluster, the name of a repository, or nothing for the operator itself
_Subject = tuple[str, ...]
#: the key is the name of the metric, and its labels without those of the subject
_Values = dict[tuple[str, ...], float]


class Metrics:
    """`registry` provides the metrics to Prometheus. `leading` and `silent_for` are called when they are
    read. A replica that is not the leader only exports these two, because its other values may be outdated.
    """

    def __init__(
        self,
        clock: Clock,
        *,
        leading: Callable[[], bool] | None = None,
        silent_for: Callable[[], float] = lambda: 0.0,
    ) -> None:
        self.registry = CollectorRegistry()
        self._clock = clock
        self._leading = leading
        self._silent_for = silent_for
        self._subjects: dict[_Subject, _Values] = defaultdict(dict)
        #: the verdict on each subject; a key is the name of the metric and all its labels
        self._verdicts: dict[Subject, _Values] = {}
        self._lock = threading.Lock()
        self.registry.register(self)

    def reset(self) -> None:
        """Forget all values, because another replica may have been the leader in the meantime."""
        with self._lock:
            self._subjects.clear()
            self._verdicts.clear()

    def judged(self, subject: Subject, breaches: Iterable[Breach]) -> None:
        """Set the reasons why a cluster or repository needs attention. A plain `Breach` is no verdict."""
        about = ("", "", "") if isinstance(subject, str) else _subject(subject)
        values: _Values = {}
        for breach in breaches:
            promise, repository, code = promise_of(breach), breach.repository, breach.code
            if isinstance(breach, Reason):
                values[ATTENTION.name, *about, repository, breach.about, code] = 1
            if breaks_promise(breach):
                values["promise_broken_seconds", *about, promise, repository, code] = breach.since.timestamp()
        with self._lock:
            self._verdicts.pop(subject, None)
            if values:
                self._verdicts[subject] = values

    # -- clusters ----------------------------------------------------------------------------------------

    def backup_ended(
        self,
        cluster: ClusterRef,
        repository: str,
        *,
        succeeded: bool,
        at: datetime,
        seconds: float = 0.0,
        size: int | None = None,
    ) -> None:
        """A backup by hasteward has ended. A successful one is proven."""
        subject = _subject(cluster)
        with self._lock:
            self._count(subject, "backup_total", repository, _status(succeeded=succeeded))
            if not succeeded:
                return
            values = self._subjects[subject]
            values["backup_last_success_timestamp", repository] = at.timestamp()
            values["backup_last_duration_seconds", repository] = seconds
            if size is not None:
                values["backup_size_bytes", repository] = size
            self._newer(subject, "backup_proven_age_seconds", at)

    def verify_ended(self, cluster: ClusterRef, *, succeeded: bool, at: datetime) -> None:
        """A test restore has ended."""
        with self._lock:
            self._count(_subject(cluster), "verify_total", _status(succeeded=succeeded))
            if succeeded:
                self._newer(_subject(cluster), "backup_verified_age_seconds", at)

    def native_verify_ended(self, cluster: ClusterRef, *, succeeded: bool, at: datetime) -> None:
        """A test recovery from the database's own logs has ended."""
        with self._lock:
            self._count(_subject(cluster), "native_verify_total", _status(succeeded=succeeded))
        self.set_times(cluster, native_verified=at if succeeded else None)

    def repair_ended(self, cluster: ClusterRef, *, succeeded: bool, at: datetime) -> None:
        """A repair has ended."""
        with self._lock:
            self._count(_subject(cluster), "repair_total", _status(succeeded=succeeded))
            self._newer(_subject(cluster), "repair_last_timestamp", at)

    def triaged(self, cluster: ClusterRef, result: str, *, healthy: int, total: int, at: datetime) -> None:
        """A triage has ended. `result` is the value of the annotation ``last-triage-result``."""
        with self._lock:
            values = self._subjects[_subject(cluster)]
            for key in [key for key in values if key[0] == "triage_result"]:
                del values[key]
            values["triage_result", result] = 1
            for status in STATUSES:
                # Prometheus only detects an increase if the counter existed before
                values.setdefault(("repair_total", status), 0)
            values["triage_healthy_instances",] = healthy
            values["triage_total_instances",] = total
            values["triage_last_run_timestamp",] = at.timestamp()

    def set_times(
        self,
        cluster: ClusterRef,
        *,
        proven: datetime | None = None,
        verified: datetime | None = None,
        native: datetime | None = None,
        native_verified: datetime | None = None,
        repaired: datetime | None = None,
    ) -> None:
        """Set the times of the last successes without counting them, for example from annotations after a
        restart. An older time never replaces a newer one.
        """
        with self._lock:
            for name, at in (
                ("backup_proven_age_seconds", proven),
                ("backup_verified_age_seconds", verified),
                ("backup_native_age_seconds", native),
                ("native_verified_age_seconds", native_verified),
                ("repair_last_timestamp", repaired),
            ):
                if at is not None:
                    self._newer(_subject(cluster), name, at)

    def backup_due(self, cluster: ClusterRef, since: datetime | None) -> None:
        """Set since when a backup has been overdue; None if none is."""
        with self._lock:
            self._set(_subject(cluster), "backup_overdue_seconds", since)

    def suspended(self, cluster: ClusterRef) -> None:
        """Remove the values that would raise alerts only because nothing updates them any more."""
        stale = {"triage_result", "backup_verified_age_seconds"}
        with self._lock:
            values = self._subjects[_subject(cluster)]
            for key in [key for key in values if key[0] in stale]:
                del values[key]

    def forget(self, cluster: ClusterRef) -> None:
        """The cluster was deleted, or has no policy any more."""
        with self._lock:
            self._subjects.pop(_subject(cluster), None)

    # -- repositories ------------------------------------------------------------------------------------

    def repository(
        self,
        name: str,
        *,
        ready: bool,
        snapshots: int | None = None,
        size: int | None = None,
        deduplicated: int | None = None,
    ) -> None:
        """Set the state of a repository. None does not change a value."""
        found = {
            "repository_ready": int(ready),
            "repository_snapshot_count": snapshots,
            "repository_total_size_bytes": size,
            "repository_deduplicated_size_bytes": deduplicated,
        }
        with self._lock:
            self._subjects[name,] |= {
                (key,): float(value) for key, value in found.items() if value is not None
            }

    def check_ended(self, repository: str, *, succeeded: bool, at: datetime) -> None:
        """A check of a repository has ended."""
        with self._lock:
            values = self._subjects[repository,]
            values["repository_check_result",] = int(succeeded)
            values["repository_check_timestamp",] = at.timestamp()

    def forget_repository(self, name: str) -> None:
        """The BackupRepository was deleted."""
        with self._lock:
            self._subjects.pop((name,), None)

    # -- the operator itself -----------------------------------------------------------------------------

    def managed(self, engine: str, clusters: int) -> None:
        """Set the number of clusters with a policy."""
        with self._lock:
            self._subjects[()]["managed_databases", engine] = clusters

    def stepped(self) -> None:
        """The leader has begun to work, or has completed a step."""
        with self._lock:
            self._set((), "step_age_seconds", self._clock.now())

    def reconciled(self, engine: str, *, succeeded: bool) -> None:
        """A triage of a cluster has ended, or could not be executed."""
        with self._lock:
            self._count((), "controller_reconcile_total", engine, _status(succeeded=succeeded))

    def task_ended(self, kind: TaskKind, *, succeeded: bool) -> None:
        """A task has ended."""
        with self._lock:
            self._count((), "task_total", kind.value, _status(succeeded=succeeded))

    def queue(
        self, waiting: Mapping[TaskKind, int], running: Mapping[TaskKind, int], *, since: datetime | None
    ) -> None:
        """Set the number of waiting and running tasks. The oldest waiting one has been due `since`."""
        with self._lock:
            for kind in TaskKind:
                self._subjects[()]["queue_length", kind.value] = waiting.get(kind, 0)
                self._subjects[()]["tasks_running", kind.value] = running.get(kind, 0)
            self._set((), "queue_age_seconds", since)

    # -- values ------------------------------------------------------------------------------------------

    def _count(self, subject: _Subject, *key: str) -> None:
        """Increase a counter, whose last label is the status. Both statuses are created at the same time,
        because Prometheus only detects an increase if the counter existed before.
        """
        values = self._subjects[subject]
        for status in STATUSES:
            values.setdefault((*key[:-1], status), 0)
        values[key] += 1

    def _set(self, subject: _Subject, name: str, at: datetime | None) -> None:
        if at is None:
            self._subjects[subject].pop((name,), None)
        else:
            self._subjects[subject][name,] = at.timestamp()

    def _newer(self, subject: _Subject, name: str, at: datetime) -> None:
        values = self._subjects[subject]
        values[name,] = max(values.get((name,), 0.0), at.timestamp())

    def collect(self) -> Iterator[GaugeMetricFamily | CounterMetricFamily]:
        """Called by the registry."""
        now = self._clock.now().timestamp()
        rows: dict[str, list[tuple[tuple[str, ...], float]]] = defaultdict(list)
        leads = None if self._leading is None else self._leading()
        rows["leader"].append(((), int(bool(leads))))
        rows["watch_silence_seconds"].append(((), self._silent_for()))
        with self._lock:
            if leads is not False:
                for subject, values in self._subjects.items():
                    for (name, *more), value in values.items():
                        rows[name].append(((*subject, *more), value))
                for values in self._verdicts.values():
                    for (name, *more), value in values.items():
                        rows[name].append((tuple(more), value))
        for family in (ATTENTION, *FAMILIES):
            create = CounterMetricFamily if family.type is MetricType.COUNTER else GaugeMetricFamily
            metric = create(PREFIX + family.name, family.help, labels=family.labels)
            for labels, value in rows[family.name]:
                shown = max(0.0, now - value) if family.type is MetricType.AGE else value
                metric.add_metric(labels, shown)
            yield metric


def _subject(cluster: ClusterRef) -> _Subject:
    return cluster.engine, cluster.name, cluster.namespace


def _status(*, succeeded: bool) -> str:
    return STATUSES[0] if succeeded else STATUSES[1]
