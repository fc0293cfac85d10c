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

from hasteward.domain.cluster import ClusterRef
from hasteward.domain.snapshots import damage as records
from hasteward.domain.snapshots import order, series
from hasteward.domain.snapshots.forks import ForkedBranch, forked_branches
from hasteward.domain.snapshots.gaps import (
    NO_GAPS,
    REJECTED,
    BackupGap,
    StoredGap,
    acceptance_times,
    accepted_ids,
    stored_gaps,
)
from hasteward.domain.snapshots.manifest import Manifest
from hasteward.domain.snapshots.pins import Pin, standing_pins
from hasteward.domain.snapshots.selection import WHOLE, Selection
from hasteward.domain.snapshots.tags import Snapshot, SnapshotTags, SnapshotType
from hasteward.domain.snapshots.verdict import DrillVerdict, VerdictResult, verdict_subject

__all__ = [
    "HOST",
    "LOG_TYPES",
    "METADATA_TYPES",
    "PROOF",
    "RECORD_TYPES",
    "Snapshot",
    "SnapshotEntry",
    "SnapshotFilter",
    "SnapshotTags",
    "SnapshotType",
    "data_path",
    "entries",
    "manifest_path",
    "newest_proven",
    "on_branch",
    "proven_backups",
]  # fmt: skip

PROOF = "commit-1"
#: the host of every snapshot: restic groups by host, and Job pods have a new name each time
HOST = "hasteward"
#: a restore test's duration is scaled to another backup only if their sizes differ by at most this factor
_MAX_SCALE = 2


#: types of snapshots that are about the repository
RECORD_TYPES = frozenset(
    {
        SnapshotType.CHECK,
        SnapshotType.DAMAGE,
        SnapshotType.RETIRED,
        SnapshotType.ACCEPTED,
        SnapshotType.PIN,
        SnapshotType.REMOVAL,
    }
)
#: types of snapshots that belong to the saved logs of the cluster in their tag `subject`
LOG_TYPES = frozenset({SnapshotType.LOGS, SnapshotType.LOGS_BROKEN})
#: types of snapshots that hold no data
METADATA_TYPES = frozenset(
    {SnapshotType.MANIFEST, SnapshotType.VERDICT, SnapshotType.LOGS_BROKEN, *RECORD_TYPES}
)


