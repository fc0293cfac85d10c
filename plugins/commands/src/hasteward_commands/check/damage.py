"""Find out which backups are damaged and which are intact."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Sequence
from dataclasses import dataclass
from enum import StrEnum

from hasteward.domain.snapshots.damage import shorten_id
from hasteward.domain.snapshots.listing import (
    PROOF,
    Snapshot,
    SnapshotEntry,
    SnapshotType,
    entries,
    manifest_path,
)
from hasteward.domain.snapshots.log_chains import made_at
from hasteward_commands.removals import announced_removals


class DamagedPart(StrEnum):
    """What is damaged or missing."""

    #: a part of its data
    DATA = "data"
    #: the manifest; the data may be complete
    MANIFEST = "manifest"
    #: the snapshot itself; only its manifest is left
    SNAPSHOT = "snapshot"
    #: the repository's index, without which nothing can be read
    INDEX = "index"


@dataclass(frozen=True, slots=True)
class DamagedBackup:
    """A backup that cannot be restored. If its data snapshot is missing, `snapshot` is its manifest."""

    snapshot: Snapshot
    lack: DamagedPart


def find_damaged_backups(
    snapshots: Sequence[Snapshot],
    broken: Collection[str],
    *,
    no_index: bool = False,
    seen: Collection[str] = (),
) -> list[DamagedBackup]:
    """Return the damaged backups, newest first.

    `broken` are the ids of snapshots with unreadable files. With `no_index`, the repository's index is
    damaged, and so is every backup.

    A manifest is saved first, so a manifest without data may be from a run that never became a backup. It
    counts only if the backup is known to have existed: `verify` has left a verdict on it, or its short id is
    in `seen`, the manifests that an earlier check saw with their data. It never counts if a prune has
    announced the removal of the backup.
    """
    # Snapshots with the same tree share their files, and so the damage.
    damaged_trees = {snapshot.tree for snapshot in snapshots if snapshot.id in broken}
    backups = []
    for entry in entries(snapshots):
        part = DamagedPart.INDEX if no_index else _damaged_part(entry, damaged_trees)
        if part:
            backups.append(DamagedBackup(entry.snapshot, part))
    verdicts = [snapshot for snapshot in snapshots if snapshot.tags.type == SnapshotType.VERDICT]
    # A copied verdict shows nothing, because a copy brings the verdict before the data.
    own_verdicts = [verdict for verdict in verdicts if not verdict.copied]
    # the part of a verdict's subject after the dash is the tree of the backup's manifest
    verified_manifest_trees = {verdict.tags.subject.partition("-")[2] for verdict in own_verdicts}
    being_removed = announced_removals(snapshots)
    for manifest in orphaned_manifests(snapshots):
        has_existed = shorten_id(manifest.id) in seen or manifest.tree in verified_manifest_trees
        if has_existed and shorten_id(manifest.id) not in being_removed:
            backups.append(DamagedBackup(manifest, DamagedPart.SNAPSHOT))
    return sorted(backups, key=lambda backup: (backup.snapshot.time, backup.snapshot.id), reverse=True)


def find_damaged_pieces(snapshots: Sequence[Snapshot], broken: Collection[str]) -> list[Snapshot]:
    """Return the damaged pieces of saved logs, oldest first. `broken` is as in `find_damaged_backups`."""
    damaged_trees = {snapshot.tree for snapshot in snapshots if snapshot.id in broken}
    pieces = [snapshot for snapshot in snapshots if snapshot.tags.type == SnapshotType.LOGS]
    return sorted((piece for piece in pieces if piece.tree in damaged_trees), key=made_at)


def _damaged_part(entry: SnapshotEntry, damaged_trees: Collection[str]) -> DamagedPart | None:
    """Return which part of a backup is damaged, or None if it is intact.

    A missing manifest counts only if the backup's proof tag says that it had a manifest.
    """
    if entry.snapshot.tree in damaged_trees:
        return DamagedPart.DATA
    if entry.proven:
        return DamagedPart.MANIFEST if entry.manifest_tree in damaged_trees else None
    return DamagedPart.MANIFEST if entry.snapshot.tags.proof == PROOF else None


def orphaned_manifests(snapshots: Sequence[Snapshot]) -> list[Snapshot]:
    """Return the manifests whose data snapshot is missing."""
    with_data = {(snapshot.tags.run, manifest_path(snapshot.path)) for snapshot in snapshots}
    return [
        snapshot
        for snapshot in snapshots
        if snapshot.tags.type == SnapshotType.MANIFEST and (snapshot.tags.run, snapshot.path) not in with_data
    ]


@dataclass(frozen=True, slots=True)
class ClusterBackups:
    """The backups of one cluster: the number that should exist, and the intact ones, newest first."""

    engine: str
    namespace: str
    cluster: str
    count: int
    whole: tuple[Snapshot, ...]


def by_cluster(snapshots: Sequence[Snapshot], lacking: Iterable[DamagedBackup]) -> list[ClusterBackups]:
    """Return, for each cluster, how many backups it should have and which of them are intact.

    `lacking` are the damaged backups. Snapshots without the proof tag, for example of other tools, do not
    count, nor do trees that never got a manifest.
    """
    damaged_by_id = {backup.snapshot.id: backup for backup in lacking}
    lost = [backup.snapshot for backup in damaged_by_id.values() if backup.lack is DamagedPart.SNAPSHOT]
    existing = [
        entry.snapshot for entry in entries(snapshots) if entry.proven or entry.snapshot.tags.proof == PROOF
    ]
    groups: dict[tuple[str, str, str], list[Snapshot]] = {}
    for snapshot in existing + lost:
        tags = snapshot.tags
        groups.setdefault((tags.engine, tags.namespace, tags.cluster), []).append(snapshot)
    clusters = []
    for (engine, namespace, cluster), backups in sorted(groups.items()):
        intact = tuple(backup for backup in backups if backup.id not in damaged_by_id)
        clusters.append(ClusterBackups(engine, namespace, cluster, count=len(backups), whole=intact))
    return clusters
