"""Judge whether the file system of a repository will soon be full."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Hashable, Iterable
from dataclasses import dataclass
from datetime import datetime, timedelta

from hasteward.domain.snapshots.series import series_of
from hasteward.domain.snapshots.tags import Snapshot, SnapshotType
from hasteward.domain.units import size

#: what a backup needs even if it adds nothing: locks, trees, index and manifest
_LEAST_BYTES = 1024 * 1024
_LEAST_INODES = 64
#: restic's default size of a pack file
PACK_BYTES = 16 * 1024 * 1024
#: a warning comes this many backups, and at least this long, before the file system is full
_NOTICE_BACKUPS = 3
_NOTICE_PERIOD = timedelta(days=2)
#: older backups say nothing about the next ones; monthly ones still count
_RECENT = timedelta(days=35)
#: the number of backups from which the usual growth is calculated
_SAMPLE_SIZE = 5


@dataclass(frozen=True, slots=True)
class Space:
    """A file system as ``df`` shows it. `free_inodes` is None if it has no fixed number of them."""

    total: int
    free: int
    free_inodes: int | None = None

    @property
    def is_full(self) -> bool:
        """Whether no file can be written."""
        return 0 in {self.free, self.free_inodes}

    def __str__(self) -> str:
        return f"{size(self.free)} of {size(self.total)} free"


def expected_growth(snapshots: Iterable[Snapshot], now: datetime) -> int:
    """Estimate by how many bytes the repository will soon grow, to warn before its disk is full.

    Each cluster and selection counts with its next three backups, or those of two days if they are more. Its
    first backup is ignored, because that stores everything. Of the recent ones the median is used, so that a
    single large backup does not count. Saved logs count with what they have added in the last two days.
    """
    series: dict[Hashable, list[tuple[timedelta, int]]] = defaultdict(list)
    growth = 0
    for snapshot in sorted(snapshots, key=lambda snapshot: (snapshot.time, snapshot.made or snapshot.time)):
        if snapshot.tags.type in {SnapshotType.BACKUP, SnapshotType.BASE} and snapshot.stored is not None:
            series[series_of(snapshot)].append((now - snapshot.time, snapshot.stored))
        elif snapshot.tags.type == SnapshotType.LOGS and now - snapshot.time < _NOTICE_PERIOD:
            growth += snapshot.stored or 0
    for backups in series.values():
        incremental = backups[1:]
        sizes = sorted(stored for age, stored in incremental[-_SAMPLE_SIZE:] if age < _RECENT)
        if sizes:
            median = sizes[(len(sizes) - 1) // 2]
            backups_per_notice_period = sum(age < _NOTICE_PERIOD for age, _ in incremental)
            growth += median * max(_NOTICE_BACKUPS, backups_per_notice_period)
    return growth


def shortage(space: Space, growth: int) -> str:
    """Return why `growth` more bytes may not fit into the file system, or "" if they fit.

    Half of the file system always counts as enough free space. A low percentage alone is not reported: the
    last hundredth of a large disk can last for years.
    """
    needed = min(_LEAST_BYTES + growth, space.total // 2)
    if space.free < needed:
        return f"{space}, and the next backups need about {size(_LEAST_BYTES + growth)}"
    if space.free_inodes is not None and space.free_inodes < _LEAST_INODES + needed // PACK_BYTES:
        return f"{space.free_inodes} inodes free"
    return ""
