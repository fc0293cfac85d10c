"""A series is what retention and ``latest`` count together: the backups of one cluster with one selection.

A selection is what an engine was asked to save, if that is not the whole cluster. A cluster that was lost and
created again has the same name, but other identifiers: it is the successor of the lost one.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Hashable, Iterable, Iterator, Sequence

from hasteward.domain.identity import IdentityMatch, kinship
from hasteward.domain.tags import Snapshot

#: a backup with less than this part of the size of another is much smaller
SMALL = 0.5


def series_of(snapshot: Snapshot) -> Hashable:
    """What the snapshots of a series have in common. Clusters of one name differ in their identifiers."""
    tags = snapshot.tags
    return tags.engine, tags.namespace, tags.cluster, tags.type, tags.selection


def predecessors(backups: Iterable[Snapshot]) -> dict[str, Snapshot]:
    """The backups of successors that do not have the data of their predecessor yet, by id; each with the last
    backup of that predecessor.
    """
    found: dict[Hashable, dict[str, list[Snapshot]]] = defaultdict(lambda: defaultdict(list))
    for one in sorted(backups, key=lambda one: one.time):
        found[series_of(one), one.path][one.tags.identity].append(one)
    return {id_: last for clusters in found.values() for id_, last in _succession(clusters.values())}


def _succession(clusters: Iterable[Sequence[Snapshot]]) -> Iterator[tuple[str, Snapshot]]:
    """`clusters` are in the order of their first backups."""
    ends: list[Snapshot] = []
    for own in clusters:
        # a cluster that is still backed up is a namesake, not a predecessor
        before = [
            end
            for end in ends
            if end.time < own[0].time
            and kinship(end.identifiers, own[0].identifiers) is not IdentityMatch.SAME
        ]
        for one in own:
            fuller = [end for end in before if _lacks_data(one, end)]
            if not fuller:
                ends.append(own[-1])
                break
            yield one.id, max(fuller, key=lambda end: end.time)


def _lacks_data(backup: Snapshot, earlier: Snapshot) -> bool:
    if earlier.empty:
        return False
    return backup.empty or (backup.size is not None and backup.size < (earlier.size or 0) * SMALL)
