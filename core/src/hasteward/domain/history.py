"""The series in a listing, and their gaps. `domain.series` defines a series. All lists are newest first."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Hashable, Iterable, Iterator, Sequence

from hasteward.domain.gaps import NOT_COMPARED, BackupGap
from hasteward.domain.series import lineages, source_of
from hasteward.domain.snapshot import SnapshotEntry, SnapshotType


def own_backups(found: Sequence[SnapshotEntry], identity: str) -> list[SnapshotEntry]:
    """Of the backups under one name, return those of the cluster that has the tag `identity` now."""
    clusters = _lineages([identity, *(entry.snapshot.tags.identity for entry in found)])
    (own,) = (identities for identities in clusters if identity in identities)
    return [entry for entry in found if entry.snapshot.tags.identity in own]


def by_cluster(found: Iterable[SnapshotEntry]) -> Iterator[list[SnapshotEntry]]:
    """Group backups by their cluster. Namesakes and clones are clusters of their own."""
    named: dict[Hashable, list[SnapshotEntry]] = defaultdict(list)
    for entry in found:
        named[source_of(entry.snapshot)].append(entry)
    for backups in named.values():
        for identities in _lineages([entry.snapshot.tags.identity for entry in backups]):
            yield [entry for entry in backups if entry.snapshot.tags.identity in identities]


def _lineages(identities: Sequence[str]) -> list[set[str]]:
    """The order of the listing counts, not the dates, because a clock may have been wrong."""
    return lineages(enumerate(reversed(identities)))


def by_selection(own: Iterable[SnapshotEntry]) -> dict[str, list[SnapshotEntry]]:
    """The series of one cluster, by the tag `selection`."""
    series = defaultdict(list)
    for entry in own:
        series[entry.snapshot.tags.selection].append(entry)
    return series


def by_series(found: Sequence[SnapshotEntry]) -> list[list[SnapshotEntry]]:
    """Group backups by their series. The series that was continued last comes first."""
    places = {entry.snapshot.id: place for place, entry in enumerate(found)}
    every = [series for own in by_cluster(found) for series in by_selection(own).values()]
    return sorted(every, key=lambda series: places[series[0].snapshot.id])


def was_compared(entry: SnapshotEntry) -> bool:
    """False if the backup could not list the earlier backups."""
    return all(gap.code != NOT_COMPARED for gap in entry.gaps)


def last_compared(series: Sequence[SnapshotEntry]) -> SnapshotEntry:
    """The newest backup that has looked for gaps, else the newest. One that has not closes none."""
    return next((entry for entry in series if entry.records_gaps and was_compared(entry)), series[0])


def current_gaps(series: Sequence[SnapshotEntry]) -> tuple[BackupGap, ...]:
    """The gaps that no backup of the series has closed."""
    return tuple(dict.fromkeys((*series[0].gaps, *last_compared(series).gaps)))


def open_gaps(found: Sequence[SnapshotEntry]) -> list[BackupGap]:
    """The current gaps that nobody has accepted, of each series that goes on."""
    gaps = (gap for series in _going_on(found) for gap in current_gaps(series))
    return list({gap.id: gap for gap in gaps if not gap.accepted}.values())


def needed_for_gaps(found: Sequence[SnapshotEntry]) -> dict[str, str]:
    """The ids of the backups that a prune must keep, each with the reason."""
    needed: dict[str, str] = {}
    for series in _going_on(found):
        compared = last_compared(series).snapshot.id
        for gap in (gap for gap in current_gaps(series) if not gap.accepted):
            # A backup that could not list its predecessors could not name the last good backup either.
            last_good = compared if gap.code == NOT_COMPARED else gap.last_without
            needed.setdefault(last_good, f"last without gap {gap.id}")
            if gap not in series[0].gaps:
                needed.setdefault(compared, f"records gap {gap.id}")
    return needed


def _going_on(found: Sequence[SnapshotEntry]) -> Iterator[list[SnapshotEntry]]:
    if not any(entry.gaps for entry in found):
        return
    backups = (entry for entry in found if entry.proven and entry.snapshot.tags.type == SnapshotType.BACKUP)
    for own in by_cluster(backups):
        yield from (series for series in by_selection(own).values() if not has_ended(series, own))


def has_ended(series: Sequence[SnapshotEntry], own: Sequence[SnapshotEntry]) -> bool:
    """Whether jobs made it, and since its last backup all of them have gone on with other selections."""
    jobs = {entry.snapshot.tags.schedule_name for entry in series} - {""}
    return bool(jobs) and jobs <= {entry.snapshot.tags.schedule_name for entry in own[: own.index(series[0])]}
