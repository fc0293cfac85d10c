"""A series is what retention and ``latest`` count together: the backups of one cluster with one selection.

A selection is what an engine was asked to save, if that is not the whole cluster. A cluster that was lost and
created again has the same name, but other identifiers: it is the successor of the lost one. A server that
held no data at all counts as a successor also if its identifiers are the same, or missing.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Hashable, Iterable, Iterator, Sequence

from hasteward.domain import order
from hasteward.domain.identity import IdentityMatch, kinship
from hasteward.domain.tags import Snapshot

#: a backup with less than this part of the size of another is much smaller
SMALL = 0.5


def series_of(snapshot: Snapshot) -> Hashable:
    """What the snapshots of a series have in common. Clusters of one name differ in their identifiers."""
    tags = snapshot.tags
    return tags.engine, tags.namespace, tags.cluster, tags.type, tags.selection


def predecessors(
    backups: Iterable[Snapshot], position: Callable[[Snapshot], order.Times] = order.position
) -> dict[str, Snapshot]:
    """The backups of successors that do not have the data of their predecessor yet, by id; each with the last
    backup of that predecessor.
    """
    series: dict[Hashable, list[Snapshot]] = defaultdict(list)
    for backup in sorted(backups, key=position):
        series[series_of(backup), backup.path].append(backup)
    return dict(pair for own in series.values() for pair in (*_succession(own, position), *_emptied(own)))


def _emptied(backups: Sequence[Snapshot]) -> Iterator[tuple[str, Snapshot]]:
    """Each empty backup with the last one that had data, and may be of the same cluster."""
    full: dict[str, Snapshot] = {}
    for backup in backups:
        if not backup.empty:
            full.pop(backup.tags.identity, None)  # so that the newest stays last
            full[backup.tags.identity] = backup
            continue
        for last in reversed(full.values()):
            if kinship(last.identifiers, backup.identifiers) is not IdentityMatch.OTHER:
                yield backup.id, last
                break


def _succession(
    backups: Sequence[Snapshot], position: Callable[[Snapshot], order.Times]
) -> Iterator[tuple[str, Snapshot]]:
    clusters: dict[str, list[Snapshot]] = defaultdict(list)
    for backup in backups:
        clusters[backup.tags.identity].append(backup)
    ends: list[Snapshot] = []
    for own in clusters.values():
        # a cluster that is still backed up is a namesake, not a predecessor
        before = [
            end
            for end in ends
            if position(end) < position(own[0])
            and kinship(end.identifiers, own[0].identifiers) is not IdentityMatch.SAME
        ]
        for one in own:
            fuller = [end for end in before if _lacks_data(one, end)]
            if not fuller:
                ends += [backup for backup in own if not backup.empty][-1:]
                break
            yield one.id, max(fuller, key=position)


def _lacks_data(backup: Snapshot, earlier: Snapshot) -> bool:
    return backup.empty or (backup.size is not None and backup.size < (earlier.size or 0) * SMALL)
