"""What a cluster holds: what any of its current series selects.

The newest backup does not tell, because it may be an extra backup of one database, or that of a second job.
All lists are the proven backups of one cluster, newest first.
"""

from __future__ import annotations

from collections.abc import Sequence
from datetime import timedelta

from hasteward.domain.backups.history import by_selection, has_ended
from hasteward.domain.snapshots.listing import Snapshot, SnapshotEntry
from hasteward.domain.snapshots.selection import WHOLE, Selection
from hasteward.domain.snapshots.tags import selection_of

#: An exclusion that lasts longer is permanent, and not just for the nights between two weekly full backups.
_LASTING = timedelta(days=8)


def current_backups(backups: Sequence[SnapshotEntry]) -> list[SnapshotEntry]:
    """Return the newest backup of each series that no other has replaced, newest first."""
    newest = (series[0] for series in by_selection(backups).values())
    return [entry for entry in newest if successor_of(entry, backups) is None]


def cluster_selection(backups: Sequence[SnapshotEntry]) -> Selection:
    """Return the databases that any current series selects, with all their rows."""
    selections = [Selection.of(entry.snapshot.selection) for entry in current_backups(backups)]
    if not selections:
        return WHOLE
    if all(selection.databases for selection in selections):
        return Selection(tuple(sorted({name for selection in selections for name in selection.databases})))
    excluded = {name for selection in selections for name in selection.exclude_databases}
    unsaved = (name for name in excluded if not any(selection.holds(name) for selection in selections))
    return Selection(exclude_databases=tuple(sorted(unsaved)))


def is_extra(entry: SnapshotEntry, backups: Sequence[SnapshotEntry]) -> bool:
    """Return whether a backup names its databases, although current backups of that time select all."""
    if not Selection.of(entry.snapshot.selection).databases:
        return False
    return any(
        entry.snapshot.time - other.snapshot.time <= _LASTING
        for other in current_backups(backups)
        if not Selection.of(other.snapshot.selection).databases
    )


def databases_in(entry: SnapshotEntry) -> tuple[str, ...] | None:
    """Return the databases that a backup holds, or None if the listing does not tell."""
    return selection_of(entry.databases_tag) or Selection.of(entry.snapshot.selection).databases or None


def successor_of(last: SnapshotEntry, backups: Sequence[SnapshotEntry]) -> Snapshot | None:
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
