"""Back up a cluster to a repository, or through the database's operator."""

from __future__ import annotations

from collections.abc import Mapping
from contextlib import suppress
from dataclasses import dataclass, field
from datetime import datetime
from typing import TYPE_CHECKING, Any, ClassVar

from hasteward.app.output.document import Result, stamp
from hasteward.app.output.report import error_data
from hasteward.app.output.results import ClusterData, ErrorData, PlanData
from hasteward.app.state import StateFile
from hasteward.domain.capability import Capability
from hasteward.domain.cluster import ClusterRef
from hasteward.domain.errors import DependencyError, ExitCode, InvalidInput, RunFailed
from hasteward.domain.moment import format_moment
from hasteward.domain.snapshots.descriptions import describe_incomplete
from hasteward.domain.snapshots.gaps import INCOMPLETE, SHRUNK, STALE, truncate_text
from hasteward.domain.snapshots.listing import SnapshotType
from hasteward.domain.snapshots.lost_data import NAMED_LOSSES, describe_losses, describe_moves
from hasteward.domain.snapshots.selection import WHOLE, Selection
from hasteward.domain.suggestion import Hint, Suggestion
from hasteward.domain.units import some_of
from hasteward.pipelines.backup.run import BackupOptions, backup
from hasteward.ports.request import ClusterRequest, RepositoryRequest
from hasteward_commands import permissions
from hasteward_commands.backup.lost_connections import LostConnections
from hasteward_commands.backup.member import save_member
from hasteward_commands.backup.native import native_backup
from hasteward_commands.error_order import repository_errors_first
from hasteward_commands.gap_output import (
    GapData,
    LossData,
    MovedTableData,
    gap_facts,
    gaps_data,
    losses_data,
    moved_tables_data,
)
from hasteward_kit.scratch.cleanup import remove_abandoned_folders
from hasteward_restic.space_check import after_writing

if TYPE_CHECKING:
    from hasteward.app.execution import Execution

#: how much of a Job's termination message the names of lost tables may take
_MAX_SUMMARY_BYTES = 300


@dataclass(frozen=True, slots=True)
class NativeData(Result):
    """A backup made by the database's operator: the `name` of its object, and the reported `details`."""

    name: str
    method: str
    started: str
    stopped: str
    details: dict[str, str]


@dataclass(frozen=True, slots=True)
class BrokenLogsData(Result):
    """Saved logs that the server's log does not continue, for this `reason`.

    They can be recovered up to `until`, from the backup `base`; that is empty if no backup leads there.
    `hasData` is whether the server is known to have their data. `obstacle` says what keeps a new chain from
    starting, if it is more than the lack of a backup.

    `hasLostData` is whether the server is known to lack some of it. If it may, ``--at latest`` with the
    snapshot `newest` restores the newest saved data, which is of `newestTime`; otherwise they are empty and
    null.
    """

    reason: str
    until: datetime
    base: str
    obstacle: str
    has_data: bool
    has_lost_data: bool = False
    newest: str = ""
    newest_time: datetime | None = None


@dataclass(frozen=True, slots=True)
class LogsData(Result):
    """The saved logs after ``--method logs``.

    The repository has every commit before `until`, by the server's clock; it is null while no chain goes on.
    The run has saved so many `pieces`. `broken` is null unless the run has found a break, or an earlier break
    is still open (exit status 5). `hasCrashed` means that no backup has followed a crash of the server.
    `backup` is the id of a backup that the run has made to start a new chain. If that has lost its connection
    in a table, `lostAt` is for ``--lost-at`` of the next backup.
    """

    until: datetime | None
    pieces: int
    broken: BrokenLogsData | None
    has_crashed: bool
    backup: str
    lost_at: str = ""


