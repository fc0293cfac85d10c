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

from hasteward.domain.hosts.machine import differ_in_domain
from hasteward.domain.snapshots import order
from hasteward.domain.snapshots.identity import IdentityMatch, from_tag, match_identity
from hasteward.domain.snapshots.tags import Snapshot

#: a backup with less than this fraction of another backup's size counts as much smaller
SHRINK_RATIO = 0.5


def series_of(snapshot: Snapshot) -> Hashable:
    """Return the key that groups snapshots by cluster name, type and selection.

    The key does not separate clusters that share a name; only their identifiers do.
    """
    tags = snapshot.tags
    return tags.engine, tags.namespace, tags.cluster, tags.type, tags.selection


def source_of(snapshot: Snapshot) -> Hashable:
    """Return the key that groups the snapshots under one cluster name, whatever their selection.

    The namespace and the cluster name are part of the path.
    """
    return snapshot.tags.engine, snapshot.tags.type, snapshot.path


@dataclass(slots=True)
class _IdentitySpan:
    """The times of the first and the last backup that had the tag `identity`."""

    identity: str
    first: float
    last: float


def lineages(backups: Iterable[tuple[float, str]], *, for_removal: bool = False) -> list[set[str]]:
    """Group the identity tags of backups under one name into one set for each real cluster.

    `backups` are pairs of time and identity tag, oldest first. Two tags that share some identifiers are one
    cluster if one follows the other, as after a major upgrade. If both were backed up in the same period, one
    is a clone, and they are kept apart.

    A tag that only lacks identifiers, because they could not be read, joins the cluster that it does not
    contradict. For a prune (`for_removal`) that is too uncertain if their periods overlap.
    """
    spans: dict[str, _IdentitySpan] = {}
    for time, identity in backups:
        if identity not in spans:
            spans[identity] = _IdentitySpan(identity, first=time, last=time)
        spans[identity].last = time
    clusters: list[list[_IdentitySpan]] = []
    for span in sorted(spans.values(), key=lambda span: (span.first, -span.last)):
        candidates = [cluster for cluster in clusters if _continues(span, cluster, for_removal=for_removal)]
        if not for_removal:
            # Prefer the cluster with the most recent backup, because gaps are carried over from it.
            candidates.sort(key=lambda cluster: max(earlier.last for earlier in cluster))
        if candidates:
            candidates[-1].append(span)
        else:
            clusters.append([span])
    return [{span.identity for span in cluster} for cluster in clusters]


def _continues(span: _IdentitySpan, cluster: Sequence[_IdentitySpan], *, for_removal: bool) -> bool:
    """Return whether `span`, a period of backups with one identity tag, belongs to `cluster`'s earlier ones.

    It does not if all comparable identifiers differ. Nor does it if some identifiers differ and both were
    backed up during the same period, which indicates a clone. For a prune (`for_removal`), any overlap in
    time separates them, so that one cluster's backups never displace another's.
    """
    identifiers = from_tag(span.identity)
    newest = max(cluster, key=lambda earlier: earlier.last)
    if not for_removal and match_identity(from_tag(newest.identity), identifiers) is IdentityMatch.OTHER:
        return False  # a backup must not close the gaps of a backup that it has no identifier in common with
    cluster_identifiers: dict[str, str] = {}
    for earlier in cluster:
        earlier_identifiers = from_tag(earlier.identity)
        differs = match_identity(earlier_identifiers, identifiers) in {
            IdentityMatch.CHANGED,
            IdentityMatch.OTHER,
        }
        if differ_in_domain(earlier_identifiers, identifiers):
            return False
        overlaps = earlier.last >= span.first
        if overlaps and (differs or for_removal):
            return False
        cluster_identifiers.update(earlier_identifiers)
    return match_identity(cluster_identifiers, identifiers) is not IdentityMatch.OTHER


def predecessors(
    backups: Iterable[Snapshot], position: Callable[[Snapshot], order.Times] = order.position
) -> dict[str, Snapshot]:
    """Find the backups of recreated or emptied clusters that do not have their former data back yet.

    Returns a map from the id of each such backup to the predecessor's last backup. `position` is the sort key
    for the order in which backups were made.
    """
    series: dict[Hashable, list[Snapshot]] = defaultdict(list)
    for backup in sorted(backups, key=position):
        series[series_of(backup), backup.path].append(backup)
    by_id: dict[str, Snapshot] = {}
    for series_backups in series.values():
        by_id.update(_predecessors_of_recreated(series_backups, position))
        by_id.update(_predecessors_of_emptied(series_backups))
    return by_id


def _predecessors_of_emptied(backups: Sequence[Snapshot]) -> Iterator[tuple[str, Snapshot]]:
    """Yield the id of each empty backup, with the last earlier backup that had data.

    `backups` are oldest first. An earlier backup that is known to be of another cluster is passed over.
    """
    last_with_data: dict[str, Snapshot] = {}
    for backup in backups:
        if not backup.empty:
            last_with_data.pop(backup.tags.identity, None)  # so that the newest stays last
            last_with_data[backup.tags.identity] = backup
            continue
        for earlier in reversed(last_with_data.values()):
            if match_identity(earlier.identifiers, backup.identifiers) is not IdentityMatch.OTHER:
                yield backup.id, earlier
                break


def _predecessors_of_recreated(
    backups: Sequence[Snapshot], position: Callable[[Snapshot], order.Times]
) -> Iterator[tuple[str, Snapshot]]:
    """Yield the id of each backup of a recreated cluster that lacks data, with its predecessor's last backup.

    `backups` have one cluster name, and are oldest first. Once a cluster has a backup that is neither empty
    nor much smaller, it has caught up, and can itself be the predecessor of a later cluster.
    """
    by_identity: dict[str, list[Snapshot]] = defaultdict(list)
    for backup in backups:
        by_identity[backup.tags.identity].append(backup)
    final_backups: list[Snapshot] = []
    for cluster_backups in by_identity.values():
        first = cluster_backups[0]
        # A cluster that was still backed up after `first` only shares the name, and is not a predecessor.
        candidates = [
            final
            for final in final_backups
            if position(final) < position(first)
            and match_identity(final.identifiers, first.identifiers) is not IdentityMatch.SAME
            and not differ_in_domain(final.identifiers, first.identifiers)
        ]
        for backup in cluster_backups:
            with_more_data = [final for final in candidates if _lacks_data(backup, final)]
            if not with_more_data:
                non_empty = [snapshot for snapshot in cluster_backups if not snapshot.empty]
                final_backups += non_empty[-1:]
                break
            yield backup.id, max(with_more_data, key=position)


def _lacks_data(backup: Snapshot, earlier: Snapshot) -> bool:
    """Return whether `backup` is empty, or known to be much smaller than `earlier`."""
    if backup.empty:
        return True
    return backup.size is not None and backup.size < (earlier.size or 0) * SHRINK_RATIO
