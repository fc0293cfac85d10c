"""The records in which a prune announces the backups that it is about to remove.

A prune removes a backup first and its manifest later, and holds no lock in between. To a check, a manifest
without its backup looks like a lost snapshot. The record tells the two apart, on every host, and also after
an interrupted prune. It goes with the last of the manifests that it names.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Sequence

from hasteward.domain.snapshots.damage import shorten_id
from hasteward.domain.snapshots.listing import Snapshot, SnapshotTags, SnapshotType, entries

#: manifests in one record; the kernel limits one argument to 128 KiB
_IDS_PER_RECORD = 4000
#: the snapshots by which a check knows that a backup has existed
_WITNESSES = frozenset({SnapshotType.CHECK, SnapshotType.DAMAGE, SnapshotType.VERDICT})


def announced_removals(snapshots: Iterable[Snapshot]) -> set[str]:
    """Return the shortened ids of the manifests whose backups a prune has set out to remove."""
    manifests: set[str] = set()
    for record in snapshots:
        if record.tags.type == SnapshotType.REMOVAL:
            manifests.update(record.tags.subject.split("+"))
    return manifests


def removal_records(snapshots: Sequence[Snapshot], backup_ids: Collection[str]) -> list[SnapshotTags]:
    """Return the tags of the records to save before the backups with these ids are removed.

    None is needed if no check could miss the backups, or if an earlier prune has announced them already.
    """
    if not any(snapshot.tags.type in _WITNESSES for snapshot in snapshots):
        return []
    removed = [entry for entry in entries(snapshots) if entry.proven and entry.snapshot.id in backup_ids]
    manifests = sorted({shorten_id(entry.manifest_id) for entry in removed} - announced_removals(snapshots))
    records = []
    for start in range(0, len(manifests), _IDS_PER_RECORD):
        subject = "+".join(manifests[start : start + _IDS_PER_RECORD])
        records.append(SnapshotTags("", "", "", SnapshotType.REMOVAL, subject=subject))
    return records


def finished_removals(snapshots: Sequence[Snapshot], leaving: Collection[str]) -> set[str]:
    """Return the ids of the records whose manifests are all gone, once the snapshots `leaving` are removed.

    `snapshots` must be those of all clusters, because a record may be that of another host's prune.
    """
    staying = {shorten_id(snapshot.id) for snapshot in snapshots if snapshot.id not in leaving}
    records = [snapshot for snapshot in snapshots if snapshot.tags.type == SnapshotType.REMOVAL]
    return {record.id for record in records if staying.isdisjoint(announced_removals([record]))}
