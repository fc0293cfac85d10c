"""Find out which backups are damaged and which are intact."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Sequence
from dataclasses import dataclass
from enum import StrEnum

from hasteward.domain.records import short
from hasteward.domain.snapshot import PROOF, Snapshot, SnapshotEntry, SnapshotType, entries, manifest_path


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
    """A backup that cannot be restored. `snapshot` is that of the manifest if the data
    snapshot is missing.
    """

    snapshot: Snapshot
    lack: DamagedPart


def damaged(
    snapshots: Sequence[Snapshot],
    broken: Collection[str],
    *,
    no_index: bool = False,
    seen: Collection[str] = (),
) -> list[DamagedBackup]:
    """The damaged backups, newest first. `broken` are the ids of snapshots that have unreadable files.

    A manifest is saved first, so one without data may be of a run that never became a backup. It only counts
    if the backup is known to have existed: it has a verdict, or the manifest's `short` id is among `seen`.
    """
    # snapshots with the same tree share their files, and so the damage
    trees = {one.tree for one in snapshots if one.id in broken}
    found = [
        DamagedBackup(entry.snapshot, lack)
        for entry in entries(snapshots)
        if (lack := DamagedPart.INDEX if no_index else _lack(entry, trees))
    ]
    tried = {one.tags.subject.partition("-")[2] for one in snapshots if one.tags.type == SnapshotType.VERDICT}
    found += [
        DamagedBackup(one, DamagedPart.SNAPSHOT)
        for one in orphaned_manifests(snapshots)
        if short(one.id) in seen or one.tree in tried
    ]
    return sorted(found, key=lambda one: (one.snapshot.time, one.snapshot.id), reverse=True)


def _lack(entry: SnapshotEntry, trees: Collection[str]) -> DamagedPart | None:
    if entry.snapshot.tree in trees:
        return DamagedPart.DATA
    if entry.proven:
        return DamagedPart.MANIFEST if entry.manifest_tree in trees else None
    return DamagedPart.MANIFEST if entry.snapshot.tags.proof == PROOF else None


def orphaned_manifests(snapshots: Sequence[Snapshot]) -> list[Snapshot]:
    """Manifests whose data snapshot is missing."""
    there = {(one.tags.run, manifest_path(one.path)) for one in snapshots}
    return [
        one
        for one in snapshots
        if one.tags.type == SnapshotType.MANIFEST and (one.tags.run, one.path) not in there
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
    """The backups of each cluster. Snapshots without the proof tag, for example of other
    tools, do not count, nor do trees that never got a manifest.
    """
    lacks = {one.snapshot.id: one for one in lacking}
    gone = [one.snapshot for one in lacks.values() if one.lack is DamagedPart.SNAPSHOT]
    made: dict[tuple[str, str, str], list[Snapshot]] = {}
    there = [one.snapshot for one in entries(snapshots) if one.proven or one.snapshot.tags.proof == PROOF]
    for one in (*there, *gone):
        made.setdefault((one.tags.engine, one.tags.namespace, one.tags.cluster), []).append(one)
    return [
        ClusterBackups(*name, len(found), tuple(one for one in found if one.id not in lacks))
        for name, found in sorted(made.items())
    ]