@dataclass(frozen=True, slots=True)
class BackupData(Result):
    """The new snapshot. In a dry run, the ids are empty.

    `added` is the size of the new data before compression. `stored` is the space that this data takes in the
    repository, or null if that is unknown.

    `shrunk_from` is the usual size if this backup is much smaller (exit status 5), else null. `native` is
    null unless ``--method native`` was given; then there is no snapshot, and its fields are empty.
    `incomplete` are the databases for which this backup is not ``latest`` (exit status 5). Those in
    `left_out` are not in it, because migrations kept breaking their dump; those in `changing` may lack the
    rows of tables that were truncated or replaced all the time; a restore has marked the others as loading.

    One of the `gaps` gives exit status 5 too, unless it is accepted or only a doubt. `dropped` are the
    databases that have gone since the last backup. `baseline` is for ``--baseline`` of the next.

    `losses` are the largest tables and collections that were lost since the last backup without raising an
    alert, and `moreLosses` counts the others. `recurringLosses` are those of which that happens regularly.
    `movedTables` are those whose rows are now in another table, the largest first.

    `logs` is null unless ``--method logs`` was given. `snapshot` is then the last piece, and `size` counts
    the new bytes of the log.

    `notProven` says what the checksums leave open, if only an exit status shows that the dump is whole.
    """

    cluster: ClusterData
    snapshot: str
    manifest: str
    path: str
    type: str
    member: str
    size: int
    added: int
    sections: int
    seconds: float
    dry_run: bool
    shrunk_from: int | None
    native: NativeData | None
    plan: PlanData | None
    incomplete: tuple[str, ...] = ()
    left_out: tuple[str, ...] = ()
    changing: tuple[str, ...] = ()
    gaps: tuple[GapData, ...] = ()
    dropped: tuple[str, ...] = ()
    baseline: str = ""
    stored: int | None = None
    losses: tuple[LossData, ...] = ()
    more_losses: int = 0
    recurring_losses: tuple[LossData, ...] = ()
    logs: LogsData | None = None
    moved_tables: tuple[MovedTableData, ...] = ()
    not_proven: str = ""

    @property
    def status(self) -> ExitCode:
        """The exit status: PARTIAL if a database is incomplete, data is lost, or the size has collapsed."""
        return ExitCode.PARTIAL if self.errors_within else ExitCode.OK

    @property
    def errors_within(self) -> tuple[ErrorData, ...]:
        """The reasons for the status PARTIAL: incomplete or lost data, a much smaller size, broken logs."""
        errors = self.incomplete_errors()
        if self.logs and self.logs.broken:
            errors.append(self.break_error(self.logs.broken, is_over=self.logs.until is not None))
        for gap in self.gaps:
            # With -i, the user has asked for what that member holds, however old it is.
            is_asked_for = gap.code == STALE and self.type == SnapshotType.DIVERGED
            if gap.lacks_data and not (gap.accepted or is_asked_for):
                errors.append(self._gap_error(gap))
        return tuple(errors)

    def incomplete_errors(self) -> list[ErrorData]:
        """Return an error for each incomplete database whose gap has not been accepted."""
        accepted = {gap.subject for gap in self.gaps if gap.accepted and gap.code == INCOMPLETE}
        return [self.incomplete_error(name) for name in self.incomplete if name not in accepted]

    def incomplete_error(self, database: str) -> ErrorData:
        """Return the error that explains why this database is incomplete and how to fix that."""
        flags = ClusterRef(self.cluster.engine, self.cluster.namespace, self.cluster.name).flags
        if database in self.left_out:
            text = (
                f"snapshot {self.snapshot[:8]} lacks database {database},"
                " because migrations kept interrupting its dump"
            )
            hint = "run the same command again when the migrations have ended"
        elif database in self.changing:
            text = f"snapshot {self.snapshot[:8]} may lack rows of database {database}, which kept changing"
            hint = (
                "run the same command again when the migration has ended; if a table is truncated all the"
                " time, leave out its rows with --exclude-table-data"
            )
        else:
            text = describe_incomplete(self.snapshot, [database])
            hint = Hint(
                "to see which restore to repeat or undo: ",
                Suggestion("get kept", flags),
                "; if it is whole: ",
                Suggestion("discard", flags, mark=database),
            )
        text += "; the backup is saved, but does not count as `latest` for that database"
        return error_data(RunFailed(text, hint=hint, code="backup.incomplete"))

    def break_error(self, broken: BrokenLogsData, *, is_over: bool) -> ErrorData:
        """Return the error about a break in the saved logs. `is_over` means that a new chain has started."""
        flags = ClusterRef(self.cluster.engine, self.cluster.namespace, self.cluster.name).flags
        text = f"the saved logs end at {format_moment(broken.until)}: {broken.reason}"
        way_back = ""
        if broken.newest_time:
            restore = Suggestion("restore", flags, at="latest", snapshot=broken.newest[:8])
            way_back = Hint(f"go back to the data of {format_moment(broken.newest_time)}: ", restore)
        if is_over:
            text += "; new ones are saved from the newest backup on"
            hint = "any time from that end to the backup cannot be recovered"
            if broken.has_data:
                hint = f"nothing needs to be done, but {hint}"
            elif way_back:
                hint += Hint("\nthat backup may lack saved data; if it does, ", way_back)
            return error_data(RunFailed(text, hint=hint, code="logs.broken"))
        backup = Suggestion("backup", flags)
        if not way_back:
            hints = [Hint("to save logs again: ", backup)]
        elif broken.has_lost_data:
            hints = [
                Hint("the server lacks saved data; to ", way_back),
                Hint("or keep it as it is, and save logs again: ", backup),
            ]
        else:
            text += "; it is not known whether the server still has the saved data"
            hints = [Hint("if it has, save logs again: ", backup), Hint("if it has lost data, ", way_back)]
        hint = Hint.of_lines((broken.obstacle, *hints))
        return error_data(RunFailed(text, hint=hint, code="logs.broken"))

    def _gap_error(self, gap: GapData) -> ErrorData:
        flags = ClusterRef(self.cluster.engine, self.cluster.namespace, self.cluster.name).flags
        text = f"snapshot {self.snapshot[:8]} is saved, but has a gap: {gap.text}"
        hint = Suggestion("get backups", flags)
        if gap.code == SHRUNK:
            return error_data(RunFailed(text, hint=hint, code="backup.shrunk"))
        return error_data(RunFailed(text, hint=hint, code="backup.gap"))

    def summarize(self) -> dict[str, Any]:
        """Return the summary of this result that a Job reports to the operator."""
        optional = {"gaps": gap_facts(self.gaps), "baseline": self.baseline, "dropped": some_of(self.dropped)}
        tables = (describe_losses(self.losses, self.more_losses), describe_moves(self.moved_tables))
        optional["lostTables"] = truncate_text(", ".join(filter(None, tables)), _MAX_SUMMARY_BYTES)
        optional["accepted"] = " ".join(gap.id for gap in self.gaps if gap.accepted)
        if self.logs and self.logs.until:
            optional["logsUntil"] = stamp(self.logs.until)
        if self.logs:
            optional["logsBackup"] = self.logs.backup
            optional["logsBackupLostAt"] = self.logs.lost_at
        return {key: value for key, value in optional.items() if value} | {
            "snapshot": self.snapshot,
            "native": self.native.name if self.native else "",
            "member": self.member,
            "size": self.size,
            "added": self.added,
            "stored": self.stored,
            "seconds": self.seconds,
            "shrunkFrom": self.shrunk_from,
        }


