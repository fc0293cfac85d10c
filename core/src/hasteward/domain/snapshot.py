"""Snapshots in a repository: their tags and paths, and which of them are proven.

A snapshot is proven if it has the tag ``proof=commit-1`` **and** a manifest of the same run and path exists.
The manifest is saved before the data snapshot, so data without a manifest does not come from a completed run.
A tree (``proof=tree-1``) is saved first, and gets its manifest only if it is complete.
"""

from __future__ import annotations

import contextlib
import functools
from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from datetime import datetime

from hasteward.domain import order, records, series
from hasteward.domain.cluster import ClusterRef
from hasteward.domain.gaps import NO_GAPS, BackupGap, StoredGap, accepted_ids, stored_gaps
from hasteward.domain.manifest import Manifest
from hasteward.domain.pins import Pin
from hasteward.domain.selection import WHOLE, Selection
from hasteward.domain.tags import Snapshot, SnapshotTags, SnapshotType
from hasteward.domain.verdict import DrillVerdict, VerdictResult, subject

__all__ = [
    "BESIDE", "HOST", "PROOF", "RECORDS", "Snapshot", "SnapshotEntry", "SnapshotFilter", "SnapshotTags",
    "SnapshotType", "data_path", "entries", "manifest_path", "newest_proven",
]  # fmt: skip

PROOF = "commit-1"
#: the host of every snapshot: restic groups by host, and Job pods have a new name each time
HOST = "hasteward"
#: the factor up to which the time of a drill is scaled to another size
_SIMILAR = 2


#: types of snapshots that are about the repository
RECORDS = frozenset(
    {SnapshotType.CHECK, SnapshotType.DAMAGE, SnapshotType.RETIRED, SnapshotType.ACCEPTED, SnapshotType.PIN}
)
#: types of snapshots that hold no data
BESIDE = frozenset({SnapshotType.MANIFEST, SnapshotType.VERDICT, *RECORDS})


@dataclass(frozen=True, slots=True)
class SnapshotEntry:
    """A data snapshot, whether it is proven, and the result of its last drill.

    `manifest_id` and `manifest_tree` are empty if it is unproven. `forecast` is the expected duration of a
    restore in seconds, from its own drill, or from the newest at the same path if the sizes are similar.

    `damaged` means that a check has found that it cannot be restored, `suspect` that it is newer than known
    damage and may need the damaged data too. If it is of an empty or much smaller successor of another
    cluster, `predecessor` is the last backup of that one. `followers` is empty unless it was made before a
    backup with an earlier date (see `domain.order`). `manifest` is set if it was read already. Unless it
    `records_gaps`, it is of an earlier version, and may have any. `pins` keep it after a loss.
    """

    snapshot: Snapshot
    proven: bool
    manifest_id: str = ""
    manifest_tree: str = ""
    verdict: DrillVerdict | None = None
    forecast: float | None = None
    damaged: bool = False
    predecessor: Snapshot | None = None
    suspect: bool = False
    followers: order.Times = ()
    manifest: Manifest | None = field(default=None, compare=False)
    gaps: tuple[BackupGap, ...] = ()
    records_gaps: bool = False
    pins: tuple[Pin, ...] = ()

    @property
    def position(self) -> order.Times:
        """Sorts backups in the order in which they were made."""
        return order.position(self.snapshot, self.followers)

    @property
    def verified(self) -> bool:
        """Whether a drill restored it and found no difference."""
        return self.verdict is not None and self.verdict.result is VerdictResult.VERIFIED


@dataclass(frozen=True, slots=True)
class SnapshotFilter:
    """Selects data snapshots. An empty field matches everything; one of `clusters` must match.

    A snapshot matches `selection` if it holds all of it. `excluded` is what need not be in it, and
    `selected` the databases and rows that should; `required` are the databases that were asked for by name,
    and `table` is one of their tables. These matter only for ``latest``.
    """

    engine: str = ""
    namespace: str = ""
    cluster: str = ""
    type: str = ""
    path: str = ""
    reason: str = ""
    clusters: tuple[ClusterRef, ...] = ()
    selection: tuple[str, ...] = ()
    excluded: tuple[str, ...] = ()
    selected: Selection = WHOLE
    required: tuple[str, ...] = ()
    table: str = ""

    def misses(self, snapshot: Snapshot) -> tuple[str, ...]:
        """What is wanted, and left out of the snapshot."""
        held = Selection.of(snapshot.selection)
        others = (one for one in snapshot.excluded if one not in {*self.excluded, *held.excluded})
        return (*held.lacks(self.selected), *others)

    def matches(self, snapshot: Snapshot) -> bool:
        """Whether all given fields match."""
        tags = snapshot.tags
        if self.clusters and ClusterRef(tags.engine, tags.namespace, tags.cluster) not in self.clusters:
            return False
        if self.selection and tags.selection and not set(self.selection) <= set(snapshot.selection):
            return False
        pairs = (
            (self.engine, tags.engine),
            (self.namespace, tags.namespace),
            (self.cluster, tags.cluster),
            (self.type, tags.type),
            (self.path, snapshot.path),
            (self.reason, tags.reason),
        )
        return all(not wanted or wanted == have for wanted, have in pairs)


