"""Find the manifests, verdicts and records that no backup needs any more.

The lists of snapshots have the records of all clusters, but only the backups of the clusters being pruned.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Iterator, Sequence
from datetime import datetime

from hasteward.domain.recovery.timeline import doubt_id, name_of_end
from hasteward.domain.snapshots.damage import open_records
from hasteward.domain.snapshots.forks import branch_id
from hasteward.domain.snapshots.gaps import LASTING, accepted_ids, stored_gaps
from hasteward.domain.snapshots.listing import METADATA_TYPES, Snapshot, SnapshotType, manifest_path
from hasteward.domain.snapshots.log_chains import log_chains
from hasteward.domain.snapshots.log_pieces import BreakRecord, LogPiece
from hasteward.domain.snapshots.pins import Pin, standing_pins, unexpired_pins


def leftovers(snapshots: Sequence[Snapshot]) -> set[str]:
    """Return the ids of the manifests, verdicts and records that can be removed.

    These are the manifests and verdicts whose backup is not in `snapshots`, all checks but the last, the
    records of damage that is resolved, the acceptances of gaps that no backup has, and the records of breaks
    in chains that are gone.
    """
    data = [snapshot for snapshot in snapshots if snapshot.tags.type not in METADATA_TYPES]
    needed_manifests = {(snapshot.tags.run, manifest_path(snapshot.path)) for snapshot in data}
    trees = {snapshot.tree for snapshot in data}
    ids = _older_checks(snapshots) | _resolved_damage(snapshots) | _breaks_without_chain(snapshots)
    ids.update(_needless_acceptances(snapshots, needed_manifests))
    for snapshot in snapshots:
        tags = snapshot.tags
        if tags.type == SnapshotType.MANIFEST and (tags.run, snapshot.path) not in needed_manifests:
            ids.add(snapshot.id)
        elif tags.type == SnapshotType.VERDICT:
            verified_tree = tags.subject.partition("-")[0]
            if verified_tree not in trees:
                ids.add(snapshot.id)
    return ids


def spent_pins(snapshots: Sequence[Snapshot], days: Callable[[Snapshot], int], now: datetime) -> set[str]:
    """Return the ids of the pin records that can be removed.

    A pin protects the last backup before a loss of data from pruning. It is spent if a person has accepted
    the loss, if the loss has recurred twice, or if it has expired and its backup is gone. `days` returns how
    long pins last for the cluster of a backup. A cluster without backups in `snapshots` is not being pruned,
    so its pins stay.
    """
    by_cluster: dict[str, list[Snapshot]] = defaultdict(list)
    for snapshot in snapshots:
        if snapshot.tags.type == SnapshotType.BACKUP:
            by_cluster[f"{snapshot.tags.engine}/{snapshot.cluster}"].append(snapshot)
    standing = standing_pins(snapshots, accepted_ids(snapshots))
    spent = set()
    for record in snapshots:
        pin = Pin.of(record)
        backups = by_cluster[record.tags.subject]
        if pin is None or record.tags.reason or not backups:  # a hold has a reason
            continue
        # While the backup exists, a prune with a longer period may still need the pin.
        has_backup = any(pin.names(backup) for backup in backups)
        is_needed = has_backup or unexpired_pins([pin], days(backups[0]), now)
        if record.id not in standing or not is_needed:
            spent.add(record.id)
    return spent


def _older_checks(snapshots: Sequence[Snapshot]) -> set[str]:
    """Return the ids of all records of checks except the newest."""
    checks = [snapshot for snapshot in snapshots if snapshot.tags.type == SnapshotType.CHECK]
    checks.sort(key=lambda check: (check.time, check.id))
    return {check.id for check in checks[:-1]}


def _resolved_damage(snapshots: Sequence[Snapshot]) -> set[str]:
    """Return the ids of the records of damage that is no longer open."""
    damage = {snapshot.id for snapshot in snapshots if snapshot.tags.type == SnapshotType.DAMAGE}
    return damage - {record.id for record in open_records(snapshots)}


def _breaks_without_chain(snapshots: Sequence[Snapshot]) -> set[str]:
    """Return the ids of the records of breaks whose chain has no piece left, not even a damaged one."""
    breaks = {snapshot: record for snapshot in snapshots if (record := BreakRecord.of(snapshot))}
    if not breaks:
        return set()
    chains = {
        (snapshot.tags.subject, piece.chain) for snapshot in snapshots if (piece := LogPiece.of(snapshot))
    }
    return {
        snapshot.id
        for snapshot, record in breaks.items()
        if (snapshot.tags.subject, record.chain) not in chains
    }


def _needless_acceptances(
    snapshots: Sequence[Snapshot], needed_manifests: set[tuple[str, str]]
) -> Iterator[str]:
    """Yield the ids of the records of accepted gaps, if no remaining backup has any of these gaps.

    `needed_manifests` are the run and the path of each remaining backup's manifest. The records of a cluster
    without such a manifest are left alone, because that cluster is not being pruned. So are those that hold
    for later backups too.
    """
    gaps_by_cluster: dict[str, set[str]] = defaultdict(set)
    for manifest in snapshots:
        if (manifest.tags.run, manifest.path) in needed_manifests:
            cluster = f"{manifest.tags.engine}/{manifest.cluster}"
            gaps_by_cluster[cluster].update(gap.id for gap in stored_gaps(manifest))
            gaps_by_cluster[cluster].update([branch_id(manifest), doubt_id(manifest.tags.run)])
    for chain in log_chains(snapshots):
        if chain.cluster in gaps_by_cluster:
            gaps_by_cluster[chain.cluster].update(doubt_id(name_of_end(part)) for part in chain.endings())
    for record in snapshots:
        accepted = accepted_ids([record])
        cluster = record.tags.subject
        if record.tags.reason == LASTING:
            continue
        if accepted and cluster in gaps_by_cluster and accepted.isdisjoint(gaps_by_cluster[cluster]):
            yield record.id