@dataclass(frozen=True, slots=True)
class BackupRequest:
    """Back up `selection` of the cluster, or all of member `instance` as a snapshot of type ``diverged``.

    `schedule` is the cron expression by which the job `schedule_name` repeats the backup; it is only
    recorded. `usual_size` is the size of the earlier backups, if it is known. `baseline` is that of the last
    backup's result, `accepted` are the ids of accepted gaps, `configuration` is saved with the backup, and
    the parts that match `may_shrink` raise no alert. `reason` is recorded in the tag of that name.
    `lost_at` are the ids of tables at which backups on other machines have lost their connection.
    """

    command: ClassVar[str] = "backup"
    cluster: ClusterRequest
    repository: RepositoryRequest
    instance: int | None = None
    selection: Selection = WHOLE
    schedule: str = ""
    schedule_name: str = ""
    usual_size: int | None = None
    baseline: str = ""
    accepted: tuple[str, ...] = ()
    configuration: Mapping[str, Any] | None = field(default=None, repr=False, compare=False)
    may_shrink: tuple[str, ...] = ()
    reason: str = ""
    lost_at: tuple[str, ...] = ()

    def perform(self, run: Execution) -> BackupData:
        """Take the backup. The snapshot is saved only after all its sections were proven."""
        engine = run.engine(self.cluster, Capability.DUMP)
        cluster = self.cluster.cluster
        repository = run.repository(self.repository, for_backup=not run.dry_run)
        if self.usual_size is None:
            repository.prefetch("snapshots")
        with repository_errors_first(repository):
            permissions.require(run, self.cluster, engine, Capability.DUMP)
            engine.load(Capability.DUMP)  # while restic opens the repository
        snapshot_type = SnapshotType.BACKUP if self.instance is None else SnapshotType.DIVERGED
        selection = self.selection if self.instance is None else WHOLE
        options = BackupOptions(
            snapshot_type,
            self.instance,
            reason=self.reason,
            selection=selection,
            schedule=self.schedule,
            schedule_name=self.schedule_name,
            usual_size=self.usual_size,
            cache=LastManifest(self.repository.location, str(cluster), snapshot_type, self.schedule_name),
            baseline=self.baseline,
            accepted=self.accepted,
            configuration=self.configuration,
            may_shrink=self.may_shrink,
            early=not run.dry_run,
        )
        context = run.context(self.cluster)
        if not run.dry_run:
            # Remove the scratch servers of killed restore tests here, because no other test may follow.
            remove_abandoned_folders(context)
        run.recorder.show_activity(f"waiting for {cluster.name} to answer")
        pipeline = backup if self.instance is None else save_member
        losses = LostConnections(cluster, selection, run.clock, self.lost_at)
        with repository_errors_first(repository, InvalidInput), losses.watching():
            result = pipeline(engine, context, cluster, repository, options)
        if not result.dry_run:
            losses.forget()
            after_writing(run, self.repository, repository, result.added)
        return BackupData(
            cluster=ClusterData.of(cluster),
            snapshot=result.snapshot,
            manifest=result.manifest,
            path=result.path,
            type=snapshot_type.value,
            member=result.member,
            size=result.size,
            added=result.added,
            stored=result.stored,
            sections=result.sections,
            seconds=result.seconds,
            dry_run=result.dry_run,
            shrunk_from=result.shrunk_from,
            incomplete=result.incomplete,
            left_out=result.left_out,
            changing=result.changing,
            gaps=gaps_data(result.gaps),
            dropped=result.dropped,
            baseline=result.baseline,
            losses=losses_data(result.losses[:NAMED_LOSSES]),
            more_losses=len(result.losses[NAMED_LOSSES:]),
            recurring_losses=losses_data(result.recurring_losses[:NAMED_LOSSES]),
            moved_tables=moved_tables_data(result.moved_tables),
            not_proven=result.not_proven,
            native=None,
            plan=run.recorder.plan,
        )


