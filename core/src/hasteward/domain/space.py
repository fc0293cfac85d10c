"""Judge whether the file system of a repository will soon be full."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Hashable, Iterable
from dataclasses import dataclass
from datetime import datetime, timedelta

from hasteward.domain.series import series_of
from hasteward.domain.tags import Snapshot, SnapshotType
from hasteward.domain.units import size

#: what a backup needs even if it adds nothing: locks, trees, index and manifest
_LEAST_BYTES, _LEAST_INODES = 1024 * 1024, 64
#: restic's default
PACK_BYTES = 16 * 1024 * 1024
#: the notice that a warning gives: this many backups, and at least this time
_BACKUPS, _NOTICE = 3, timedelta(days=2)
#: older backups say nothing about the next ones; monthly ones still count
_RECENT = timedelta(days=35)
_SAMPLE = 5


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
    """The bytes that the next three backups of each series will add, or those of two days if they are more.

    The first backup of a series does not count, because it stores everything; nor does a single large one.
    """
    series: dict[Hashable, list[tuple[timedelta, int]]] = defaultdict(list)
    for snapshot in sorted(snapshots, key=lambda snapshot: (snapshot.time, snapshot.made or snapshot.time)):
        if snapshot.tags.type == SnapshotType.BACKUP and snapshot.stored is not None:
            series[series_of(snapshot)].append((now - snapshot.time, snapshot.stored))
    growth = 0
    for _, *later in series.values():
        if sizes := sorted(stored for age, stored in later[-_SAMPLE:] if age < _RECENT):
            median = sizes[(len(sizes) - 1) // 2]
            growth += median * max(_BACKUPS, sum(age < _NOTICE for age, _ in later))
    return growth


def shortage(space: Space, growth: int) -> str:
    """Why `growth` more bytes may not fit; "" if they do, or if half of the file system is free.

    A percentage alone is no reason: the last hundredth of a large disk can last for years.
    """
    needed = min(_LEAST_BYTES + growth, space.total // 2)
    if space.free < needed:
        return f"{space}, and the next backups need about {size(_LEAST_BYTES + growth)}"
    if space.free_inodes is not None and space.free_inodes < _LEAST_INODES + needed // PACK_BYTES:
        return f"{space.free_inodes} inodes free"
    return ""