@dataclass(frozen=True, slots=True)
class SnapshotEntry:
    """A data snapshot, with everything that the other snapshots of the repository say about it.

    `manifest_id` and `manifest_tree` are empty unless the snapshot is `proven`. `manifest` is set if it was
    read already. `verdict` is the result of the last restore test. `forecast` is the expected duration of a
    restore in seconds, from the snapshot's own test, or from the newest test at the same path if the sizes
    are similar.

    `damaged` means that a check has found that the snapshot cannot be restored. `suspect` means that it is
    newer than known damage, and may need the damaged data too.

    `predecessor` is set if the snapshot is of an empty or much smaller successor of another cluster, and is
    that cluster's last backup. `followers` is empty unless a backup with an earlier date was made after this
    one (see the module `order`). If `records_gaps` is False, an older release made the backup, and its gaps
    are unknown. `pins` protect the backup from pruning after a loss of data. `fork` is set if the backup
    is from after a fork, on a branch that has a rival or was given up. `databases_tag` lists the
    backup's databases, if the engine has announced them, and `history_tag` is as in the module `forks`.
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
    fork: ForkedBranch | None = None
    databases_tag: str = field(default="", compare=False)
    history_tag: str = field(default="", compare=False)

    @property
    def position(self) -> order.Times:
        """The key that sorts backups in the order in which they were made, even if a clock was wrong."""
        return order.position(self.snapshot, self.followers)

    @property
    def verified(self) -> bool:
        """Whether a restore test has restored the backup and found no difference."""
        return self.verdict is not None and self.verdict.result is VerdictResult.VERIFIED

    @property
    def has_failed_test(self) -> bool:
        """Whether the last restore test could not load the backup, or found a difference."""
        return self.verdict is not None and self.verdict.result is VerdictResult.DIFFERS


@dataclass(frozen=True, slots=True)
class SnapshotFilter:
    """The criteria that select data snapshots. An empty field matches everything.

    A snapshot must belong to one of `clusters`, and must hold everything in `selection`.

    The remaining fields matter only for ``latest``. `excluded` is what the snapshot may leave out, and
    `selected` the databases and rows that it should hold. `required` are the databases that were asked for by
    name, and `table` is one of their tables.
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
        """Return descriptions of the data that this filter wants but the snapshot leaves out."""
        held = Selection.of(snapshot.selection)
        # `lacks` covers databases and rows. Other exclusions count unless this filter has them too.
        accounted_for = {*self.excluded, *held.excluded}
        other_exclusions = [name for name in snapshot.excluded if name not in accounted_for]
        return (*held.lacks(self.selected), *other_exclusions)

    def matches(self, snapshot: Snapshot) -> bool:
        """Return whether the snapshot meets every criterion that is set."""
        tags = snapshot.tags
        if self.clusters and f"{tags.engine}/{snapshot.cluster}" not in map(str, self.clusters):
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
        return all(not wanted or wanted == actual for wanted, actual in pairs)

    def matches_cluster(self, name: str) -> bool:
        """Return whether the cluster ``ENGINE/NAMESPACE/NAME`` meets the criteria that are about clusters."""
        if self.clusters and name not in map(str, self.clusters):
            return False
        pairs = zip((self.engine, self.namespace, self.cluster), name.split("/"), strict=False)
        return all(not wanted or wanted == actual for wanted, actual in pairs)


def data_path(cluster: ClusterRef, dump_file: str, instance: int | None = None) -> str:
    """Return a dump's path in the repository: ``NAMESPACE/CLUSTER/FILE``, or ``.../2-FILE`` for member 2."""
    prefix = "" if instance is None else f"{instance}-"
    return f"{cluster.namespace}/{cluster.name}/{prefix}{dump_file}"


def manifest_path(path: str) -> str:
    """Return the path of the manifest of a data snapshot."""
    return f"{path}.manifest.json"


def entries(snapshots: Sequence[Snapshot], now: datetime | None = None) -> list[SnapshotEntry]:
    """Turn a repository's raw listing into one entry for each data snapshot, newest first.

    Each entry gets its manifest, verdict, known damage, pins, gaps and fork. If `now` is given, a date in
    the future does not make a backup the newest.
    """
    manifests = {
        (snapshot.tags.run, snapshot.path): snapshot
        for snapshot in snapshots
        if snapshot.tags.type == SnapshotType.MANIFEST and snapshot.tags.run and snapshot.tags.proof == PROOF
    }
    listing = _data_entries(snapshots, manifests)
    listing = _newest_first(listing, manifests.values(), now)
    listing = _annotate_entries(listing, records.known_damage(snapshots))
    gaps_by_manifest = {
        manifest.id: stored_gaps(manifest)
        for manifest in manifests.values()
        if manifest.tags.incomplete or manifest.tags.gaps not in {"", NO_GAPS}
    }
    accepted = accepted_ids(snapshots)
    pins = list(standing_pins(snapshots, accepted).values())
    if pins:
        listing = _with_pins(listing, pins)
    if gaps_by_manifest:
        listing = _with_gaps(listing, gaps_by_manifest, accepted)
    if forks := forked_branches(proven_backups(listing), acceptance_times(snapshots), history_tags(listing)):
        listing = [_with_fork(entry, forks.get(entry.snapshot.id)) for entry in listing]
    return listing


