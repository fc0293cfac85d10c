"""Which backups belong together, as far as gaps are concerned. All lists are newest first."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from itertools import chain

from hasteward.domain.gaps import NOT_COMPARED, BackupGap
from hasteward.domain.identity import IdentityMatch, from_tag, kinship
from hasteward.domain.snapshot import SnapshotEntry, SnapshotType


def own_backups(found: Sequence[SnapshotEntry], identity: str) -> list[SnapshotEntry]:
    """Without those of namesakes. A cluster with some of the identifiers is this one before a change, unless
    both were backed up at the same time.
    """
    oldest = {entry.snapshot.tags.identity: place for place, entry in enumerate(found)}
    beside = {entry.snapshot.tags.identity for entry in found[: oldest.get(identity, 0)]}
    kin = {other: kinship(from_tag(identity), from_tag(other)) for other in oldest}
    foreign = {
        other
        for other, match in kin.items()
        if match is IdentityMatch.OTHER or (match is IdentityMatch.CHANGED and other in beside)
    }
    return [entry for entry in found if entry.snapshot.tags.identity not in foreign]


def by_selection(own: Iterable[SnapshotEntry]) -> dict[str, list[SnapshotEntry]]:
    """The series of one cluster, by the tag `selection`."""
    series = defaultdict(list)
    for entry in own:
        series[entry.snapshot.tags.selection].append(entry)
    return series


def last_compared(series: Sequence[SnapshotEntry]) -> SnapshotEntry:
    """The newest backup that has looked for gaps, else the newest. One that has not closes none."""
    recorded = (entry for entry in series if entry.records_gaps)
    return next(
        (entry for entry in recorded if all(gap.code != NOT_COMPARED for gap in entry.gaps)), series[0]
    )


def current_gaps(series: Sequence[SnapshotEntry]) -> tuple[BackupGap, ...]:
    """Those that no backup of the series has closed."""
    return tuple(dict.fromkeys((*series[0].gaps, *last_compared(series).gaps)))


def open_gaps(found: Sequence[SnapshotEntry]) -> list[BackupGap]:
    """The current gaps that nobody has accepted, of each series that goes on."""
    gaps = (gap for series in _going_on(found) for gap in current_gaps(series))
    return list({gap.id: gap for gap in gaps if not gap.accepted}.values())


def needed_for_gaps(found: Sequence[SnapshotEntry]) -> dict[str, str]:
    """The ids of the backups that a prune must keep, each with the reason."""
    needed: dict[str, str] = {}
    for series in _going_on(found):
        for gap in (gap for gap in current_gaps(series) if not gap.accepted):
            needed.setdefault(gap.last_without, f"last without gap {gap.id}")
            if gap not in series[0].gaps:
                needed.setdefault(last_compared(series).snapshot.id, f"records gap {gap.id}")
    return needed


def _going_on(found: Sequence[SnapshotEntry]) -> Iterator[list[SnapshotEntry]]:
    if not any(entry.gaps for entry in found):
        return
    named: dict[tuple[str, str], list[SnapshotEntry]] = defaultdict(list)
    for entry in found:
        if entry.proven and entry.snapshot.tags.type == SnapshotType.BACKUP:
            named[entry.snapshot.tags.engine, entry.snapshot.path].append(entry)
    for own in chain.from_iterable(map(_namesakes, named.values())):
        yield from (series for series in by_selection(own).values() if not has_ended(series, own))


def _namesakes(backups: Sequence[SnapshotEntry]) -> Iterator[list[SnapshotEntry]]:
    while backups:
        yield (own := own_backups(backups, backups[0].snapshot.tags.identity))
        seen = {entry.snapshot.tags.identity for entry in own}
        backups = [entry for entry in backups if entry.snapshot.tags.identity not in seen]


def has_ended(series: Sequence[SnapshotEntry], own: Sequence[SnapshotEntry]) -> bool:
    """Whether jobs made it, and since its last backup all of them have gone on with other selections."""
    jobs = {entry.snapshot.tags.schedule_name for entry in series} - {""}
    return bool(jobs) and jobs <= {entry.snapshot.tags.schedule_name for entry in own[: own.index(series[0])]}
