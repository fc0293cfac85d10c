"""The metrics of ``serve`` for Prometheus."""

from __future__ import annotations

import threading
from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Mapping
from datetime import datetime

from prometheus_client import CollectorRegistry
from prometheus_client.core import CounterMetricFamily, GaugeMetricFamily

from hasteward.domain.cluster import ClusterRef
from hasteward.ports.context import Clock
from hasteward_monitoring.scheduling.attention import Reason, breaks_promise, promise_of
from hasteward_monitoring.scheduling.metric_families import (
    ATTENTION,
    FAMILIES,
    PREFIX,
    RECOVERY_POINT,
    MetricType,
)
from hasteward_monitoring.scheduling.possible_loss import PossibleLoss, recovery_point
from hasteward_monitoring.scheduling.promise import Breach
from hasteward_monitoring.scheduling.tasks import Subject, TaskKind

_SUCCESS = "success"
_FAILURE = "failure"
#: the values of the label ``status``, which every counter has
STATUSES = (_SUCCESS, _FAILURE)

#: the labels of a cluster, the name of a repository, or nothing for the operator itself
_Subject = tuple[str, ...]
#: the key is the name of the metric, and its labels without those of the subject
_Values = dict[tuple[str, ...], float]


class Metrics:
    """The current values of all metrics, which `registry` provides to Prometheus.

    `leading` and `silent_for` are called at each scrape. A replica that is not the leader exports only these
    two values, because its other values may be outdated.
    """

    def __init__(
        self,
        clock: Clock,
        *,
        leading: Callable[[], bool] | None = None,
        silent_for: Callable[[], float] = lambda: 0.0,
    ) -> None:
        """Start without values, and register as the collector of a new `registry`.

        `leading` returns whether this replica is the leader; without it, all values are always exported.
        `silent_for` returns the seconds since the API server's last response.
        """
        self.registry = CollectorRegistry()
        self._clock = clock
        self._leading = leading
        self._silent_for = silent_for
        self._subjects: dict[_Subject, _Values] = defaultdict(dict)
        #: the reasons for attention by subject; a key is the name of the metric and all its labels
        self._attention: dict[Subject, _Values] = {}
        self._lock = threading.Lock()
        self.registry.register(self)

    def reset(self) -> None:
        """Forget all values, because another replica may have been the leader in the meantime."""
        with self._lock:
            self._subjects.clear()
            self._attention.clear()

    def judged(self, subject: Subject, breaches: Iterable[Breach]) -> None:
        """Replace the samples that say why a cluster or repository needs attention.

        A plain `Breach` counts only as a broken promise. A `Reason` also appears in ``needs_attention``.
        """
        cluster_labels = ("", "", "") if isinstance(subject, str) else _cluster_labels(subject)
        values: _Values = {}
        for breach in breaches:
            if isinstance(breach, Reason):
                labels = (*cluster_labels, breach.repository, breach.about, breach.code)
                values[ATTENTION.name, *labels] = 1
            if breaks_promise(breach):
                labels = (*cluster_labels, promise_of(breach), breach.repository, breach.code)
                values["promise_broken_seconds", *labels] = breach.since.timestamp()
        with self._lock:
            self._attention.pop(subject, None)
            if values:
                self._attention[subject] = values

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
        """Count a backup by hasteward. If it succeeded, record its end (`at`), duration and size."""
        subject = _cluster_labels(cluster)
        with self._lock:
            self._count(subject, "backup_total", repository, _status_label(succeeded=succeeded))
            if not succeeded:
                return
            values = self._subjects[subject]
            values["backup_last_success_timestamp", repository] = at.timestamp()
            values["backup_last_duration_seconds", repository] = seconds
            if size is not None:
                values["backup_size_bytes", repository] = size
            self._advance_time(subject, "backup_proven_age_seconds", at)

    def verify_ended(self, cluster: ClusterRef, *, succeeded: bool, at: datetime) -> None:
        """Count a restore test, and record its time if it succeeded."""
        with self._lock:
            self._count(_cluster_labels(cluster), "verify_total", _status_label(succeeded=succeeded))
            if succeeded:
                self._advance_time(_cluster_labels(cluster), "backup_verified_age_seconds", at)

    def native_verify_ended(self, cluster: ClusterRef, *, succeeded: bool, at: datetime) -> None:
        """Count a test recovery from the database's own archive, and record its time if it succeeded."""
        with self._lock:
            self._count(_cluster_labels(cluster), "native_verify_total", _status_label(succeeded=succeeded))
        self.set_times(cluster, native_verified=at if succeeded else None)

    def repair_ended(self, cluster: ClusterRef, *, succeeded: bool, at: datetime) -> None:
        """Count a repair, and record when it ended."""
        with self._lock:
            self._count(_cluster_labels(cluster), "repair_total", _status_label(succeeded=succeeded))
            self._advance_time(_cluster_labels(cluster), "repair_last_timestamp", at)

    def triaged(self, cluster: ClusterRef, result: str, *, healthy: int, total: int, at: datetime) -> None:
        """Record the outcome of a triage. `result` is the value of the annotation ``last-triage-result``."""
        with self._lock:
            values = self._subjects[_cluster_labels(cluster)]
            _remove_metrics(values, {"triage_result"})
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
        logs_until: datetime | None = None,
    ) -> None:
        """Set when the cluster last had each kind of backup, restore test and repair, without counting a run.

        This restores the times from annotations after a restart. `proven` is a backup by hasteward, and
        `native` one by the database's own operator. The saved logs reach up to `logs_until`. None changes
        nothing, and neither does an older time.
        """
        with self._lock:
            for name, at in (
                ("backup_proven_age_seconds", proven),
                ("backup_verified_age_seconds", verified),
                ("backup_native_age_seconds", native),
                ("native_verified_age_seconds", native_verified),
                ("repair_last_timestamp", repaired),
                ("logs_saved_until_timestamp", logs_until),
            ):
                if at is not None:
                    self._advance_time(_cluster_labels(cluster), name, at)

    def would_lose(self, cluster: ClusterRef, loss: PossibleLoss) -> None:
        """Set the time after which writes would be lost with the cluster's machine. It can move back."""
        with self._lock:
            values = self._subjects[_cluster_labels(cluster)]
            values.pop((RECOVERY_POINT.name,), None)
            if (point := recovery_point(loss.extent, loss.since)) is not None:
                values[RECOVERY_POINT.name,] = point

    def backup_due(self, cluster: ClusterRef, since: datetime | None) -> None:
        """Set since when a backup has been overdue; None if none is."""
        with self._lock:
            self._set_time(_cluster_labels(cluster), "backup_overdue_seconds", since)

    def suspended(self, cluster: ClusterRef) -> None:
        """Remove the values of a suspended cluster that would raise alerts because nothing updates them."""
        stale = {"triage_result", "backup_verified_age_seconds"}
        with self._lock:
            _remove_metrics(self._subjects[_cluster_labels(cluster)], stale)

    def forget(self, cluster: ClusterRef) -> None:
        """Remove the measurements of a cluster that was deleted or no longer has a policy."""
        with self._lock:
            self._subjects.pop(_cluster_labels(cluster), None)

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
        measured = {
            "repository_ready": int(ready),
            "repository_snapshot_count": snapshots,
            "repository_total_size_bytes": size,
            "repository_deduplicated_size_bytes": deduplicated,
        }
        with self._lock:
            self._subjects[name,] |= {
                (key,): float(value) for key, value in measured.items() if value is not None
            }

    def check_ended(self, repository: str, *, succeeded: bool, at: datetime) -> None:
        """Record the result and the time of a repository's check."""
        with self._lock:
            values = self._subjects[repository,]
            values["repository_check_result",] = int(succeeded)
            values["repository_check_timestamp",] = at.timestamp()

    def forget_repository(self, name: str) -> None:
        """Remove the measurements of a BackupRepository that was deleted."""
        with self._lock:
            self._subjects.pop((name,), None)

    # -- the operator itself -----------------------------------------------------------------------------

    def managed(self, engine: str, clusters: int) -> None:
        """Set the number of clusters with a policy."""
        with self._lock:
            self._subjects[()]["managed_databases", engine] = clusters

    def stepped(self) -> None:
        """Record that the leader is making progress: it has begun to work, or has completed a step."""
        with self._lock:
            self._set_time((), "step_age_seconds", self._clock.now())

    def reconciled(self, engine: str, *, succeeded: bool) -> None:
        """Count a triage by the operator. It has not `succeeded` if it could not be executed."""
        with self._lock:
            self._count((), "controller_reconcile_total", engine, _status_label(succeeded=succeeded))

    def task_ended(self, kind: TaskKind, *, succeeded: bool) -> None:
        """Count a task that has ended."""
        with self._lock:
            self._count((), "task_total", kind.value, _status_label(succeeded=succeeded))

    def queue(
        self, waiting: Mapping[TaskKind, int], running: Mapping[TaskKind, int], *, since: datetime | None
    ) -> None:
        """Set the number of waiting and running tasks. The oldest waiting one has been due `since`."""
        with self._lock:
            for kind in TaskKind:
                self._subjects[()]["queue_length", kind.value] = waiting.get(kind, 0)
                self._subjects[()]["tasks_running", kind.value] = running.get(kind, 0)
            self._set_time((), "queue_age_seconds", since)

    # -- values ------------------------------------------------------------------------------------------

    def _count(self, subject: _Subject, *key: str) -> None:
        """Increase a counter. `key` is its name and its labels, the last of which is the status.

        Both statuses are created together, because Prometheus only detects an increase if the counter existed
        before.
        """
        values = self._subjects[subject]
        for status in STATUSES:
            values.setdefault((*key[:-1], status), 0)
        values[key] += 1

    def _set_time(self, subject: _Subject, name: str, at: datetime | None) -> None:
        """Store a time as the value of a metric, or remove the value if `at` is None."""
        if at is None:
            self._subjects[subject].pop((name,), None)
        else:
            self._subjects[subject][name,] = at.timestamp()

    def _advance_time(self, subject: _Subject, name: str, at: datetime) -> None:
        """Store a time as the value of a metric, unless the metric already has a later time."""
        values = self._subjects[subject]
        values[name,] = max(values.get((name,), 0.0), at.timestamp())

    def collect(self) -> Iterator[GaugeMetricFamily | CounterMetricFamily]:
        """Yield all metrics, with stored times turned into ages. The registry calls this at each scrape."""
        now = self._clock.now().timestamp()
        samples = self._samples()
        for family in (ATTENTION, *FAMILIES):
            metric_class = CounterMetricFamily if family.type is MetricType.COUNTER else GaugeMetricFamily
            metric = metric_class(PREFIX + family.name, family.help, labels=family.labels)
            for labels, value in samples[family.name]:
                exported = max(0.0, now - value) if family.type is MetricType.AGE else value
                metric.add_metric(labels, exported)
            yield metric

    def _samples(self) -> dict[str, list[tuple[tuple[str, ...], float]]]:
        """Return the labels and the stored value of each sample to export, by the name of its metric."""
        samples: dict[str, list[tuple[tuple[str, ...], float]]] = defaultdict(list)
        is_leader = None if self._leading is None else self._leading()
        samples["leader"].append(((), 1 if is_leader else 0))
        samples["watch_silence_seconds"].append(((), self._silent_for()))
        if is_leader is False:
            # Another replica does the work, so the stored values may be outdated.
            return samples
        with self._lock:
            for subject, values in self._subjects.items():
                for (name, *labels), value in values.items():
                    samples[name].append(((*subject, *labels), value))
            for values in self._attention.values():
                for (name, *labels), value in values.items():
                    samples[name].append((tuple(labels), value))
        return samples


def _cluster_labels(cluster: ClusterRef) -> _Subject:
    return cluster.engine, cluster.name, cluster.namespace


def _status_label(*, succeeded: bool) -> str:
    return _SUCCESS if succeeded else _FAILURE


def _remove_metrics(values: _Values, names: set[str]) -> None:
    """Remove all samples of the metrics with these names, whatever their labels."""
    for key in list(values):
        name = key[0]
        if name in names:
            del values[key]