@dataclass(frozen=True, slots=True)
class NativeBackupRequest:
    """Let the database's operator make a backup in its own storage."""

    command: ClassVar[str] = "backup"
    cluster: ClusterRequest

    def perform(self, run: Execution) -> BackupData:
        """Start the backup, and wait for its end."""
        engine = run.engine(self.cluster, Capability.NATIVE)
        cluster = self.cluster.cluster
        permissions.require(run, self.cluster, engine, Capability.NATIVE)
        result = native_backup(engine, run.context(self.cluster), cluster)
        outcome = result.outcome
        return BackupData(
            cluster=ClusterData.of(cluster),
            snapshot="",
            manifest="",
            path="",
            type="",
            member=outcome.member,
            size=0,
            added=0,
            sections=0,
            seconds=result.seconds,
            dry_run=outcome.planned_only,
            shrunk_from=None,
            native=NativeData(
                outcome.name, outcome.method, outcome.started, outcome.stopped, dict(outcome.details)
            ),
            plan=run.recorder.plan,
        )


class LastManifest:
    """A `ManifestCache` that holds one manifest in a state file. `key` identifies the series of backups."""

    def __init__(self, *key: str) -> None:
        self._file = StateFile("manifests", *key)

    def get(self, snapshot_id: str) -> bytes | None:
        """Return the cached manifest if it has this id, otherwise None."""
        document = self._file.read()
        return str(document.get("manifest")).encode() if document.get("id") == snapshot_id else None

    def put(self, snapshot_id: str, manifest: bytes) -> None:
        """Replace the cached manifest. A failure is ignored, because it only slows the next backup down."""
        with suppress(DependencyError):
            self._file.write({"id": snapshot_id, "manifest": manifest.decode()})
