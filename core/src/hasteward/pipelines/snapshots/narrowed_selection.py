"""Notice that a cluster's backups have gone on with a narrower selection.

``latest`` prefers a backup that leaves out nothing. Once nobody makes such backups any more, that would be
the same, ever older backup for good. All lists are of one cluster, newest first.
"""

from __future__ import annotations

from collections.abc import Sequence
from datetime import timedelta
from fnmatch import fnmatchcase

from hasteward.domain.backups.history import by_selection, has_ended
from hasteward.domain.snapshots.listing import Snapshot, SnapshotEntry, SnapshotFilter
from hasteward.domain.snapshots.selection import Selection

#: An exclusion that lasts longer is permanent, and not just for the nights between two weekly full backups.
_LASTING = timedelta(days=8)


def no_longer_saved(backups: Sequence[SnapshotEntry], wanted: SnapshotFilter) -> set[str]:
    """Return the wanted data that the cluster's backups (newest first) have stopped including for good.

    A backup that lacks only this data can still be ``latest``, which would otherwise stay at the last full
    backup forever. The items are descriptions from `SnapshotFilter.misses`. A database or table that was
    asked for by name is never in the result.
    """
    candidates = [
        entry
        for entry in backups
        if holds_databases(entry.snapshot, wanted) and not may_lack_rows(entry.snapshot, wanted.table)
    ]
    given_up: set[str] = set()
    while True:  # the selection may have been narrowed several times
        # If a narrower series has replaced the last complete backup, what that series lacks is given up.
        complete = [entry for entry in candidates if given_up.issuperset(wanted.misses(entry.snapshot))]
        successor = _successor(complete[0], candidates) if complete else None
        if successor is None:
            return given_up
        given_up.update(wanted.misses(successor))


def holds_databases(snapshot: Snapshot, wanted: SnapshotFilter) -> bool:
    """Return whether the snapshot's selection has all databases that are wanted by name."""
    return all(map(Selection.of(snapshot.selection).holds, wanted.selected.databases))


def may_lack_rows(snapshot: Snapshot, table: str) -> bool:
    """Return whether the snapshot's selection may exclude the rows of `table`; False if `table` is "".

    Only the engine knows how names are qualified, so only their last components are compared.
    """
    name = table.rpartition(".")[2].strip('"`')
    patterns = Selection.of(snapshot.selection).exclude_table_data
    return bool(table) and any(fnmatchcase(name, pattern.rpartition(".")[2]) for pattern in patterns)


def _successor(last: SnapshotEntry, backups: Sequence[SnapshotEntry]) -> Snapshot | None:
    """Return the newest backup of the series that has replaced the series of `last`, or None.

    A series is the backups with one selection. It is replaced if its scheduled job has moved on to another
    selection, if it was made by hand and a job has followed it, or if another series of the same databases
    has run without it for more than a week.
    """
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
        # The job must have run twice, so that a full backup from just before a migration still counts.
        follows_backup_by_hand = not jobs and bool(_jobs(later[1:]))
        # For a crontab entry or a renamed job, only the elapsed time shows the change.
        if follows_backup_by_hand or newest.time - oldest.time > _LASTING:
            return newest
    return None


def _jobs(series: Sequence[SnapshotEntry]) -> set[str]:
    """Return the names of the scheduled jobs that have made these backups."""
    return {entry.snapshot.tags.schedule_name for entry in series} - {""}