def data_path(cluster: ClusterRef, dump_file: str, instance: int | None = None) -> str:
    """``<ns>/<cluster>/<file>``; for a single member, its ordinal and a dash precede the file."""
    prefix = "" if instance is None else f"{instance}-"
    return f"{cluster.namespace}/{cluster.name}/{prefix}{dump_file}"


def manifest_path(path: str) -> str:
    """The path of the manifest of a data snapshot."""
    return f"{path}.manifest.json"


def entries(snapshots: Sequence[Snapshot], now: datetime | None = None) -> list[SnapshotEntry]:
    """All data snapshots, newest first, with their manifests, verdicts and known damage. With `now`, a date
    in the future does not make a backup the newest.
    """
    manifests = {
        (s.tags.run, s.path): s
        for s in snapshots
        if s.tags.type == SnapshotType.MANIFEST and s.tags.run and s.tags.proof == PROOF
    }
    verdicts = _verdicts(snapshots)
    found = []
    for snapshot in snapshots:
        if snapshot.tags.type in BESIDE or not snapshot.tags.engine:
            continue
        key = (snapshot.tags.run, manifest_path(snapshot.path))
        manifest = manifests.get(key) if snapshot.tags.proof == PROOF or snapshot.is_tree else None
        if manifest is None:
            found.append(SnapshotEntry(snapshot, proven=False))
            continue
        verdict = verdicts.get(subject(snapshot.tree, manifest.tree))
        proof = True, manifest.id, manifest.tree, verdict
        found.append(SnapshotEntry(snapshot, *proof, records_gaps=bool(manifest.tags.gaps)))
    follows = {manifest.id: manifest.tags.follows for manifest in manifests.values()}
    followers = order.followers(
        ((entry.snapshot, follows[entry.manifest_id]) for entry in found if entry.proven), now
    )
    found = [
        replace(entry, followers=times) if (times := followers.get(entry.snapshot.id)) else entry
        for entry in found
    ]
    # `time` has whole seconds
    found.sort(
        key=lambda entry: (entry.position, entry.snapshot.made or entry.snapshot.time, entry.snapshot.id),
        reverse=True,
    )
    found = _completed(found, records.known_damage(snapshots))
    stored = {
        manifest.id: stored_gaps(manifest)
        for manifest in manifests.values()
        if manifest.tags.incomplete or manifest.tags.gaps not in {"", NO_GAPS}
    }
    accepted = accepted_ids(snapshots)
    if pins := [pin for pin in map(Pin.of, snapshots) if pin and not pin.is_released(accepted)]:
        found = _with_pins(found, pins)
    return _with_gaps(found, stored, accepted) if stored else found


class _SoundBackups:
    """Finds the backup that a gap or a pin keeps."""

    def __init__(self, found: Sequence[SnapshotEntry]) -> None:
        self._by_path: dict[str, dict[str, SnapshotEntry]] = defaultdict(dict)
        for entry in found:
            if entry.proven and not entry.damaged and not entry.snapshot.is_recovered:
                self._by_path[entry.snapshot.path][entry.snapshot.tags.run] = entry

    def of_run(self, path: str, run: str) -> SnapshotEntry | None:
        return self._by_path[path].get(run)

    def until(self, seconds: float, *, path: str, identity: str, selection: str) -> Iterator[SnapshotEntry]:
        """The backups with these tags up to a time, newest first."""
        for entry in self._by_path[path].values():
            tags = entry.snapshot.tags
            is_earlier = int(entry.snapshot.time.timestamp()) <= seconds
            if is_earlier and (tags.identity, tags.selection) == (identity, selection):
                yield entry


def _with_pins(found: Sequence[SnapshotEntry], pins: Iterable[Pin]) -> list[SnapshotEntry]:
    """If a pinned backup is damaged or not in this repository, the backup before it takes its place."""
    sound = _SoundBackups(found)
    pinned: dict[str, list[Pin]] = defaultdict(list)
    for pin in pins:
        before = sound.until(
            pin.time.timestamp(), path=pin.path, identity=pin.identity, selection=pin.selection
        )
        if backup := sound.of_run(pin.path, pin.run) or next(before, None):
            pinned[backup.snapshot.id].append(pin)
    return [
        replace(entry, pins=tuple(pinned[entry.snapshot.id])) if entry.snapshot.id in pinned else entry
        for entry in found
    ]


