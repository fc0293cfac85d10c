"""Which backups hold as much of the wanted data as their cluster still saves.

``latest`` prefers a backup that leaves out nothing, so that a partial backup does not hide a full one. Going
back in time is only worth it for data that the older backup really holds, and that is still being saved. All
lists are newest first.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator, Sequence
from fnmatch import fnmatchcase
from typing import NamedTuple

from hasteward.domain.backups.history import by_selection
from hasteward.domain.recovery.current_series import successor_of
from hasteward.domain.snapshots.gaps import UNREAD_TABLE
from hasteward.domain.snapshots.listing import Snapshot, SnapshotEntry, SnapshotFilter
from hasteward.domain.snapshots.selection import Selection
from hasteward.domain.snapshots.tags import selection_of


class _Completeness(NamedTuple):
    """How much of the wanted data a backup's selection covers. The greater value is the better backup."""

    has_everything: bool = False
    has_named_databases: bool = False


def most_complete(
    backups: Sequence[SnapshotEntry], wanted: SnapshotFilter, *, as_one_cluster: bool = False
) -> list[SnapshotEntry]:
    """Return the backups that cover as much of the wanted data as the best backup of their cluster does.

    Best is a backup with all wanted data, except for what is not worth an older backup. Next is a backup with
    the databases that were asked for by name. Servers that share a name are ranked separately, unless they
    count `as_one_cluster`.
    """
    clusters: dict[str, list[SnapshotEntry]] = defaultdict(list)
    for entry in backups:
        clusters["" if as_one_cluster else entry.snapshot.tags.identity].append(entry)
    chosen_series = {name: _best_series(cluster, wanted) for name, cluster in clusters.items()}
    return [
        entry
        for entry in backups
        if entry.snapshot.tags.selection
        in chosen_series["" if as_one_cluster else entry.snapshot.tags.identity]
    ]


def _best_series(backups: Sequence[SnapshotEntry], wanted: SnapshotFilter) -> set[str]:
    """Return the `selection` tags of the most complete series of one cluster."""
    series = by_selection(backups)
    intact = [entry for entry in backups if not entry.damaged]
    if len(series) == 1 or not intact:
        return set(series)
    given_up = _no_longer_saved(intact, wanted)

    def rank(snapshot: Snapshot) -> _Completeness:
        missing = set(wanted.misses(snapshot)) - given_up
        return _Completeness(
            has_everything=not missing, has_named_databases=_holds_databases(snapshot, wanted)
        )

    ranks = {selection: rank(entries[0].snapshot) for selection, entries in series.items()}
    best = max(ranks[entry.snapshot.tags.selection] for entry in intact)
    return {selection for selection in series if ranks[selection] >= best}


def _no_longer_saved(backups: Sequence[SnapshotEntry], wanted: SnapshotFilter) -> set[str]:
    """Return the wanted data for which ``latest`` does not go back to an older backup.

    The cluster has stopped saving it for good, or the last backup that selected it does not hold it either.
    The items are descriptions from `SnapshotFilter.misses`. A database or table that was asked for by name is
    never in the result.
    """
    candidates = [
        entry
        for entry in backups
        if _holds_databases(entry.snapshot, wanted) and not may_lack_rows(entry.snapshot, wanted.table)
    ]
    series = by_selection(candidates)
    given_up = _never_saved([entries[0].snapshot for entries in series.values()], wanted)
    while True:  # the selection may have been narrowed several times
        newest_of_series = (entries[0] for entries in series.values())
        complete = [entry for entry in newest_of_series if given_up.issuperset(wanted.misses(entry.snapshot))]
        if not complete:
            return given_up
        newer = by_selection(candidates[: candidates.index(complete[0])]).values()
        count = len(given_up)
        for later in newer:
            given_up.update(lacking_in_both(complete[0], later[0].snapshot, wanted))
        # If a narrower series has replaced the last complete backup, what that series lacks is given up.
        if successor := successor_of(complete[0], candidates):
            given_up.update(wanted.misses(successor))
        if len(given_up) == count:
            return given_up


def _never_saved(newest_of_series: Sequence[Snapshot], wanted: SnapshotFilter) -> set[str]:
    """Return what the last backup of the whole server excludes, if no backup has all that is wanted.

    Otherwise a backup of one database would count as just as complete.
    """
    if not all(map(wanted.misses, newest_of_series)):
        return set()
    whole = (backup for backup in newest_of_series if not Selection.of(backup.selection).databases)
    return set(next(map(wanted.misses, whole), ()))


def lacking_in_both(older: SnapshotEntry, newer: Snapshot, wanted: SnapshotFilter) -> Iterator[str]:
    """Yield what `newer` leaves out, and `older` does not hold although it was selected."""
    selection = Selection.of(newer.selection)
    unread = [gap.subject for gap in older.gaps if gap.code == UNREAD_TABLE]
    for pattern in selection.exclude_table_data:
        if any(_matches(table, pattern) for table in unread):
            yield from Selection(exclude_table_data=(pattern,)).lacks(wanted.selected)
    if not older.databases_tag:
        return
    held = set(selection_of(older.databases_tag))
    absent = tuple(name for name in selection.exclude_databases if name not in held)
    yield from Selection(exclude_databases=absent).lacks(wanted.selected)
    if selection.databases and held.issubset(selection.databases):
        yield from Selection(selection.databases).lacks(wanted.selected)


def _holds_databases(snapshot: Snapshot, wanted: SnapshotFilter) -> bool:
    """Return whether the snapshot's selection has all databases that are wanted by name."""
    named = wanted.selected.databases
    return not named or all(map(Selection.of(snapshot.selection).holds, named))


def may_lack_rows(snapshot: Snapshot, table: str) -> bool:
    """Return whether the snapshot's selection may exclude the rows of `table`; False if `table` is ""."""
    if not table:
        return False
    return any(_matches(table, pattern) for pattern in Selection.of(snapshot.selection).exclude_table_data)


def _matches(table: str, pattern: str) -> bool:
    """Compare only the last components of the names, because only the engine knows how they are qualified."""
    return fnmatchcase(table.rpartition(".")[2].strip('"`'), pattern.rpartition(".")[2].strip('"`'))
