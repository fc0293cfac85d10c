"""What a restore lets the engine record about the data that it brings. See `domain.snapshots.origins`."""

from __future__ import annotations

from collections.abc import Collection
from datetime import datetime

from hasteward.domain.snapshots.listing import SnapshotEntry
from hasteward.domain.snapshots.origins import DataOrigin
from hasteward.domain.snapshots.selection import Selection
from hasteward.domain.snapshots.tags import selection_of
from hasteward.ports.context import RestoreOptions


def origin_of(
    entry: SnapshotEntry, options: RestoreOptions, *, states: Collection[str], refilled: datetime | None
) -> DataOrigin:
    """Return the origin of the data that a restore of `entry` makes live.

    `states` are what the snapshot has beyond its own state. They count only if all its databases are restored
    under their own names. `refilled` is the time of the restore, if the server is empty.
    """
    if options.only_adds:
        return DataOrigin()
    snapshot = entry.snapshot
    names = {snapshot.tags.run, *states}
    if snapshot.is_recovered:
        names = set(DataOrigin.of([snapshot.tags.restored]).states)
    databases = selection_of(entry.databases_tag) or Selection.of(snapshot.selection).databases
    is_whole = not options.databases or (bool(databases) and set(databases) <= set(options.databases))
    return DataOrigin(frozenset(names if is_whole else ()), (snapshot.identifiers,), refilled)
