"""Holds: a person keeps one backup under a label, until a date or until it is released.

Each ``keep`` adds a record: a pin (see `domain.snapshots.pins`) with the tag `reason`. A later record settles
(supersedes) earlier ones by their run ids, so nothing is re-tagged or deleted, and no clock decides which of
them counts. An imported snapshot is held without a record, until one settles `IMPORT`.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime
from typing import NamedTuple

from hasteward.domain.snapshots.gaps import split_ids
from hasteward.domain.snapshots.listing import METADATA_TYPES, Snapshot, SnapshotTags, SnapshotType
from hasteward.domain.snapshots.pins import Pin

#: the `reason` tags of the records
KEEP = "keep"
RELEASE = "release"
#: the id and the label of the hold that an imported snapshot has by itself
IMPORT = "imported"
#: A hold's pin begins when the hold ends, so a reader that knows only pins keeps the backup too.
_NEVER = datetime(8000, 1, 1, tzinfo=UTC)


class BackupKey(NamedTuple):
    """What identifies a backup in every repository. The time tells apart those without a run."""

    cluster: str
    path: str
    run: str
    second: int

    @classmethod
    def of(cls, backup: Snapshot) -> BackupKey:
        """Return the key of a data snapshot."""
        cluster = f"{backup.tags.engine}/{backup.cluster}"
        return cls(cluster, backup.path, backup.tags.run, int(backup.time.timestamp()))


@dataclass(frozen=True, slots=True)
class Hold:
    """A hold on one backup or, with `is_release`, the end of the holds that it `settles`."""

    id: str
    backup: BackupKey
    label: str
    until: datetime | None = None
    settles: frozenset[str] = frozenset()
    is_release: bool = False

    @classmethod
    def of(cls, record: Snapshot) -> Hold | None:
        """Decode a record. Return None if it is neither a hold nor a release."""
        tags = record.tags
        pin = Pin.of(record) if tags.reason in {KEEP, RELEASE} else None
        if pin is None:
            return None
        backup = BackupKey(tags.subject, pin.path, pin.run, int(pin.time.timestamp()))
        settles = split_ids([tags.settles]) - {""}
        return cls(tags.run, backup, pin.reason, record.expires, settles, is_release=tags.reason == RELEASE)

    def is_in_force(self, now: datetime) -> bool:
        """Return whether it keeps the backup at this time, unless another record settles it."""
        return not self.is_release and (self.until is None or now < self.until)

    def tags(self, backup: Snapshot) -> SnapshotTags:
        """Return the tags of the record. `backup` is the snapshot that it is about."""
        end = backup.time if self.is_release else min(self.until or _NEVER, _NEVER)
        return SnapshotTags(
            engine="",
            cluster="",
            namespace="",
            type=SnapshotType.PIN,
            run=self.id,
            reason=RELEASE if self.is_release else KEEP,
            subject=self.backup.cluster,
            settles="+".join(sorted(self.settles)),
            expires=self.until.isoformat() if self.until else "",
            pin=Pin.on(backup, end, self.label).tag,
        )


class Holds:
    """The holds and releases in a repository's raw listing."""

    def __init__(self, snapshots: Iterable[Snapshot]) -> None:
        #: by the id of their record
        self._records = {record.id: hold for record in snapshots if (hold := Hold.of(record))}
        self._settled: dict[BackupKey, set[str]] = defaultdict(set)
        for hold in self._records.values():
            self._settled[hold.backup] |= hold.settles
        self._standing: dict[BackupKey, list[Hold]] = defaultdict(list)
        for hold in sorted(self._records.values(), key=lambda hold: (hold.label, hold.id)):
            if hold.id not in self._settled[hold.backup]:
                self._standing[hold.backup].append(hold)

    def standing(self, backup: Snapshot) -> list[Hold]:
        """Return the backup's holds and releases that no record settles, including expired holds."""
        key = BackupKey.of(backup)
        holds = list(self._standing.get(key, ()))
        if backup.is_imported and IMPORT not in self._settled.get(key, ()):
            holds.append(Hold(IMPORT, key, IMPORT))
        return holds

    def in_force(self, backup: Snapshot, now: datetime) -> list[Hold]:
        """Return the holds that keep the backup at this time."""
        return [hold for hold in self.standing(backup) if hold.is_in_force(now)]

    def new_hold(self, hold_id: str, backup: Snapshot, label: str, until: datetime | None) -> Hold:
        """Return a hold that replaces the backup's hold with the same label, and that of its import.

        Other labels stay, so that a script's short hold does not end the long one of a person.
        """
        standing = self.standing(backup)
        replaced = [hold for hold in standing if hold.label == label or hold.is_release or hold.id == IMPORT]
        return Hold(hold_id, BackupKey.of(backup), label, until, _ids_with_settled(replaced))

    def to_copy(self, record: Snapshot) -> Hold | None:
        """Return the hold or release in `record`, unless it is settled."""
        hold = self._records.get(record.id)
        return hold if hold and hold in self._standing[hold.backup] else None

    def spent(self, snapshots: Sequence[Snapshot]) -> set[str]:
        """Return the ids of the records that can be removed. `snapshots` are of the clusters being pruned.

        A record that settles another outlives its backup, because a copy may still have the other.
        """
        clusters = {BackupKey.of(snapshot).cluster for snapshot in snapshots}
        backups = {
            BackupKey.of(snapshot) for snapshot in snapshots if snapshot.tags.type not in METADATA_TYPES
        }
        spent = set()
        for record_id, hold in self._records.items():
            is_needed = hold.backup in backups or bool(hold.settles)
            is_settled = hold.id in self._settled[hold.backup]
            if hold.backup.cluster in clusters and (is_settled or not is_needed):
                spent.add(record_id)
        return spent


def release_of(release_id: str, holds: Sequence[Hold]) -> Hold:
    """Return the record that ends these holds of one backup."""
    return Hold(release_id, holds[0].backup, "", settles=_ids_with_settled(holds), is_release=True)


def _ids_with_settled(holds: Iterable[Hold]) -> frozenset[str]:
    """Return the ids of the holds and of all that they settle, so that their records can be removed."""
    ids: set[str] = set()
    for hold in holds:
        ids |= {hold.id, *hold.settles}
    return frozenset(ids)


def describe_hold(label: str, until: datetime | None) -> str:
    """Return ``"LABEL" until TIME``, or ``"LABEL" until released``. `until` is in UTC."""
    end = f"{until:%Y-%m-%d %H:%M:%S} UTC" if until else "released"
    return f'"{label}" until {end}'
