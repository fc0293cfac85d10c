"""The names, descriptions and labels of the metrics that ``serve`` exports."""

from __future__ import annotations

from dataclasses import dataclass
from enum import Enum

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
_CLUSTER_AND_REPOSITORY = (*_CLUSTER, "repository")
_AGE = MetricType.AGE
_COUNTER = MetricType.COUNTER
#: the metric with the reasons for attention; `FAMILIES` are the measurements
ATTENTION = Family(
    "needs_attention",
    "1 for each problem that `hasteward get status` reports, otherwise absent. `about` is health, gap,"
    " space, repository, policy, status or a command. `code` names the cause.",
    (*_CLUSTER_AND_REPOSITORY, "about", "code"),
)
RECOVERY_POINT = Family(
    "recovery_point_timestamp",
    "The commits before this time would survive the loss of the cluster's machine. 0 if none would, and"
    " absent if that is unknown.",
    _CLUSTER,
)
FAMILIES = (
    Family(
        "promise_broken_seconds",
        "How long a scheduled task has been due or a problem has lasted, otherwise absent. `promise` is"
        " backup, native, logs, copy, verify, native-verify, prune, check, gap, policy or status. `obstacle`"
        " is the code of the cause.",
        (*_CLUSTER, "promise", "repository", "obstacle"),
        _AGE,
    ),
    Family(
        "backup_last_success_timestamp", "When the last successful backup ended.", _CLUSTER_AND_REPOSITORY
    ),
    Family(
        "backup_last_duration_seconds", "How long the last successful backup took.", _CLUSTER_AND_REPOSITORY
    ),
    Family(
        "backup_size_bytes", "The size of the data in the last successful backup.", _CLUSTER_AND_REPOSITORY
    ),
    Family("backup_total", "Backups that have ended.", (*_CLUSTER_AND_REPOSITORY, "status"), _COUNTER),
    Family("backup_proven_age_seconds", "Time since the newest proven backup.", _CLUSTER, _AGE),
    Family("backup_verified_age_seconds", "Time since the last successful restore test.", _CLUSTER, _AGE),
    Family(
        "backup_native_age_seconds",
        "Time since the newest backup by the database's own operator.",
        _CLUSTER,
        _AGE,
    ),
    Family(
        "backup_overdue_seconds", "How long a backup has been overdue; absent if none is.", _CLUSTER, _AGE
    ),
    Family("logs_saved_until_timestamp", "The saved logs have every commit before this time.", _CLUSTER),
    RECOVERY_POINT,
    Family("verify_total", "Restore tests that have ended.", (*_CLUSTER, "status"), _COUNTER),
    Family(
        "native_verify_total",
        "Restore tests of native backups that have ended.",
        (*_CLUSTER, "status"),
        _COUNTER,
    ),
    Family(
        "native_verified_age_seconds",
        "Time since the last successful restore test of a native backup.",
        _CLUSTER,
        _AGE,
    ),
    Family("triage_last_run_timestamp", "When triage last ran.", _CLUSTER),
    Family("triage_healthy_instances", "The number of healthy members.", _CLUSTER),
    Family("triage_total_instances", "The number of members.", _CLUSTER),
    Family(
        "triage_result",
        "1 for the last result: healthy, changing, unhealthy, split-brain or unknown. The others are absent.",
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
    Family("step_age_seconds", "Time since the leader last checked for overdue tasks.", type=_AGE),
    Family("leader", "1 if this replica is the leader, else 0."),
    Family("watch_silence_seconds", "Time since the last response of the API server; up to 90 s is normal."),
)
