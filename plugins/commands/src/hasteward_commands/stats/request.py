"""Calculate how much space the backups of each cluster need, and how they grow."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field
from datetime import datetime
from functools import partial
from typing import Any, ClassVar

from hasteward.app.execution import Execution
from hasteward.app.output.document import Result, stamp
from hasteward.domain.backups.naming import name_of
from hasteward.domain.snapshots.damage import known_damage
from hasteward.domain.snapshots.gaps import digest
from hasteward.domain.snapshots.listing import Snapshot, SnapshotFilter, SnapshotType, entries
from hasteward.ports.request import RepositoryRequest
from hasteward_commands.stats.rules import daily_sizes, growth
from hasteward_monitoring.scheduling.census import Span, encode_census
from hasteward_restic.free_space import expected_growth, shortage
from hasteward_restic.parts import launcher_of, local_disk

#: each restic process uses a CPU core
_MAX_RESTIC_PROCESSES = 4


@dataclass(frozen=True, slots=True)
class SizeData(Result):
    """The size of a backup."""

    time: datetime
    size: int


@dataclass(frozen=True, slots=True)
class ClusterStatsData(Result):
    """The backups of a cluster: their number, and the time (`newest`) and `size` of the last one.

    `total` is the size of all dumps, and `stored` the space that they need in the repository. `growth` is how
    much a backup grows in 30 days, null if the backups cover less than a week. `sizes` contains the last
    backup of each day of a month. `storedLogs` is the space that the saved logs need besides.
    """

    engine: str
    namespace: str
    cluster: str
    backups: int
    newest: datetime
    size: int | None
    growth: int | None
    total: int
    stored: int
    sizes: tuple[SizeData, ...]
    stored_logs: int = 0


@dataclass(frozen=True, slots=True)
class StatsData(Result):
    """The clusters by namespace and name. `total` and `stored` always apply to the whole repository.

    So do `damageFound`, the time when a check found damage that is still there, else null, and `damaged`, the
    number of backups that it hurts. `free` is the room in its file system, null if the storage does not tell;
    `shortage` says why the next backups may not fit, and is empty if they do. `oldest` and `newest` have the
    times of the backups of every cluster that had any at `time`, by its full name, and `counts` their number.
    """

    repository: str
    location: str
    backups: int
    total: int
    stored: int
    clusters: tuple[ClusterStatsData, ...]
    damage_found: datetime | None = None
    damaged: int = 0
    free: int | None = None
    shortage: str = ""
    oldest: dict[str, datetime] | None = field(default=None, hash=False)
    newest: dict[str, datetime] | None = field(default=None, hash=False)
    time: datetime | None = None
    counts: dict[str, int] | None = field(default=None, hash=False)

    @property
    def matches_nothing(self) -> bool:
        """Whether no backup matched the filter. The command line then suggests other backups."""
        return not self.clusters

    def summarize(self) -> dict[str, Any]:
        """Return the summary of this result that a Job reports to the operator."""
        oldest = self.oldest or {}
        newest = self.newest or {}
        counts = self.counts or {}
        spans = {cluster: Span(oldest[cluster], newest[cluster], counts[cluster]) for cluster in oldest}
        summary: dict[str, Any] = {
            "id": self.repository,
            "locationDigest": digest(self.location),
            "census": encode_census(spans, self.time) if self.time else None,
            "backups": self.backups,
            "total": self.total,
            "stored": self.stored,
            "damageFound": stamp(self.damage_found) if self.damage_found else None,
            "damaged": self.damaged,
        }
        if self.shortage:
            summary |= {"shortage": self.shortage, "free": self.free}
        return summary


@dataclass(frozen=True, slots=True)
class StatsRequest:
    """Calculate the size of the backups of all matching clusters. An empty filter matches all. Without
    `clusters`, only the size of the whole repository is calculated.
    """

    command: ClassVar[str] = "stats"
    repository: RepositoryRequest
    engine: str = ""
    namespace: str = ""
    cluster: str = ""
    clusters: bool = True

    def perform(self, run: Execution) -> StatsData:
        """Measure the repository and each matching cluster. Only proven snapshots count as backups."""
        from hasteward_commands.stats.restic import stored_size

        before_listing = run.clock.now()
        repository = run.repository(self.repository)
        repository.prefetch("snapshots")
        info = repository.open()
        launcher = launcher_of(repository)
        snapshots = repository.snapshots()
        listed = entries(snapshots)
        damage = known_damage(snapshots)
        backups = [entry.snapshot for entry in listed if entry.proven and not entry.snapshot.is_recovered]
        wanted = SnapshotFilter(self.engine.lower(), self.namespace, self.cluster)
        by_cluster = _group_by_cluster(filter(wanted.matches, backups)) if self.clusters else {}
        tag_filters: list[tuple[str, ...]] = [()]  # no tags: the whole repository
        for namespace, name, engine in by_cluster:
            tag_filters.append((f"namespace={namespace}", f"cluster={name}", f"engine={engine}"))
        logged = {snapshot.tags.subject for snapshot in snapshots if snapshot.tags.type == SnapshotType.LOGS}
        with_logs = sorted(logged & {name_of(group[0]) for group in by_cluster.values()})
        log_filters = [(f"type={SnapshotType.LOGS}", f"subject={name}") for name in with_logs]
        measure = partial(stored_size, launcher)
        with ThreadPoolExecutor(_MAX_RESTIC_PROCESSES) as pool:
            repository_size, *cluster_sizes = pool.map(measure, tag_filters)
            log_sizes = dict(zip(with_logs, pool.map(measure, log_filters), strict=True))
        disk = local_disk(repository)
        space = disk.space() if disk else None
        backup_times = _backup_times(backups)
        return StatsData(
            repository=info.id,
            location=info.location,
            backups=len(backups),
            total=_total_size(backups),
            stored=repository_size,
            clusters=tuple(
                _cluster_stats(group, size, log_sizes.get(name_of(group[0]), 0))
                for group, size in zip(by_cluster.values(), cluster_sizes, strict=True)
            ),
            damage_found=damage.found if damage else None,
            damaged=sum(entry.damaged for entry in listed),
            free=space.free if space else None,
            shortage=shortage(space, expected_growth(snapshots, run.clock.now())) if space else "",
            oldest={cluster: min(times) for cluster, times in backup_times.items()},
            newest={cluster: max(times) for cluster, times in backup_times.items()},
            time=before_listing,
            counts={cluster: len(times) for cluster, times in backup_times.items()},
        )


def _group_by_cluster(snapshots: Iterable[Snapshot]) -> dict[tuple[str, str, str], list[Snapshot]]:
    """Group the snapshots by namespace, cluster and engine, and sort the groups by that key."""
    groups: dict[tuple[str, str, str], list[Snapshot]] = {}
    for snapshot in snapshots:
        tags = snapshot.tags
        groups.setdefault((tags.namespace, tags.cluster, tags.engine), []).append(snapshot)
    return dict(sorted(groups.items()))


def _backup_times(snapshots: Iterable[Snapshot]) -> dict[str, list[datetime]]:
    """Return the times of each cluster's backups, keyed by ``ENGINE/NAMESPACE/CLUSTER``."""
    times: dict[str, list[datetime]] = {}
    for snapshot in snapshots:
        tags = snapshot.tags
        if tags.type == SnapshotType.BACKUP:
            times.setdefault(f"{tags.engine}/{tags.namespace}/{tags.cluster}", []).append(snapshot.time)
    return times


def _total_size(snapshots: Iterable[Snapshot]) -> int:
    return sum(snapshot.size or 0 for snapshot in snapshots)


def _cluster_stats(snapshots: Sequence[Snapshot], stored: int, stored_logs: int) -> ClusterStatsData:
    """Summarise one cluster's `snapshots`, which are sorted newest first and take `stored` bytes.

    The data that repairs have saved of single members does not count for the growth.
    """
    dumps = [snapshot for snapshot in snapshots if snapshot.tags.type == SnapshotType.BACKUP]
    newest = (dumps or snapshots)[0]
    daily = daily_sizes(dumps)
    return ClusterStatsData(
        engine=newest.tags.engine,
        namespace=newest.tags.namespace,
        cluster=newest.tags.cluster,
        backups=len(snapshots),
        newest=newest.time,
        size=newest.size,
        growth=growth(daily),
        total=_total_size(snapshots),
        stored=stored,
        sizes=tuple(SizeData(day.time, day.size) for day in daily),
        stored_logs=stored_logs,
    )
