"""The backups that can take the place of the newest one, and how messages name a snapshot."""

from __future__ import annotations

from collections.abc import Sequence
from datetime import datetime

from hasteward.domain.backups.history import own_backups
from hasteward.domain.snapshots.listing import (
    Snapshot,
    SnapshotEntry,
    SnapshotFilter,
    newest_proven,
)
from hasteward.domain.units import age

#: the code of the warning that ``latest`` is older than the newest backup, which lacks what is wanted
OLDER_SNAPSHOT = "snapshot.older"


def describe_snapshot(snapshot: Snapshot, now: datetime | None = None) -> str:
    """Return the snapshot's id and time for a message; with `now`, also its age."""
    old = f", {age((now - snapshot.time).total_seconds())} old" if now else ""
    return f"{snapshot.short_id} of {snapshot.time:%Y-%m-%d %H:%M:%S} UTC{old}"


def is_proven_match(entry: SnapshotEntry, wanted: Sequence[SnapshotFilter]) -> bool:
    """Return whether the snapshot is proven and matches any of the `wanted` filters."""
    return newest_proven([entry], *wanted) is not None


def fallback_backups(
    newest: SnapshotEntry, listed: Sequence[SnapshotEntry], wanted: Sequence[SnapshotFilter]
) -> list[SnapshotEntry]:
    """Return `newest`, followed by the older backups of its cluster that could be used in its place.

    These are undamaged, and their selection leaves out no more of the wanted data than `newest` does.
    """
    up_to_newest = listed[listed.index(newest) :]
    matching = [entry for entry in up_to_newest if is_proven_match(entry, wanted)]
    older = own_backups(matching, newest.snapshot.tags.identity)[1:]
    may_miss = set(wanted[0].misses(newest.snapshot))
    usable = [
        entry for entry in older if not entry.damaged and set(wanted[0].misses(entry.snapshot)) <= may_miss
    ]
    return [newest, *usable]
