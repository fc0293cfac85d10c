"""Find the last backup of a database or table that was dropped."""

from __future__ import annotations

import functools
from bisect import bisect_left
from collections.abc import Callable, Sequence
from dataclasses import replace
from datetime import datetime
from itertools import pairwise

from hasteward.domain.contents import holds, probes
from hasteward.domain.errors import RunFailed, Unproven
from hasteward.domain.events import Event, Warned
from hasteward.domain.history import own_backups
from hasteward.domain.snapshot import (
    Snapshot,
    SnapshotEntry,
    SnapshotFilter,
    manifest_path,
    newest_proven,
)
from hasteward.domain.units import age
from hasteward.pipelines.manifests import read_manifest
from hasteward.ports.repository import Repository

#: the code of the warning that ``latest`` is older than the newest backup, which lacks what is wanted
OLDER = "snapshot.older"
#: manifests that are read at the same time
_AHEAD = 3


def dated(snapshot: Snapshot, now: datetime | None = None) -> str:
    """Its id and time; with `now`, also its age."""
    old = f", {age((now - snapshot.time).total_seconds())} old" if now else ""
    return f"{snapshot.short_id} of {snapshot.time:%Y-%m-%d %H:%M:%S} UTC{old}"


def history_of(
    newest: SnapshotEntry, found: Sequence[SnapshotEntry], wanted: Sequence[SnapshotFilter]
) -> list[SnapshotEntry]:
    """`newest`, and the sound backups of its cluster before it whose selection has the required databases."""
    ours = newest.snapshot
    matching = [entry for entry in found[found.index(newest) :] if newest_proven([entry], *wanted)]
    earlier = (
        entry
        for entry in own_backups(matching, ours.tags.identity)[1:]
        if not entry.damaged
        if set(wanted[0].misses(entry.snapshot)) <= set(wanted[0].misses(ours))
    )
    return [newest, *earlier]


def with_required(
    repository: Repository,
    history: Sequence[SnapshotEntry],
    wanted: SnapshotFilter,
    now: datetime | None,
    tell: Callable[[Event], None],
) -> SnapshotEntry:
    """The newest of `history` that has what is required. If none has, the first: the engine refuses it, and
    names what it has.
    """

    @functools.cache
    def read(place: int) -> SnapshotEntry:
        return replace(history[place], manifest=read_manifest(repository, history[place]))

    def has(place: int) -> bool | None:
        try:
            return holds(read_manifest(repository, read(place)), wanted.required, wanted.table)
        except (RunFailed, Unproven) as error:
            tell(
                Warned("snapshot.unread", f"{dated(history[place].snapshot)} is passed over: {error.message}")
            )
            return None

    newest = read(0)
    if has(0) is not False:
        return newest
    what = f"table {wanted.table} of " * bool(wanted.table) + f"database {' or '.join(wanted.required)}"
    places = probes([entry.snapshot.size for entry in history])
    for at, (lacking, place) in enumerate(pairwise([0, *places])):
        # usually the first one has it
        for ahead in (history[later] for later in places[at : at + _AHEAD] if at):
            repository.prefetch("read_small", ahead.manifest_id, manifest_path(ahead.snapshot.path))
        if has(place):
            taken = read(bisect_left(range(place), 1, lacking + 1, key=lambda between: bool(has(between))))
            text = f"the newest backup, {newest.snapshot.short_id}, lacks {what}, so an older one is used"
            tell(Warned(OLDER, f"{text}: {dated(taken.snapshot, now)}"))
            return taken
    if places:
        text = f"{what} was not found in older backups either: {len(places)} of {len(history) - 1} were read"
        tell(Warned("snapshot.searched", f"{text}, back to {dated(history[-1].snapshot)}"))
    return newest