def _with_gaps(
    found: Sequence[SnapshotEntry], stored: Mapping[str, tuple[StoredGap, ...]], accepted: frozenset[str]
) -> list[SnapshotEntry]:
    """`stored` is by the id of the manifest. If the last backup without a gap is damaged or not in this
    repository, the one before it takes its place.
    """
    sound = _SoundBackups(found)

    @functools.cache
    def shown(gap: StoredGap, path: str, identity: str, selection: str) -> BackupGap:
        before = (
            entry
            for entry in sound.until(gap.good_time, path=path, identity=identity, selection=selection)
            if all(other.key != gap.key for other in stored.get(entry.manifest_id, ()))
        )
        good = sound.of_run(path, gap.good_run) or next(before, None)
        return gap.shown(accepted, good.snapshot if good else None, selection)

    def completed(entry: SnapshotEntry) -> SnapshotEntry:
        series = entry.snapshot.path, entry.snapshot.tags.identity, entry.snapshot.tags.selection
        return replace(entry, gaps=tuple(shown(gap, *series) for gap in stored[entry.manifest_id]))

    return [completed(entry) if entry.manifest_id in stored else entry for entry in found]


def _completed(found: Sequence[SnapshotEntry], damage: records.KnownDamage | None) -> list[SnapshotEntry]:
    """Add what is known from other snapshots. `found` is newest first."""
    hurt = damage.hurt if damage else frozenset()
    # a damaged snapshot file is recorded by its manifest, and may still be listed from restic's cache
    damaged = {
        one.snapshot.id
        for one in found
        if records.short(one.snapshot.id) in hurt or records.short(one.manifest_id) in hurt
    }
    sound = {
        entry.snapshot.id: entry
        for entry in reversed(found)
        if entry.proven
        and entry.snapshot.tags.type == SnapshotType.BACKUP
        and entry.snapshot.id not in damaged
    }
    predecessors = series.predecessors(
        (entry.snapshot for entry in sound.values()), lambda snapshot: sound[snapshot.id].position
    )
    drills = {
        entry.snapshot.path: (entry.verdict.seconds, entry.snapshot.size)
        for entry in reversed(found)
        if entry.verdict and entry.verdict.seconds and entry.snapshot.size
    }
    return [
        replace(
            one,
            forecast=_forecast(one, drills.get(one.snapshot.path)),
            damaged=one.snapshot.id in damaged,
            predecessor=predecessors.get(one.snapshot.id),
            suspect=bool(damage and damage.packs and one.snapshot.time >= damage.found),
        )
        # copying an entry is slow, and most have nothing to add
        if damage or one.verdict or one.snapshot.path in drills or one.snapshot.id in predecessors
        else one
        for one in found
    ]


def _forecast(entry: SnapshotEntry, drill: tuple[float, int] | None) -> float | None:
    """`drill` is the time and the size of another backup. A small one takes little but the fixed cost, so it
    says nothing about one of a very different size.
    """
    if entry.verdict and entry.verdict.seconds:
        return entry.verdict.seconds
    if drill is None or entry.snapshot.size is None:
        return None
    seconds, size = drill
    factor = entry.snapshot.size / size
    return seconds * factor if 1 / _SIMILAR <= factor <= _SIMILAR else None


def _verdicts(snapshots: Iterable[Snapshot]) -> dict[str, DrillVerdict]:
    """The newest verdict on each subject; results that this version does not know are ignored."""
    found: dict[str, DrillVerdict] = {}
    for one in sorted(snapshots, key=lambda snapshot: snapshot.time):
        tags = one.tags
        if tags.type == SnapshotType.VERDICT:
            with contextlib.suppress(ValueError):
                seconds = float(tags.seconds or 0)
                found[tags.subject] = DrillVerdict(VerdictResult(tags.verdict), one.time, seconds)
    return found


def newest_proven(found: Iterable[SnapshotEntry], *wanted: SnapshotFilter) -> SnapshotEntry | None:
    """What ``latest`` means: the newest proven snapshot that matches one of `wanted`.

    `found` is newest first. If several snapshots have the same time, they are of one job, and the first of
    `wanted` that matches decides.
    """
    ranked = [
        (entry.position, -rank, entry)
        for entry in found
        if entry.proven
        for rank, one in enumerate(wanted)
        if one.matches(entry.snapshot)
    ]
    return max(ranked, key=lambda row: row[:2])[2] if ranked else None
