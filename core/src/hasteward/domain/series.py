"""A series is the backups of one cluster with one selection, for ``latest``, retention, gaps and status.

A name does not identify a cluster; `lineages` decides which backups under one name are of the same cluster.

A selection is what an engine was asked to save, if that is not the whole cluster. A cluster that was lost and
created again has the same name, but other identifiers: it is the successor of the lost one. A server that
held no data at all counts as a successor also if its identifiers are the same, or missing.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Hashable, Iterable, Iterator, Sequence
from dataclasses import dataclass

from hasteward.domain import order
from hasteward.domain.identity import IdentityMatch, from_tag, kinship
from hasteward.domain.tags import Snapshot

#: a backup with less than this part of the size of another is much smaller
SMALL = 0.5


def series_of(snapshot: Snapshot) -> Hashable:
    """What the snapshots of a series have in common. Clusters of one name differ in their identifiers."""
    tags = snapshot.tags
    return tags.engine, tags.namespace, tags.cluster, tags.type, tags.selection


def source_of(snapshot: Snapshot) -> Hashable:
    """What all series under one name have in common. The path has the namespace and the name."""
    return snapshot.tags.engine, snapshot.tags.type, snapshot.path


@dataclass(slots=True)
class _Span:
    """From when to when backups had the tag `identity`."""

    identity: str
    first: float
    last: float


def lineages(backups: Iterable[tuple[float, str]], *, for_removal: bool = False) -> list[set[str]]:
    """Group the tags `identity` by cluster. `backups` are the time and the tag of each, oldest first.

    A cluster keeps some of its identifiers in a change, such as a major upgrade. So does a clone, but the
    original is still backed up beside it. A backup with fewer identifiers, because they could not be read,
    belongs to the cluster that it does not contradict; `for_removal` that is too unsure, and it counts apart.
    """
    spans: dict[str, _Span] = {}
    for time, identity in backups:
        spans.setdefault(identity, _Span(identity, time, time)).last = time
    clusters: list[list[_Span]] = []
    for span in sorted(spans.values(), key=lambda span: (span.first, -span.last)):
        candidates = [cluster for cluster in clusters if _continues(span, cluster, for_removal=for_removal)]
        if not for_removal:
            # Gaps are carried on from the most recent backups.
            candidates.sort(key=lambda cluster: max(earlier.last for earlier in cluster))
        if candidates:
            candidates[-1].append(span)
        else:
            clusters.append([span])
    return [{span.identity for span in cluster} for cluster in clusters]


def _continues(span: _Span, cluster: Sequence[_Span], *, for_removal: bool) -> bool:
    identifiers = from_tag(span.identity)
    newest = max(cluster, key=lambda earlier: earlier.last)
    if not for_removal and kinship(from_tag(newest.identity), identifiers) is IdentityMatch.OTHER:
        return False  # a backup must not close the gaps of a backup that it has no identifier in common with
    known: dict[str, str] = {}
    for earlier in cluster:
        theirs = from_tag(earlier.identity)
        differs = kinship(theirs, identifiers) in {IdentityMatch.CHANGED, IdentityMatch.OTHER}
        if earlier.last >= span.first and (differs or for_removal):
            return False
        known.update(theirs)
    return kinship(known, identifiers) is not IdentityMatch.OTHER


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
