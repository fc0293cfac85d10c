"""Notice that a cluster's backups have gone on with a narrower selection.

``latest`` prefers a backup that leaves out nothing. Once nobody makes such backups any more, that would be
the same, ever older backup for good. All lists are of one cluster, newest first.
"""

from __future__ import annotations

from collections.abc import Sequence
from datetime import timedelta
from fnmatch import fnmatchcase

from hasteward.domain.history import by_selection, has_ended
from hasteward.domain.selection import Selection
from hasteward.domain.snapshot import Snapshot, SnapshotEntry, SnapshotFilter

#: an exclusion that has lasted longer is no longer that of the nights between two weekly whole backups
_LASTING = timedelta(days=8)


def no_longer_saved(backups: Sequence[SnapshotEntry], wanted: SnapshotFilter) -> set[str]:
    """What `SnapshotFilter.misses` may name without making ``latest`` an older backup. That is never a
    database or table that was asked for by name.
    """
    candidates = [
        entry
        for entry in backups
        if holds_databases(entry.snapshot, wanted) and not _may_lack_rows(entry.snapshot, wanted.table)
    ]
    given_up: set[str] = set()
    while True:  # the selection may have been narrowed several times
        complete = [entry for entry in candidates if given_up.issuperset(wanted.misses(entry.snapshot))]
        successor = _successor(complete[0], candidates) if complete else None
        if successor is None:
            return given_up
        given_up.update(wanted.misses(successor))


def holds_databases(snapshot: Snapshot, wanted: SnapshotFilter) -> bool:
    """Whether the snapshot's selection has all databases that are wanted by name."""
    return all(map(Selection.of(snapshot.selection).holds, wanted.selected.databases))


def _may_lack_rows(snapshot: Snapshot, table: str) -> bool:
    """Only the engine knows how names are qualified, so their last parts are compared."""
    name = table.rpartition(".")[2].strip('"`')
    patterns = Selection.of(snapshot.selection).exclude_table_data
    return bool(table) and any(fnmatchcase(name, pattern.rpartition(".")[2]) for pattern in patterns)


def _successor(last: SnapshotEntry, backups: Sequence[SnapshotEntry]) -> Snapshot | None:
    """The newest backup of the series that has replaced the series of `last`; None if that goes on."""
    series = by_selection(backups)[last.snapshot.tags.selection]
    jobs = _jobs(series)
    ended = has_ended(series, backups)
    newer = backups[: backups.index(last)]
    for later in by_selection(newer).values():
        newest, oldest = later[0].snapshot, later[-1].snapshot
        if ended and jobs & _jobs(later):
            return newest
        if Selection.of(newest.selection).databases != Selection.of(last.snapshot.selection).databases:
            continue  # extra backups of one database replace nothing
        # a whole backup from just before the job's last run still counts, as one before a migration should
        follows_backup_by_hand = not jobs and bool(_jobs(later[1:]))
        # a cron line and a renamed job leave no other trace than time
        if follows_backup_by_hand or newest.time - oldest.time > _LASTING:
            return newest
    return None


def _jobs(series: Sequence[SnapshotEntry]) -> set[str]:
    return {entry.snapshot.tags.schedule_name for entry in series} - {""}
