"""Find the last backup of a database or table that was dropped."""

from __future__ import annotations

import functools
from bisect import bisect_left
from collections.abc import Callable, Sequence
from dataclasses import replace
from datetime import datetime

from hasteward.domain.backups.contents import backup_contains, backups_to_probe
from hasteward.domain.backups.history import own_backups
from hasteward.domain.errors import RunFailed, Unproven
from hasteward.domain.events import Event, Warned
from hasteward.domain.snapshots.listing import (
    Snapshot,
    SnapshotEntry,
    SnapshotFilter,
    manifest_path,
    newest_proven,
)
from hasteward.domain.snapshots.tags import selection_of
from hasteward.domain.units import age
from hasteward.pipelines.snapshots.manifests import read_manifest
from hasteward.ports.repository import Repository

#: the code of the warning that ``latest`` is older than the newest backup, which lacks what is wanted
OLDER_SNAPSHOT = "snapshot.older"
#: the number of manifests that are read at the same time
_READ_AHEAD = 3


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


def is_tagged_with_required(entry: SnapshotEntry, wanted: SnapshotFilter) -> bool:
    """Return whether the listing shows that a backup has the databases that `wanted` requires.

    The choice then needs no manifest, so a restore can read the manifest and the data at the same time.
    """
    return not wanted.table and set(wanted.required) <= set(selection_of(entry.databases_tag))


def newest_with_required(
    repository: Repository,
    history: Sequence[SnapshotEntry],
    wanted: SnapshotFilter,
    now: datetime | None,
    warn: Callable[[Event], None],
) -> SnapshotEntry:
    """Return the newest backup that still has the database or table that `wanted` requires.

    This finds data that was dropped before the last backup. `history` is newest first. Each manifest costs a
    read, so only a sample of the backups is probed, and the range before the first hit is bisected. If no
    backup has the data, the newest is returned: the engine refuses it, and names what it contains.
    """

    @functools.cache
    def with_manifest(index: int) -> SnapshotEntry:
        return replace(history[index], manifest=read_manifest(repository, history[index]))

    def has_data(index: int) -> bool | None:
        """Return whether this backup has the required data, or None if that is not known."""
        try:
            return backup_contains(
                read_manifest(repository, with_manifest(index)), wanted.required, wanted.table
            )
        except (RunFailed, Unproven) as error:
            warn(
                Warned(
                    "snapshot.unread",
                    f"{describe_snapshot(history[index].snapshot)} is skipped: {error.message}"
                    "; run `hasteward check`",
                )
            )
            return None

    newest = with_manifest(0)
    if has_data(0) is not False:
        return newest
    what = f"database {' or '.join(wanted.required)}"
    if wanted.table:
        what = f"table {wanted.table} of {what}"
    sample = backups_to_probe([entry.snapshot.size for entry in history])
    last_miss = 0
    for attempt, probe in enumerate(sample):
        if attempt > 0:  # The first probe is usually a hit, so nothing is read ahead for it.
            _prefetch_manifests(
                repository, [history[index] for index in sample[attempt : attempt + _READ_AHEAD]]
            )
        if has_data(probe):
            first_hit = bisect_left(
                range(probe), x=True, lo=last_miss + 1, key=lambda index: bool(has_data(index))
            )
            taken = with_manifest(first_hit)
            text = f"the newest backup, {newest.snapshot.short_id}, lacks {what}, so an older one is used"
            warn(Warned(OLDER_SNAPSHOT, f"{text}: {describe_snapshot(taken.snapshot, now)}"))
            return taken
        last_miss = probe
    if sample:
        text = f"{what} was not found in older backups either: {len(sample)} of {len(history) - 1} were read"
        warn(Warned("snapshot.searched", f"{text}, back to {describe_snapshot(history[-1].snapshot)}"))
    return newest


def _prefetch_manifests(repository: Repository, backups: Sequence[SnapshotEntry]) -> None:
    for entry in backups:
        repository.prefetch("read_small", entry.manifest_id, manifest_path(entry.snapshot.path))
