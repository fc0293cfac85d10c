"""Record a hold on a backup, or its release. See `hasteward_commands.holds`."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, replace
from datetime import datetime
from typing import TYPE_CHECKING, ClassVar

from hasteward.app.output.document import Result
from hasteward.app.output.results import ClusterData
from hasteward.domain.errors import InvalidInput, Refused, RepositoryLocked
from hasteward.domain.moment import format_moment
from hasteward.domain.recovery.named import named_snapshot
from hasteward.domain.recovery.request import LATEST, LATEST_VERIFIED
from hasteward.domain.snapshots.listing import Snapshot, SnapshotEntry, SnapshotFilter, entries
from hasteward.domain.snapshots.verdict import VerdictResult
from hasteward.domain.suggestion import Hint, Suggestion
from hasteward.domain.units import some_of
from hasteward.pipelines.snapshots.catalog import holdings_of
from hasteward.pipelines.snapshots.hold import shared_lock
from hasteward.ports.request import RepositoryRequest
from hasteward_commands.hold_output import HoldData, holds_data
from hasteward_commands.holds import Hold, Holds, release_of
from hasteward_commands.latest_backup import latest_backup
from hasteward_commands.removals import removal_deadline
from hasteward_restic.parts import local_disk

if TYPE_CHECKING:
    from hasteward.app.execution import Execution
    from hasteward.ports.repository import Repository


@dataclass(frozen=True, slots=True)
class KeepData(Result):
    """The backup, with the `holds` that keep it now and those that this run has `released`.

    In a dry run, these are what would be. `proven` and `damaged` are as in ``get backups``.
    """

    cluster: ClusterData
    snapshot: str
    time: datetime
    proven: bool
    damaged: bool
    holds: tuple[HoldData, ...]
    released: tuple[HoldData, ...]
    dry_run: bool


@dataclass(frozen=True, slots=True)
class KeepRequest:
    """Hold the backup `snapshot` under `label`, until the time `until` or else until it is released."""

    command: ClassVar[str] = "keep"
    repository: RepositoryRequest
    wanted: SnapshotFilter
    snapshot: str
    label: str
    until: datetime | None = None

    def perform(self, run: Execution) -> KeepData:
        """Record the hold, and return only if no prune can remove the backup any more."""
        repository = run.repository(self.repository)
        snapshots = _listing(repository)
        entry = _chosen(run, repository, snapshots, self.snapshot, self.wanted)
        backup = entry.snapshot
        _warn_of_flaws(run, entry)
        holds = Holds(snapshots)
        hold = holds.new_hold(run.run.id, backup, self.label, self.until)
        if not run.dry_run:
            # The lock lets a prune finish its removals first, and makes a waiting prune decide again.
            with shared_lock(repository):
                _record(run, repository, hold, backup, self.repository.stall_seconds)
                _require_safe(repository, entry, run.clock.now())
        others = [other for other in holds.in_force(backup, run.clock.now()) if other.id not in hold.settles]
        return _result(run, entry, holds=[hold, *others], released=[])


@dataclass(frozen=True, slots=True)
class ReleaseRequest:
    """End the holds of one backup: all those of `snapshot`, or only that with `label`.

    Without `snapshot`, the backup is the only one that is held under `label`.
    """

    command: ClassVar[str] = "keep"
    repository: RepositoryRequest
    wanted: SnapshotFilter
    snapshot: str
    label: str

    def perform(self, run: Execution) -> KeepData:
        """Record the release. The backup stays until a prune removes it."""
        repository = run.repository(self.repository)
        snapshots = _listing(repository)
        holds = Holds(snapshots)
        now = run.clock.now()
        if self.snapshot:
            entry = _chosen(run, repository, snapshots, self.snapshot, self.wanted)
            self._with_label([entry], holds, now)
        else:
            of_cluster = _any_type(self.wanted)
            candidates = [entry for entry in entries(snapshots) if of_cluster.matches(entry.snapshot)]
            entry = self._with_label(candidates, holds, now)
        in_force = holds.in_force(entry.snapshot, now)
        released = [hold for hold in in_force if self.label in {"", hold.label}]
        if released and not run.dry_run:
            release = release_of(run.run.id, released)
            _record(run, repository, release, entry.snapshot, self.repository.stall_seconds)
        return _result(run, entry, [hold for hold in in_force if hold not in released], released)

    def _with_label(self, candidates: Sequence[SnapshotEntry], holds: Holds, now: datetime) -> SnapshotEntry:
        """Return the only candidate that is held under `label`, if one is given, or raise InvalidInput."""
        held = [
            entry
            for entry in candidates
            if not self.label or any(hold.label == self.label for hold in holds.in_force(entry.snapshot, now))
        ]
        if not held:
            raise InvalidInput(
                f'no matching backup is held under the label "{self.label}"',
                hint=Hint("the column HELD shows the labels: ", Suggestion("get backups")),
                code="snapshot.none",
            )
        if len(held) > 1:
            ids = some_of([entry.snapshot.short_id for entry in held])
            raise InvalidInput(
                f'several backups are held under the label "{self.label}": {ids}',
                hint="name one with --snapshot ID",
                code="snapshot.ambiguous",
            )
        return held[0]


def _listing(repository: Repository) -> list[Snapshot]:
    repository.prefetch("snapshots")
    repository.open()
    return repository.snapshots()


def _any_type(wanted: SnapshotFilter) -> SnapshotFilter:
    """Return the filter for all snapshots of the cluster."""
    return replace(wanted, type="", path="", selection=())


def _chosen(
    run: Execution, repository: Repository, snapshots: Sequence[Snapshot], name: str, wanted: SnapshotFilter
) -> SnapshotEntry:
    """Return the snapshot with the id `name`, in whatever state it is, or the latest backup."""
    if name in {LATEST, LATEST_VERIFIED}:
        return latest_backup(run, repository, holdings_of(snapshots, run.clock.now()), name, wanted)
    return named_snapshot(entries(snapshots), name, [_any_type(wanted)])


def _warn_of_flaws(run: Execution, entry: SnapshotEntry) -> None:
    """Warn if the backup may not give back what the user wants to keep."""
    flaws = [f"has a gap: {gap.text}" for gap in entry.gaps if not gap.accepted]
    if entry.damaged:
        flaws.append("is damaged")
    if not entry.proven:
        flaws.append("is unproven")
    if entry.verdict and entry.verdict.result is VerdictResult.DIFFERS:
        flaws.append("has failed its restore test")
    if flaws:
        run.warn(
            "keep.flawed",
            f"snapshot {entry.snapshot.short_id} {' and '.join(flaws)}; hold a sound backup as well",
        )


def _record(
    run: Execution, repository: Repository, hold: Hold, backup: Snapshot, stall_seconds: float
) -> None:
    """Save the record, which is one snapshot: a killed run has saved all of it or nothing."""
    tags = hold.tags(backup)
    with repository.save("hasteward/pin.txt", tags, run.clock.now(), stall_seconds=stall_seconds) as stream:
        stream.write(f"{tags.reason} {hold.label}\n".encode())
        stream.commit()


def _require_safe(repository: Repository, entry: SnapshotEntry, now: datetime) -> None:
    """Raise unless the backup is there, and every prune will see the hold that was just recorded.

    A prune announces its removals and then reads the holds. This run has recorded its hold and now reads the
    announcements. So at least one of the two sees the other.
    """
    backup = entry.snapshot
    snapshots = repository.snapshots()
    if all(snapshot.id != backup.id for snapshot in snapshots):
        raise Refused(
            f"snapshot {backup.short_id} is not held: a prune has just removed it",
            hint=Hint(Suggestion("get backups"), "   # select another one with --snapshot ID"),
            code="snapshot.gone",
        )
    deadline = removal_deadline(snapshots, entry)
    if deadline and now < deadline:
        raise RepositoryLocked(
            f"the hold is recorded, but a prune has already set out to remove snapshot {backup.short_id}",
            hint=Hint(
                f"if the snapshot is listed when that prune has ended, or at {format_moment(deadline)}, it"
                " stays: ",
                Suggestion("get backups"),
            ),
        )
    disk = local_disk(repository)
    if disk and disk.is_tight():
        raise RepositoryLocked(
            f"the hold on snapshot {backup.short_id} is recorded, but on a disk this full it cannot be told"
            " whether a prune is already removing it",
            hint=Hint("if the snapshot is listed while no prune runs, it stays: ", Suggestion("get backups")),
        )


def _result(
    run: Execution, entry: SnapshotEntry, holds: Sequence[Hold], released: Sequence[Hold]
) -> KeepData:
    tags = entry.snapshot.tags
    return KeepData(
        cluster=ClusterData(tags.engine, tags.namespace, tags.cluster),
        snapshot=entry.snapshot.id,
        time=entry.snapshot.time,
        proven=entry.proven,
        damaged=entry.damaged,
        holds=holds_data(holds),
        released=holds_data(released),
        dry_run=run.dry_run,
    )
