"""Group a listing of backups into series, and find the gaps that are still open.

The module `series` defines what a series is. All lists are sorted newest first.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Hashable, Iterable, Iterator, Sequence
from datetime import datetime

from hasteward.domain.snapshots.gaps import FORKED, NOT_COMPARED, SHRUNK, UNCOMPARED, BackupGap
from hasteward.domain.snapshots.listing import Snapshot, SnapshotEntry, SnapshotType, on_branch
from hasteward.domain.snapshots.pins import unexpired_pins
from hasteward.domain.snapshots.series import lineages, source_of


def own_backups(entries: Sequence[SnapshotEntry], identity: str) -> list[SnapshotEntry]:
    """Return the backups of the cluster whose current identity tag is `identity`.

    `entries` all have the same cluster name, but some may belong to another cluster of that name.
    """
    stored_identities = [entry.snapshot.tags.identity for entry in entries]
    clusters = _lineages([identity, *stored_identities])
    (own_identities,) = (identities for identities in clusters if identity in identities)
    return [entry for entry in entries if entry.snapshot.tags.identity in own_identities]


def by_cluster(entries: Iterable[SnapshotEntry]) -> Iterator[list[SnapshotEntry]]:
    """Group backups by cluster. Clones, and clusters that only share a name, get separate groups."""
    by_source: dict[Hashable, list[SnapshotEntry]] = defaultdict(list)
    for entry in entries:
        by_source[source_of(entry.snapshot)].append(entry)
    for backups in by_source.values():
        for identities in _lineages([entry.snapshot.tags.identity for entry in backups]):
            yield [entry for entry in backups if entry.snapshot.tags.identity in identities]


def _lineages(identities: Sequence[str]) -> list[set[str]]:
    """Group the identity tags of backups, given newest first, into one set for each real cluster.

    One cluster can have several tags, because an upgrade changes some identifiers. The position in the list
    stands in for the backup's time, because a clock may have been wrong.
    """
    return lineages(enumerate(reversed(identities)))


def by_selection(backups: Iterable[SnapshotEntry]) -> dict[str, list[SnapshotEntry]]:
    """Split the backups of one cluster into series, keyed by the tag `selection`."""
    series = defaultdict(list)
    for entry in backups:
        series[entry.snapshot.tags.selection].append(entry)
    return series


def by_series(entries: Sequence[SnapshotEntry]) -> list[list[SnapshotEntry]]:
    """Group backups into series: one list for each cluster and selection, the most recent series first."""
    positions = {entry.snapshot.id: position for position, entry in enumerate(entries)}
    all_series: list[list[SnapshotEntry]] = []
    for cluster_backups in by_cluster(entries):
        all_series.extend(by_selection(cluster_backups).values())
    return sorted(all_series, key=lambda series: positions[series[0].snapshot.id])


def was_compared(entry: SnapshotEntry) -> bool:
    """Return whether the backup was compared with the earlier backups when it was made, to find lost data.

    A backup that could not list them has recorded that as the gap `NOT_COMPARED`. A rejected dump is not
    compared, because its size says nothing about the data.
    """
    return all(gap.code not in UNCOMPARED for gap in entry.gaps)


def last_compared(series: Sequence[SnapshotEntry]) -> SnapshotEntry:
    """Return the newest backup that was checked for gaps, or the newest backup if none was.

    A backup that was not checked is no evidence that an earlier gap has closed.
    """
    for entry in series:
        if entry.records_gaps and was_compared(entry):
            return entry
    return series[0]


def current_gaps(series: Sequence[SnapshotEntry]) -> tuple[BackupGap, ...]:
    """Return the gaps that no backup of the series has closed, without duplicates.

    These are the gaps of the newest backup, and of the newest backup that was checked for gaps. After a
    fork, that holds for each branch: a backup of the old primary closes no gap of the new one.
    """
    gaps: dict[Hashable, BackupGap] = {}
    for backups in _by_branch(series):
        for gap in (*backups[0].gaps, *last_compared(backups).gaps):
            # Each branch has a gap that names the other, and one of these tells the story.
            gaps.setdefault(FORKED if gap.code == FORKED else gap, gap)
    return tuple(gaps.values())


def _by_branch(series: Sequence[SnapshotEntry]) -> list[Sequence[SnapshotEntry]]:
    """Return the backups of each branch that was not given up, each with those from before the fork."""
    rivals = {entry.fork.id: entry.fork for entry in series if entry.fork and not entry.fork.given_up}
    return [on_branch(series, fork) for fork in rivals.values()] or [on_branch(series, None) or series]


def open_gaps(entries: Sequence[SnapshotEntry]) -> list[BackupGap]:
    """Return the gaps (data missing from the latest backups) that still need a person's attention.

    Left out are accepted gaps, and those of a selection that the jobs no longer back up.
    """
    by_id = {}
    for series in _active_series(entries):
        for gap in _unaccepted_gaps(series):
            by_id[gap.id] = gap
    return list(by_id.values())


def _unaccepted_gaps(series: Sequence[SnapshotEntry]) -> list[BackupGap]:
    return [gap for gap in current_gaps(series) if not gap.accepted]


def needed_for_gaps(entries: Sequence[SnapshotEntry]) -> dict[str, str]:
    """Return the backups that a prune must keep because of open gaps, as a map from id to reason.

    The last backup without a gap is kept because it still has the missing data. If the newest backup does not
    record the gap, the backup that does is kept too; otherwise the gap would be forgotten.
    """
    needed: dict[str, str] = {}
    for series in _active_series(entries):
        compared_id = last_compared(series).snapshot.id
        for gap in _unaccepted_gaps(series):
            # A backup that could not list its predecessors could not name the last good backup either.
            last_good = compared_id if gap.code == NOT_COMPARED else gap.last_without
            for snapshot_id in (last_good, *gap.needed_backups):
                needed.setdefault(snapshot_id, f"last without gap {gap.id}")
            if gap not in series[0].gaps:
                needed.setdefault(compared_id, f"records gap {gap.id}")
    return needed


def kept_after_losses(entries: Sequence[SnapshotEntry], pin_days: int, now: datetime) -> list[SnapshotEntry]:
    """Return the backups that a pin or an open gap about lost data keeps. Pins last for `pin_days`."""
    needed: set[str] = set()
    for gap in open_gaps(entries):
        if gap.lost or gap.code == SHRUNK:
            needed |= gap.needed_backups
    return [
        entry for entry in entries if entry.snapshot.id in needed or unexpired_pins(entry.pins, pin_days, now)
    ]


def _active_series(entries: Sequence[SnapshotEntry]) -> Iterator[list[SnapshotEntry]]:
    """Yield the proven backups of each cluster and selection that is still backed up, to look for gaps in.

    If no entry has a gap, nothing is yielded, which saves the grouping.
    """
    if not any(entry.gaps for entry in entries):
        return
    backups = (entry for entry in entries if entry.proven and entry.snapshot.tags.type == SnapshotType.BACKUP)
    for cluster_backups in by_cluster(backups):
        yield from (
            series
            for series in by_selection(cluster_backups).values()
            if not has_ended(series, cluster_backups)
        )


def has_ended(series: Sequence[SnapshotEntry], cluster_backups: Sequence[SnapshotEntry]) -> bool:
    """Return whether no more backups are expected of a `series`, the backups with one selection.

    That is so if every scheduled job that made them has since backed up the cluster with another selection. A
    series that was made only by hand never ends. Both lists are newest first.
    """
    jobs = {entry.snapshot.tags.schedule_name for entry in series} - {""}
    if not jobs:
        return False
    newer_backups = cluster_backups[: cluster_backups.index(series[0])]
    return jobs <= {entry.snapshot.tags.schedule_name for entry in newer_backups}


def retirements(snapshots: Iterable[Snapshot]) -> dict[str, dict[str, datetime]]:
    """Return the time of the last backup before each retirement, by cluster and then by selection.

    A retirement record has the time of that backup, so the clock of the retiring machine does not matter.
    """
    retired: dict[str, dict[str, datetime]] = defaultdict(dict)
    records = (snapshot for snapshot in snapshots if snapshot.tags.type == SnapshotType.RETIRED)
    for record in sorted(records, key=lambda snapshot: snapshot.time):
        retired[record.tags.subject][record.tags.selection] = record.time
    return retired