def proven_backups(listing: Sequence[SnapshotEntry]) -> list[Snapshot]:
    """Return the proven snapshots of the type ``backup``, oldest first. `listing` is newest first."""
    return [
        entry.snapshot
        for entry in reversed(listing)
        if entry.proven and entry.snapshot.tags.type == SnapshotType.BACKUP
    ]


def history_tags(listing: Iterable[SnapshotEntry]) -> dict[str, str]:
    """Return the `history_tag` of each backup that has one, by its id."""
    return {entry.snapshot.id: entry.history_tag for entry in listing if entry.history_tag}


def _with_fork(entry: SnapshotEntry, fork: ForkedBranch | None) -> SnapshotEntry:
    return replace(entry, fork=fork, gaps=(*entry.gaps, *fork.gaps)) if fork else entry


def on_branch(listing: Iterable[SnapshotEntry], fork: ForkedBranch | None) -> list[SnapshotEntry]:
    """Return the entries without those of other branches than `fork`. None is the undisputed branch."""
    return [entry for entry in listing if entry.fork is None or (fork and entry.fork.id == fork.id)]


def _data_entries(
    snapshots: Sequence[Snapshot], manifests: Mapping[tuple[str, str], Snapshot]
) -> list[SnapshotEntry]:
    """Return an entry for each data snapshot, with its manifest and its verdict.

    `manifests` is keyed by run and path. A snapshot without a proof tag or without a manifest is unproven.
    """
    verdicts = _newest_verdicts(snapshots)
    listing = []
    for snapshot in snapshots:
        if snapshot.tags.type in METADATA_TYPES or not snapshot.tags.engine:
            continue
        has_proof_tag = snapshot.tags.proof == PROOF or snapshot.is_tree
        manifest = manifests.get((snapshot.tags.run, manifest_path(snapshot.path)))
        if manifest is None or not has_proof_tag:
            listing.append(SnapshotEntry(snapshot, proven=False))
            continue
        entry = SnapshotEntry(
            snapshot,
            proven=True,
            manifest_id=manifest.id,
            manifest_tree=manifest.tree,
            verdict=verdicts.get(verdict_subject(snapshot.tree, manifest.tree)),
            records_gaps=bool(manifest.tags.gaps),
            databases_tag=manifest.tags.databases,
            history_tag=manifest.tags.history,
        )
        listing.append(entry)
    return listing


def _newest_first(
    listing: Sequence[SnapshotEntry], manifests: Iterable[Snapshot], now: datetime | None
) -> list[SnapshotEntry]:
    """Sort the entries newest first, using the manifests' `follows` tags to correct for wrong clocks."""
    follows_tags = {manifest.id: manifest.tags.follows for manifest in manifests}
    proven = ((entry.snapshot, follows_tags[entry.manifest_id]) for entry in listing if entry.proven)
    followers = order.followers(proven, now)
    ordered = []
    for entry in listing:
        times = followers.get(entry.snapshot.id)
        ordered.append(replace(entry, followers=times) if times else entry)
    # `time` has only whole seconds, so `made` breaks ties.
    ordered.sort(
        key=lambda entry: (entry.position, entry.snapshot.made or entry.snapshot.time, entry.snapshot.id),
        reverse=True,
    )
    return ordered


class _UsableBackups:
    """An index of the proven, undamaged backups, for finding the backup that a gap or a pin refers to."""

    def __init__(self, listing: Sequence[SnapshotEntry]) -> None:
        self._by_path: dict[str, dict[str, SnapshotEntry]] = defaultdict(dict)
        for entry in listing:
            is_backup = not (entry.snapshot.is_recovered or entry.snapshot.is_imported)
            if entry.proven and not entry.damaged and is_backup:
                self._by_path[entry.snapshot.path][entry.snapshot.tags.run] = entry

    def of_run(self, path: str, run: str) -> SnapshotEntry | None:
        """Return the usable backup that `run` made at `path`, or None."""
        return self._by_path[path].get(run)

    def snapshot_of(self, path: str, run: str) -> Snapshot | None:
        """Return the snapshot of the backup that `of_run` finds."""
        entry = self.of_run(path, run)
        return entry.snapshot if entry else None

    def until(self, timestamp: float, *, path: str, identity: str, selection: str) -> Iterator[SnapshotEntry]:
        """Yield the usable backups of one series that were made at or before `timestamp`, newest first."""
        for entry in self._by_path[path].values():
            tags = entry.snapshot.tags
            is_earlier = int(entry.snapshot.time.timestamp()) <= timestamp
            if is_earlier and (tags.identity, tags.selection) == (identity, selection):
                yield entry


