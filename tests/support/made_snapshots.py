"""Snapshots as a repository lists them, for tests of pure rules. A backup is named by its day: ``day3``."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from typing import Any

from hasteward.domain.snapshots.gaps import StoredGap, gaps_tag
from hasteward.domain.snapshots.listing import PROOF, Snapshot, SnapshotTags, SnapshotType, manifest_path
from hasteward.domain.snapshots.manifest import Manifest
from hasteward.domain.snapshots.pins import Pin
from hasteward.pipelines.snapshots.manifests import encode_manifest
from hasteward_commands.holds import Holds, release_of

PATH = "db/box/dump"


def at(day: float) -> datetime:
    """Return the time of a day number. Day 1 is the first of January 2026."""
    return datetime(2025, 12, 31, tzinfo=UTC) + timedelta(days=day)


def data(day: float, **tags: str) -> Snapshot:
    """Return the data snapshot of a backup, without its manifest."""
    name = f"day{day}"
    default_tags = SnapshotTags("toy", "box", "db", SnapshotType.BACKUP, run=name, proof=PROOF)
    return Snapshot(name, at(day), PATH, replace(default_tags, **tags), f"tree{day}", made=at(day))


def with_manifest(snapshot: Snapshot, gaps: Sequence[StoredGap] | None = ()) -> list[Snapshot]:
    """Return the snapshot and its manifest. `gaps` is None for a release that recorded no gaps."""
    recorded_gaps = "" if gaps is None else gaps_tag(gaps)
    tags = replace(snapshot.tags, type=SnapshotType.MANIFEST, gaps=recorded_gaps)
    manifest = Snapshot(f"of {snapshot.id}", snapshot.time, manifest_path(snapshot.path), tags, "tree")
    return [snapshot, manifest]


def manifest_file(snapshot: Snapshot, configuration: Mapping[str, Any] | None = None) -> bytes:
    """Return the content of a manifest for the snapshot, with the `configuration` of its host."""
    tags = snapshot.tags
    names = (tags.run, tags.job, tags.engine, tags.namespace, tags.cluster, tags.type, snapshot.path)
    return encode_manifest(Manifest(*names, "toy", 0, (), "", "", "", "", "", configuration=configuration))


def backup(day: float, *gaps: StoredGap, **tags: str) -> list[Snapshot]:
    return with_manifest(data(day, **tags), gaps)


def gap(name: str, *, good_day: float = 0, code: str = "dump.rights") -> StoredGap:
    """A gap with the id `name`. The last backup without the gap was made on `good_day`."""
    return StoredGap(
        name,
        name,
        code,
        f"{name} is missing",
        good_run=f"day{good_day}",
        good_time=int(at(good_day).timestamp()),
    )


def record(kind: SnapshotType, day: float, **tags: str) -> Snapshot:
    """A record about the cluster. Its id is its type."""
    default_tags = SnapshotTags("", "", "", kind, subject="toy/db/box")
    return Snapshot(kind.value, at(day), "record", replace(default_tags, **tags), "tree")


def acceptance(gap_id: str) -> Snapshot:
    return record(SnapshotType.ACCEPTED, 99, settles=gap_id)


def damage(snapshot_id: str) -> Snapshot:
    return record(SnapshotType.DAMAGE, 99, run="check", verdict="damaged", subject=snapshot_id)


def pin_record(pinned: Snapshot, day: float, *gap_ids: str) -> Snapshot:
    """Return the record that pins a backup because a loss was seen on `day`."""
    pin = Pin.on(pinned, at(day), "shop has gone", gap_ids)
    return record(SnapshotType.PIN, day, pin=pin.tag)


def hold_record(
    name: str, held: Snapshot, earlier: Sequence[Snapshot] = (), label: str = "audit", until: float = 0
) -> Snapshot:
    """Return the record `name` of a ``keep`` that has seen the `earlier` records. `until` is a day."""
    hold = Holds(earlier).new_hold(name, held, label, at(until) if until else None)
    return Snapshot(name, at(50), "record", hold.tags(held), "tree")


def release_record(name: str, held: Snapshot, earlier: Sequence[Snapshot] = ()) -> Snapshot:
    """Return the record `name`, which releases the holds among the `earlier` records."""
    release = release_of(name, Holds(earlier).in_force(held, at(0)))
    return Snapshot(name, at(40), "record", release.tags(held), "tree")
