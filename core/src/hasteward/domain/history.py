"""Which backups belong together, as far as gaps are concerned. All lists are newest first."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence

from hasteward.domain.gaps import BackupGap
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


def newest_by_selection(own: Iterable[SnapshotEntry]) -> dict[str, SnapshotEntry]:
    """The newest backup of each series of one cluster, by the tag `selection`."""
    newest: dict[str, SnapshotEntry] = {}
    for entry in own:
        newest.setdefault(entry.snapshot.tags.selection, entry)
    return newest


def open_gaps(found: Iterable[SnapshotEntry]) -> list[BackupGap]:
    """The gaps that nobody has accepted, in the newest backup of each series that goes on."""
    named: dict[tuple[str, str], list[SnapshotEntry]] = defaultdict(list)
    for entry in found:
        if entry.proven and entry.snapshot.tags.type == SnapshotType.BACKUP:
            named[entry.snapshot.tags.engine, entry.snapshot.path].append(entry)
    newest = (entry for backups in named.values() for entry in _going_on(backups))
    return list({gap.id: gap for entry in newest for gap in entry.gaps if not gap.accepted}.values())


def _going_on(backups: Sequence[SnapshotEntry]) -> Iterator[SnapshotEntry]:
    """A series has ended if jobs made it, and all of them have gone on with other selections."""
    while backups:
        own = own_backups(backups, backups[0].snapshot.tags.identity)
        scheduled = [entry.snapshot.tags for entry in reversed(own) if entry.snapshot.tags.schedule_name]
        current = {tags.schedule_name: tags.selection for tags in scheduled}.values()
        for selection, entry in newest_by_selection(own).items():
            if selection in current or not entry.snapshot.tags.schedule_name:
                yield entry
        seen = {entry.snapshot.tags.identity for entry in own}
        backups = [entry for entry in backups if entry.snapshot.tags.identity not in seen]