def _with_pins(listing: Sequence[SnapshotEntry], pins: Iterable[Pin]) -> list[SnapshotEntry]:
    """Return the entries with each pin attached to the backup that it protects from pruning.

    If the pinned backup is damaged or not in this repository, the backup before it takes its place.
    """
    usable = _UsableBackups(listing)
    pinned: dict[str, list[Pin]] = defaultdict(list)
    for pin in pins:
        earlier = usable.until(
            pin.time.timestamp(), path=pin.path, identity=pin.identity, selection=pin.selection
        )
        backup = usable.of_run(pin.path, pin.run) or next(earlier, None)
        if backup:
            pinned[backup.snapshot.id].append(pin)
    return [
        replace(entry, pins=tuple(pinned[entry.snapshot.id])) if entry.snapshot.id in pinned else entry
        for entry in listing
    ]


def _with_gaps(
    listing: Sequence[SnapshotEntry],
    gaps_by_manifest: Mapping[str, tuple[StoredGap, ...]],
    accepted: frozenset[str],
) -> list[SnapshotEntry]:
    """Return the entries with their gaps attached, each gap linked to the last backup that did not have it.

    If that backup is damaged or not in this repository, an earlier backup without the gap takes its place.
    `accepted` holds the ids of the gaps that a person has accepted.
    """
    usable = _UsableBackups(listing)

    @functools.cache
    def link_last_good_backup(gap: StoredGap, path: str, identity: str, selection: str) -> BackupGap:
        """Return the gap for display, with the last usable backup of this series that does not have it."""
        earlier_without_gap = (
            entry
            for entry in usable.until(gap.good_time, path=path, identity=identity, selection=selection)
            if all(other.key != gap.key for other in gaps_by_manifest.get(entry.manifest_id, ()))
        )
        good = usable.of_run(path, gap.good_run) or next(earlier_without_gap, None)
        return gap.shown(
            accepted, good.snapshot if good else None, selection, functools.partial(usable.snapshot_of, path)
        )

    def attach_gaps(entry: SnapshotEntry) -> SnapshotEntry:
        tags = entry.snapshot.tags
        gaps = tuple(
            link_last_good_backup(gap, entry.snapshot.path, tags.identity, tags.selection)
            for gap in gaps_by_manifest[entry.manifest_id]
        )
        is_rejected = any(gap.code == REJECTED for gap in gaps)
        return replace(entry, gaps=gaps, snapshot=replace(entry.snapshot, is_rejected=is_rejected))

    return [attach_gaps(entry) if entry.manifest_id in gaps_by_manifest else entry for entry in listing]


def _annotate_entries(
    listing: Sequence[SnapshotEntry], damage: records.KnownDamage | None
) -> list[SnapshotEntry]:
    """Return the entries with their damage, their predecessor and the expected restore time filled in.

    `listing` is newest first. `damage` is None if the repository has no known damage.
    """
    damaged_ids = _damaged_ids(listing, damage)
    predecessors = _find_predecessors(listing, damaged_ids)
    newest_drills = {
        entry.snapshot.path: (entry.verdict.seconds, entry.snapshot.size)
        for entry in reversed(listing)
        if entry.verdict and entry.verdict.seconds and entry.snapshot.size
    }

    def annotate(entry: SnapshotEntry) -> SnapshotEntry:
        """Return the entry with its expected restore time, its damage and its predecessor.

        A backup made after damaged pack files were found is `suspect`, because it may reuse their data.
        """
        snapshot = entry.snapshot
        if not (damage or entry.verdict or snapshot.path in newest_drills or snapshot.id in predecessors):
            return entry  # copying an entry is slow, and most have nothing to add
        return replace(
            entry,
            forecast=_forecast(entry, newest_drills.get(snapshot.path)),
            damaged=snapshot.id in damaged_ids,
            predecessor=predecessors.get(snapshot.id),
            suspect=bool(damage and damage.packs and snapshot.time >= damage.found),
        )

    return [annotate(entry) for entry in listing]


