"""Find the backups that one repository has and another lacks.

A copied snapshot has a new id, but the same time, tree, path and tags. A backup is copied together with its
manifest, its verdicts, and the records that pin it, accept its gaps or retire its series. The data comes
last, so that it never exists without its manifest. Holds and their releases come before all backups.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Hashable, Sequence
from dataclasses import dataclass, field, replace
from datetime import datetime

from hasteward.domain.recovery.timeline import doubt_id
from hasteward.domain.snapshots.gaps import accepted_ids
from hasteward.domain.snapshots.listing import Snapshot, SnapshotEntry, SnapshotFilter, SnapshotType, entries
from hasteward.domain.snapshots.pins import DEFAULT_DAYS, Pin, standing_pins
from hasteward.domain.snapshots.verdict import verdict_subject
from hasteward_commands.holds import BackupKey, Holds


@dataclass(frozen=True, slots=True)
class MissingBackup:
    """A backup that the target lacks at least in part. `parts` are the snapshots to copy, in this order."""

    backup: Snapshot
    parts: tuple[Snapshot, ...]
    proven: bool = field(default=False, compare=False)


def missing_backups(
    source: Sequence[Snapshot],
    target: Sequence[Snapshot],
    wanted: SnapshotFilter,
    since: datetime | None = None,
    bases: Collection[str] = (),
    *,
    held: Collection[str] = (),
) -> tuple[list[MissingBackup], int]:
    """Return the backups to copy to `target`, newest first, and the number that are complete there already.

    A backup is complete with its data, its manifest, its verdicts, and the records that pin it, accept its
    gaps or retire its series. Only backups of `source` that match `wanted` and are not older than `since`
    count, and the `bases` (ids) of saved logs at any age. Recovered snapshots count only if their type is
    asked for, and base backups only if they are among the `bases`. Those that are `held` (ids) count at any
    age, and as backups if they are recovered or imported. An import counts only while it is held.
    """
    present = {copy_key(snapshot) for snapshot in target}
    by_id = {snapshot.id: snapshot for snapshot in source}
    verdicts = _by_subject(source, {SnapshotType.VERDICT})
    records = _by_subject(source, {SnapshotType.ACCEPTED, SnapshotType.RETIRED})
    pins = _lacking_pins(source, present)
    missing = []
    complete = 0
    for entry in entries(source):
        backup = entry.snapshot
        is_present = copy_key(backup) in present
        cluster_records = records.get(f"{backup.tags.engine}/{backup.cluster}", ())
        related = [record for record in cluster_records if _is_about(record, entry)]
        related += _pins_to_copy(backup, pins[backup.path], is_present=is_present)
        new_records = [record for record in related if copy_key(record) not in present]
        # A record may be much newer than its backup, so an old copy still receives new records.
        is_old = since is not None and backup.time < since and not (new_records and is_present)
        if is_old and backup.id not in bases and backup.id not in held:
            continue
        if not _is_wanted(backup, wanted, bases, held):
            continue
        own_verdicts = verdicts[verdict_subject(backup.tree, entry.manifest_tree)]
        proof = [by_id[entry.manifest_id], *own_verdicts] if entry.proven else []
        parts = tuple(part for part in (*new_records, *proof, backup) if copy_key(part) not in present)
        # several backups may share a record, which is copied only once
        present.update(map(copy_key, new_records))
        if parts:
            missing.append(MissingBackup(backup, parts, entry.proven))
        else:
            complete += 1
    return missing, complete


def _is_wanted(
    backup: Snapshot, wanted: SnapshotFilter, bases: Collection[str], held: Collection[str]
) -> bool:
    if backup.tags.type == SnapshotType.BASE:
        return backup.id in bases
    if backup.id in held:
        return _matches_when_held(backup, wanted)
    is_passing = backup.is_imported or (backup.is_recovered and not wanted.type)
    return wanted.matches(backup) and not is_passing


def _matches_when_held(backup: Snapshot, wanted: SnapshotFilter) -> bool:
    """Return whether a snapshot matches, if recovered and imported snapshots count as backups."""
    if wanted.type == SnapshotType.BACKUP and (backup.is_recovered or backup.is_imported):
        return replace(wanted, type="").matches(backup)
    return wanted.matches(backup)


def held_backups(source: Sequence[Snapshot], target: Sequence[Snapshot], now: datetime) -> set[str]:
    """Return the ids of the snapshots in `source` that are held, and that `target` has not released."""
    holds = Holds([*source, *target])
    return {snapshot.id for snapshot in source if holds.in_force(snapshot, now)}


def missing_holds(
    source: Sequence[Snapshot], target: Sequence[Snapshot], wanted: SnapshotFilter, new: Sequence[Snapshot]
) -> list[Snapshot]:
    """Return the records of holds and releases that `target` lacks for its backups, and for the `new` ones.

    The source may have pruned a backup since its release, so the target's backups decide.
    """
    holds = Holds([*source, *target])
    present = {copy_key(snapshot) for snapshot in target}
    backups = {BackupKey.of(backup) for backup in (*target, *new) if _matches_when_held(backup, wanted)}
    records = []
    for record in source:
        hold = holds.to_copy(record)
        if hold and hold.backup in backups and copy_key(record) not in present:
            records.append(record)
    return records


def _by_subject(snapshots: Sequence[Snapshot], types: set[str]) -> defaultdict[str, list[Snapshot]]:
    """Group the records of these types by their subject tag."""
    groups = defaultdict(list)
    for snapshot in snapshots:
        if snapshot.tags.type in types:
            groups[snapshot.tags.subject].append(snapshot)
    return groups


def _pins_to_copy(
    backup: Snapshot, pins: Sequence[tuple[Snapshot, Pin]], *, is_present: bool
) -> list[Snapshot]:
    """Return the pin records that must be copied with `backup`.

    A pin protects the last backup before a data loss from pruning. A backup's own pins are always copied. If
    it is new to the target (not `is_present`), so are the pins that were in force when it was taken:
    otherwise the new copy would let a prune remove the target's older backup, which still has the lost data.
    """
    records = []
    for record, pin in pins:
        displaces = not is_present and record.time <= backup.time < pin.until(DEFAULT_DAYS)
        if pin.names(backup) or displaces:
            records.append(record)
    return records


def _lacking_pins(
    source: Sequence[Snapshot], present: set[Hashable]
) -> dict[str, list[tuple[Snapshot, Pin]]]:
    """Return the unreleased pins that the target lacks, with their records, by the path of the backup.

    A pin protects a backup from pruning. `present` holds the `copy_key` of each snapshot in the target.
    """
    standing = standing_pins(source, accepted_ids(source))
    pins = defaultdict(list)
    for record in source:
        pin = standing.get(record.id)
        if pin and copy_key(record) not in present:
            pins[pin.path].append((record, pin))
    return pins


def _is_about(record: Snapshot, entry: SnapshotEntry) -> bool:
    """Return whether a record retires the backup's series or accepts one of the backup's gaps."""
    if record.tags.type == SnapshotType.RETIRED:
        return record.tags.selection == entry.snapshot.tags.selection and entry.snapshot.time <= record.time
    accepted = accepted_ids([record])
    return doubt_id(entry.snapshot.tags.run) in accepted or any(gap.id in accepted for gap in entry.gaps)


def not_arrived(copied: Sequence[MissingBackup], target: Sequence[Snapshot]) -> list[Snapshot]:
    """Return the backups that `target` still lacks after the copy, or that have lost their manifest."""
    target_entries = list(entries(target))
    present = {copy_key(entry.snapshot) for entry in target_entries}
    with_manifest = {copy_key(entry.snapshot) for entry in target_entries if entry.proven}

    def has_arrived(copy: MissingBackup) -> bool:
        candidates = with_manifest if copy.proven else present
        return copy_key(copy.backup) in candidates

    return [copy.backup for copy in copied if not has_arrived(copy)]


def copy_key(snapshot: Snapshot) -> Hashable:
    """Return a key that is equal for a snapshot and its copies, whose ids differ."""
    return snapshot.time, snapshot.tree, snapshot.path, snapshot.tags
