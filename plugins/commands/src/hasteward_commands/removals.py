"""The records in which a prune announces the backups that it is about to remove.

A prune removes a backup first and its manifest later, and holds no lock in between. To a check, a manifest
without its backup looks like a lost snapshot. The record tells the two apart, on every host, and also after
an interrupted prune. It goes with the last of the manifests that it names.

It also tells ``keep`` that its hold may come too late. A backup without a manifest is named by its own id.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Sequence
from datetime import datetime, timedelta

from hasteward.domain.snapshots.damage import shorten_id
from hasteward.domain.snapshots.listing import Snapshot, SnapshotEntry, SnapshotTags, SnapshotType, entries

#: manifests in one record; the kernel limits one argument to 128 KiB
_IDS_PER_RECORD = 4000
#: A prune that has waited this long announces its removals again.
RENEWAL = timedelta(minutes=10)
#: After this long, the prune of a record is taken to have ended, as restic does with the holder of a lock.
_LIFETIME = timedelta(minutes=30)


def announced_removals(snapshots: Iterable[Snapshot]) -> set[str]:
    """Return the shortened ids of the manifests whose backups a prune has set out to remove."""
    manifests: set[str] = set()
    for record in snapshots:
        if record.tags.type == SnapshotType.REMOVAL:
            manifests.update(record.tags.subject.split("+"))
    return manifests


def removal_records(snapshots: Sequence[Snapshot], backup_ids: Collection[str]) -> list[SnapshotTags]:
    """Return the tags of the records to save before the backups with these ids are removed."""
    manifests = sorted({_name(entry) for entry in entries(snapshots) if entry.snapshot.id in backup_ids})
    records = []
    for start in range(0, len(manifests), _IDS_PER_RECORD):
        subject = "+".join(manifests[start : start + _IDS_PER_RECORD])
        records.append(SnapshotTags("", "", "", SnapshotType.REMOVAL, subject=subject))
    return records


def removal_deadline(snapshots: Iterable[Snapshot], backup: SnapshotEntry) -> datetime | None:
    """Return until when a prune that has announced the backup's removal may still do it; None if none has."""
    records = (record for record in snapshots if _name(backup) in announced_removals([record]))
    return max((record.time + _LIFETIME for record in records), default=None)


def _name(backup: SnapshotEntry) -> str:
    return shorten_id(backup.manifest_id or backup.snapshot.id)


def finished_removals(snapshots: Sequence[Snapshot], leaving: Collection[str]) -> set[str]:
    """Return the ids of the records whose manifests are all gone, once the snapshots `leaving` are removed.

    `snapshots` must be those of all clusters, because a record may be that of another host's prune.
    """
    staying = {shorten_id(snapshot.id) for snapshot in snapshots if snapshot.id not in leaving}
    records = [snapshot for snapshot in snapshots if snapshot.tags.type == SnapshotType.REMOVAL]
    return {record.id for record in records if staying.isdisjoint(announced_removals([record]))}