def _damaged_ids(listing: Sequence[SnapshotEntry], damage: records.KnownDamage | None) -> set[str]:
    """Return the full ids of the snapshots that a repository check has recorded as damaged.

    The manifest's id is compared too. A backup whose own snapshot file is damaged is recorded under that id,
    and restic may still list it from its cache.
    """
    if damage is None:
        return set()
    return {
        entry.snapshot.id
        for entry in listing
        if records.shorten_id(entry.snapshot.id) in damage.hurt
        or records.shorten_id(entry.manifest_id) in damage.hurt
    }


def _find_predecessors(listing: Sequence[SnapshotEntry], damaged_ids: set[str]) -> dict[str, Snapshot]:
    """Map the id of each backup of a recreated or emptied cluster to the last backup with the former data.

    Only proven, undamaged backups are considered.
    """
    usable = {
        entry.snapshot.id: entry
        for entry in reversed(listing)
        if entry.proven
        and entry.snapshot.tags.type == SnapshotType.BACKUP
        and entry.snapshot.id not in damaged_ids
    }
    backups = (entry.snapshot for entry in usable.values())
    return series.predecessors(backups, position=lambda snapshot: usable[snapshot.id].position)


def _forecast(entry: SnapshotEntry, drill: tuple[float, int] | None) -> float | None:
    """Estimate how many seconds a restore of this backup takes. Return None if there is no basis.

    The backup's own restore test is used if it has one. Otherwise `drill`, the duration and size of another
    backup's test, is scaled. That works only for similar sizes, because a small restore is mostly fixed cost.
    """
    if entry.verdict and entry.verdict.seconds:
        return entry.verdict.seconds
    if drill is None or entry.snapshot.size is None:
        return None
    seconds, size = drill
    factor = entry.snapshot.size / size
    return seconds * factor if 1 / _MAX_SCALE <= factor <= _MAX_SCALE else None


def _newest_verdicts(snapshots: Iterable[Snapshot]) -> dict[str, DrillVerdict]:
    """Return the result of the newest restore test of each backup, keyed by its `verdict_subject`.

    A result that this version does not know is ignored.
    """
    verdicts: dict[str, DrillVerdict] = {}
    for record in sorted(snapshots, key=lambda snapshot: snapshot.time):
        tags = record.tags
        if tags.type == SnapshotType.VERDICT:
            with contextlib.suppress(ValueError):
                seconds = float(tags.seconds or 0)
                verdicts[tags.subject] = DrillVerdict(VerdictResult(tags.verdict), record.time, seconds)
    return verdicts


def newest_proven(found: Iterable[SnapshotEntry], *wanted: SnapshotFilter) -> SnapshotEntry | None:
    """Return the newest proven snapshot that matches any of the `wanted` filters, or None.

    `found` is newest first. Snapshots with the same time come from one job; among them, the snapshot that
    matches the earliest filter wins.
    """
    by_rank: dict[tuple[order.Times, int], SnapshotEntry] = {}
    for entry in found:
        if not entry.proven:
            continue
        for index, criteria in enumerate(wanted):
            if criteria.matches(entry.snapshot):
                by_rank.setdefault((entry.position, -index), entry)
    return by_rank[max(by_rank)] if by_rank else None
