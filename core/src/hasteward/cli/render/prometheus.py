"""Format answers as metrics for the textfile collector of node_exporter.

No two commands have the same metric, so their files can be in the same directory.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from datetime import datetime
from typing import TYPE_CHECKING, Protocol

if TYPE_CHECKING:
    from hasteward.builtin.backups.request import BackupsData, SnapshotData
    from hasteward.builtin.check.request import RepositoryCheckData
    from hasteward.builtin.jobs.request import JobsData
    from hasteward.builtin.stats.request import StatsData

Samples = Iterable[tuple[Mapping[str, str], float]]
_ESCAPED = str.maketrans({"\\": "\\\\", '"': '\\"', "\n": "\\n"})


class _OfCluster(Protocol):
    """Something that belongs to a cluster."""

    @property
    def engine(self) -> str: ...
    @property
    def namespace(self) -> str: ...
    @property
    def cluster(self) -> str: ...


def gauge(name: str, meaning: str, samples: Samples) -> Iterator[str]:
    """A metric with all its values."""
    yield f"# HELP hasteward_{name} {meaning}"
    yield f"# TYPE hasteward_{name} gauge"
    for labels, value in samples:
        shown = ",".join(f'{key}="{text.translate(_ESCAPED)}"' for key, text in labels.items())
        yield f"hasteward_{name}{{{shown}}} {value:.17g}"


def _labels(one: _OfCluster, location: str) -> dict[str, str]:
    return {
        "engine": one.engine,
        "cluster": one.cluster,
        "namespace": one.namespace,
        "repository": location,
    }


def _stamp(time: datetime) -> float:
    return time.timestamp()


def backups(data: BackupsData) -> Iterator[str]:
    """The newest proven backup of each cluster that is not known to be damaged."""
    newest: dict[tuple[str, str, str], SnapshotData] = {}
    for one in data.backups:
        if one.proven and not one.damaged and one.type == "backup":
            newest.setdefault((one.engine, one.namespace, one.cluster), one)
    named = [(_labels(one, data.location), one) for one in newest.values()]
    yield from gauge(
        "backup_last_success_timestamp",
        "Time of the newest proven backup.",
        [(labels, _stamp(one.time)) for labels, one in named],
    )
    yield from gauge(
        "backup_size_bytes",
        "Size of the newest proven backup.",
        [(labels, one.size) for labels, one in named if one.size is not None],
    )
    yield from gauge(
        "repository_damage_known",
        "1: a check has found damage that is still there.",
        [({"repository": data.location}, float(data.damage_found is not None))],
    )


def stats(data: StatsData) -> Iterator[str]:
    """The space that the backups need."""
    where = {"repository": data.location}
    yield from gauge("repository_snapshot_count", "Proven backups.", [(where, data.backups)])
    yield from gauge("repository_total_size_bytes", "Size of all backups.", [(where, data.total)])
    yield from gauge(
        "repository_deduplicated_size_bytes", "Size of all backups as stored.", [(where, data.stored)]
    )
    named = [(_labels(one, data.location), one) for one in data.clusters]
    yield from gauge("cluster_backup_count", "Proven backups.", [(name, one.backups) for name, one in named])
    yield from gauge(
        "cluster_total_size_bytes", "Size of its backups.", [(name, one.total) for name, one in named]
    )
    yield from gauge(
        "cluster_deduplicated_size_bytes",
        "Size of its backups as stored.",
        [(name, one.stored) for name, one in named],
    )


def check(data: RepositoryCheckData) -> Iterator[str]:
    """Whether there is damage, and how many backups it affects."""
    where = {"repository": data.location}
    yield from gauge("repository_check_result", "1: no damage was found.", [(where, float(data.whole))])
    yield from gauge("repository_check_timestamp", "Time of the check.", [(where, _stamp(data.time))])
    yield from gauge(
        "repository_damaged_backups", "Backups that cannot be restored.", [(where, len(data.damaged))]
    )


def jobs(data: JobsData) -> Iterator[str]:
    """The exit code, start and duration of each job."""
    named = [
        (
            {
                "job": one.name,
                "command": one.command,
                "cluster": one.cluster,
                "repository": one.repository,
            },
            one.answer,
        )
        for one in data.jobs
        if one.answer and not data.dry_run
    ]
    yield from gauge(
        "job_exit_code", "Exit code of the job; 0: done.", [(labels, one.exit_code) for labels, one in named]
    )
    yield from gauge(
        "job_timestamp", "Time of its start.", [(labels, _stamp(one.timestamp)) for labels, one in named]
    )
    yield from gauge(
        "job_duration_seconds",
        "How long it took.",
        [(labels, one.duration_ms / 1000) for labels, one in named],
    )
