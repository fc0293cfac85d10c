"""Find the backups that one repository has and another lacks.

A copied snapshot has a new id, but the same time, tree, path and tags. A backup is copied together with its
manifest, its verdicts, and the records that pin it, accept its gaps or retire its series. The data comes
last, so that it never exists without its manifest.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Hashable, Sequence
from dataclasses import dataclass, field
from datetime import datetime

from hasteward.domain.gaps import accepted_ids
from hasteward.domain.pins import DEFAULT_DAYS, Pin
from hasteward.domain.snapshot import Snapshot, SnapshotEntry, SnapshotFilter, SnapshotType, entries
from hasteward.domain.verdict import subject


@dataclass(frozen=True, slots=True)
class MissingBackup:
    """A backup that the target lacks at least in part. `parts` are the snapshots to copy, in this order."""

    backup: Snapshot
    parts: tuple[Snapshot, ...]
    proven: bool = field(default=False, compare=False)


def lacking(
    source: Sequence[Snapshot],
    target: Sequence[Snapshot],
    wanted: SnapshotFilter,
    since: datetime | None = None,
) -> tuple[list[MissingBackup], int]:
    """The backups of `source` that match `wanted`, are not older than `since` and are not complete in
    `target`, newest first; and the number of those that are complete. Recovered snapshots count only if
    their type is asked for.
    """
    present = {_content(one) for one in target}
    by_id = {one.id: one for one in source}
    verdicts: dict[str, list[Snapshot]] = defaultdict(list)
    records: dict[str, list[Snapshot]] = defaultdict(list)
    for one in source:
        if one.tags.type == SnapshotType.VERDICT:
            verdicts[one.tags.subject].append(one)
        elif one.tags.type in {SnapshotType.ACCEPTED, SnapshotType.RETIRED}:
            records[one.tags.subject].append(one)
    pins = _lacking_pins(source, present)
    found, complete = [], 0
    for entry in entries(source):
        backup = entry.snapshot
        own = records.get(f"{backup.tags.engine}/{backup.cluster}", ())
        news = [record for record in own if _is_about(record, entry) and _content(record) not in present]
        for record, pin in pins[backup.path]:
            # The target may have only an older backup, which this one would displace.
            displaces = _content(backup) not in present and record.time <= backup.time < pin.until(
                DEFAULT_DAYS
            )
            if (pin.names(backup) or displaces) and _content(record) not in present:
                news.append(record)
        # a record may be much newer than its backup
        is_old = since is not None and backup.time < since and not (news and _content(backup) in present)
        if not wanted.matches(backup) or is_old or (backup.is_recovered and not wanted.type):
            continue
        about = subject(backup.tree, entry.manifest_tree)
        beside = [by_id[entry.manifest_id], *verdicts[about]] if entry.proven else []
        parts = tuple(one for one in (*news, *beside, backup) if _content(one) not in present)
        present.update(map(_content, news))
        if parts:
            found.append(MissingBackup(backup, parts, entry.proven))
        else:
            complete += 1
    return found, complete


def _lacking_pins(
    source: Sequence[Snapshot], present: set[Hashable]
) -> dict[str, list[tuple[Snapshot, Pin]]]:
    """The pins that are not released and not in the target, with their records, by the path of the backup."""
    accepted = accepted_ids(source)
    pins = defaultdict(list)
    for record in source:
        pin = Pin.of(record)
        if pin and not pin.is_released(accepted) and _content(record) not in present:
            pins[pin.path].append((record, pin))
    return pins


def _is_about(record: Snapshot, entry: SnapshotEntry) -> bool:
    if record.tags.type == SnapshotType.RETIRED:
        return record.tags.selection == entry.snapshot.tags.selection and entry.snapshot.time <= record.time
    return any(gap.id in accepted_ids([record]) for gap in entry.gaps)


def not_arrived(copied: Sequence[MissingBackup], target: Sequence[Snapshot]) -> list[Snapshot]:
    """The backups that `target` lacks after they were copied, or has without their manifest."""
    present = {
        (_content(entry.snapshot), proven) for entry in entries(target) for proven in (False, entry.proven)
    }
    return [lack.backup for lack in copied if (_content(lack.backup), lack.proven) not in present]


def _content(snapshot: Snapshot) -> Hashable:
    return snapshot.time, snapshot.tree, snapshot.path, snapshot.tags
