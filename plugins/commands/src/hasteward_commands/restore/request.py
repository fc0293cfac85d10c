"""Restore a proven snapshot."""

from __future__ import annotations

from dataclasses import asdict, dataclass, field, replace
from datetime import datetime
from functools import partial
from typing import TYPE_CHECKING, Any, ClassVar

from hasteward.app.output.document import Result, stamp
from hasteward.app.output.event_lines import lacks_data
from hasteward.app.output.report import error_data
from hasteward.app.output.results import ClusterData, ErrorData, LackData, PlanData
from hasteward.domain.capability import Capability
from hasteward.domain.errors import ExitCode, InvalidInput
from hasteward.domain.lacks import Lack, LackKind, errors_about
from hasteward.domain.snapshots.selection import WHOLE, Selection
from hasteward.domain.suggestion import with_flags
from hasteward.pipelines.restore.run import RestoreParameters, RestoreResult, restore
from hasteward.pipelines.snapshots.dump_choice import choose_dump, is_capture
from hasteward.ports.context import ChecksumMatch, RestoreOptions
from hasteward.ports.request import ClusterRequest, RepositoryRequest
from hasteward_commands import permissions
from hasteward_commands.error_order import repository_errors_first
from hasteward_commands.restore.guards import guarded_context
from hasteward_kit.scratch.port import DrillOptions
from hasteward_pitr.lineage import default_lineage

if TYPE_CHECKING:
    from hasteward.app.execution import Execution
    from hasteward.domain.recovery.request import PassedOver
    from hasteward.domain.snapshots.listing import Snapshot, SnapshotEntry
    from hasteward.plugins import Engine
    from hasteward.ports.context import EngineContext
    from hasteward.ports.repository import Repository


@dataclass(frozen=True, slots=True)
class PointInTimeData(Result):
    """The moment that was asked for, `at` or `before`, and the last commit that the data holds. Its snapshot
    `expires`. `server` is the recovered server if it is kept, and `connect` the command that logs in to it.

    `at` and `lastCommit` are in RFC 3339, to the microsecond, because they may be given to ``--at``.
    `savedUntil` is null unless the logs came from the repository, which has every commit before that time.
    `directory` is the data directory that ``--into`` has written, and `start` the command that starts it.
    """

    at: str | None
    before: str
    last_commit: str | None
    last_commit_position: str
    expires: datetime | None
    server: str
    connect: str
    saved_until: datetime | None = None
    directory: str = ""
    start: str = ""

    def summarize(self) -> dict[str, Any]:
        """Return the summary of this result that a Job reports to the operator."""
        expires = stamp(self.expires) if self.expires else None
        saved = {"savedUntil": stamp(self.saved_until)} if self.saved_until else {}
        return saved | {
            "lastCommit": self.last_commit,
            "lastCommitPosition": self.last_commit_position,
            "expires": expires,
        }


@dataclass(frozen=True, slots=True)
class SkippedObjectData(Result):
    """An index, constraint or view that could not be created. Run `sql` in `database` to create it."""

    database: str
    kind: str
    name: str
    reason: str
    sql: str


@dataclass(frozen=True, slots=True)
class RestoreData(Result):
    """What was restored, where the replaced data is kept, and what was checked.

    `undo` is the command that undoes the restore, empty if that is not possible. `switched_off` names what
    a copy does not run, each with the statement that switches it on. `untriaged` means that the engine
    triages other clusters, but not this one. `manifest` is the id of the snapshot's manifest.
    `take_over` is the command that restores a copy again with nothing switched off, if its original is gone.
    `recovery` is null unless a point in time was asked for; `snapshot` is then empty if none was saved.
    `checksums` are those `checks` that only say that a checksum has matched. `replaced` and `added` name the
    entries of a restore of single files, in one text for each directory.

    `lacks` lists all that has not come back, although nobody excluded it; the exit status is then 5. Of that,
    `skipped` are the objects that ``--skip-broken`` went on without, `missingRows` the tables without their
    rows, and `missingRowsHints` the commands that bring these rows back.

    `passedOver` lists the data that was not taken, although it is newer or may hold other commits. Each item
    has its `time`, the `reason`, the `command` that takes it, and the `text` with all three. Unless it is
    `routine`, it was also a warning with its `code`.
    """

    cluster: ClusterData
    snapshot: str
    restored: tuple[str, ...]
    kept: tuple[str, ...]
    checks: tuple[str, ...]
    undo: str
    seconds: float
    dry_run: bool
    plan: PlanData | None
    switched_off: tuple[str, ...] = ()
    untriaged: bool = False
    manifest: str = ""
    take_over: str = ""
    recovery: PointInTimeData | None = None
    skipped: tuple[SkippedObjectData, ...] = ()
    missing_rows: tuple[str, ...] = ()
    missing_rows_hints: tuple[str, ...] = ()
    passed_over: tuple[dict[str, Any], ...] = ()
    lacks: tuple[LackData, ...] = ()
    checksums: tuple[str, ...] = ()
    replaced: tuple[str, ...] = ()
    added: tuple[str, ...] = ()

    @property
    def status(self) -> ExitCode:
        """The exit status: PARTIAL if the restore lacks anything."""
        return ExitCode.PARTIAL if self.lacks else ExitCode.OK

    @property
    def errors_within(self) -> tuple[ErrorData, ...]:
        """The errors that explain the status PARTIAL, if any; the more serious one first."""
        lacks = [Lack(LackKind(lack.kind), lack.name, lack.reason, lack.remedy) for lack in self.lacks]
        return tuple(map(error_data, errors_about(lacks)))

    def summarize(self) -> dict[str, Any]:
        """Return the summary of this result that a Job reports to the operator."""
        if self.dry_run and self.plan:
            return {"snapshot": self.snapshot, "manifest": self.manifest, **self.plan.summarize()}
        summary: dict[str, Any] = {
            "snapshot": self.snapshot,
            "restored": self.restored,
            "kept": self.kept,
            "seconds": self.seconds,
            "undo": self.undo,
        }
        if self.lacks:
            summary["lacks"] = [lack.with_remedy for lack in self.lacks]
        if self.skipped:
            summary["skipped"] = [lack.with_remedy for lack in self.lacks if lack.kind == LackKind.OBJECT]
        if self.passed_over:
            summary["passedOver"] = [item["text"] for item in self.passed_over]
        if self.missing_rows_hints:
            summary["missingRowsHints"] = self.missing_rows_hints
        if self.recovery:
            summary |= self.recovery.summarize()
        return summary


def _passed_over_data(data: PassedOver, command: str, repository_flags: tuple[str, ...]) -> dict[str, Any]:
    return {
        "code": data.code,
        "time": stamp(data.time),
        "reason": data.reason,
        "command": data.command(command),
        "text": data.line(command, repository_flags),
        "routine": data.routine,
    }


@dataclass(frozen=True, slots=True)
class RestoreRequest:
    """Restore `snapshot`: an id, or ``latest``. `flags` are the command-line flags that repeat this restore,
    for suggested commands; by default those of the cluster. `selection` is what the cluster's backups are
    known to hold. `owner` is the DatabaseRestore that asks for it, as ``NAME/UID``. `was_latest` means that
    its plan has chosen the id. `scratch` sets up the scratch server, if one is needed.
    """

    command: ClassVar[str] = "restore"
    cluster: ClusterRequest
    repository: RepositoryRequest
    snapshot: str = "latest"
    options: RestoreOptions = field(default_factory=RestoreOptions)
    flags: tuple[str, ...] | None = None
    selection: Selection = WHOLE
    owner: str = ""
    was_latest: bool = False
    scratch: DrillOptions = field(default_factory=DrillOptions)

    def perform(self, run: Execution) -> RestoreData:
        """Load the new data next to the live data, check it, and make it live in a single step."""
        engine = run.engine(self.cluster, Capability.RESTORE)
        cluster = self.cluster.cluster
        repository = run.repository(self.repository)
        repository.prefetch("snapshots")
        with repository_errors_first(repository):
            permissions.require(run, self.cluster, engine, Capability.RESTORE)
            engine.load(Capability.RESTORE)  # while restic opens the repository
        if engine.info.capture and self.options.instance is not None and not self.options.from_cluster:
            self._require_extract_privileges(run, engine, repository)
        with (
            repository_errors_first(repository, InvalidInput),
            guarded_context(self.owner, run, self.cluster) as context,
        ):
            imported = partial(self._import, run, context, repository)
            parameters = replace(self._parameters(run, context), imported=imported)
            result = restore(engine, context, cluster, repository, parameters)
            return self._data(run, engine, result)

    def _parameters(self, run: Execution, context: EngineContext) -> RestoreParameters:
        """Return the parameters for the restore pipeline. It is `agreed` by ``--yes`` or ``--confirm``."""
        return RestoreParameters(
            snapshot=self.snapshot,
            options=self.options,
            agreed=(run.confirmation.agreed or bool(run.confirmation.token)) and not run.dry_run,
            command=self.cluster.command("restore", flags=self.flags),
            lineage=default_lineage(),
            selection=self.selection,
            plain_command=self.cluster.command(
                "restore", flags=(*self.cluster.flags, *self.repository.words)
            ),
            repository_flags=self.repository.words,
            require_allowed=partial(self._require_allowed, context),
            was_latest=self.was_latest,
        )

    def _import(
        self, run: Execution, context: EngineContext, repository: Repository, foreign: SnapshotEntry
    ) -> SnapshotEntry | None:
        """Return the import of a snapshot that another tool has made; None in a dry run."""
        from hasteward_commands.imports.files import dump_in_snapshot
        from hasteward_commands.imports.pipeline import import_dump
        from hasteward_commands.imports.request import importing_engine

        engine = importing_engine(run, self.cluster, self.scratch)
        snapshot = foreign.snapshot
        file = dump_in_snapshot(context, repository, snapshot.id, f"/{snapshot.path}", snapshot.time)
        # No live data changes yet, and the real `check_lease` triggers the guards that precede that.
        context = replace(context, check_lease=lambda: None)
        source = self.options.from_cluster or self.cluster.cluster
        return import_dump(
            engine, context, self.cluster.cluster, repository, file, scratch=self.scratch, saved_as=source
        )

    def _require_allowed(self, context: EngineContext, snapshot: Snapshot) -> None:
        """Raise Refused if the run is a DatabaseRestore's, whose tenant may not have `snapshot`."""
        if self.owner:
            from hasteward_commands.restore.former_tenants import require_present_tenant

            target = self.cluster.cluster
            source = self.options.from_cluster or target
            require_present_tenant(context.kubernetes, source.namespace, target.namespace, snapshot)

    def _data(self, run: Execution, engine: Engine, result: RestoreResult) -> RestoreData:
        """Convert the pipeline's result to the command's, and add the commands that may follow.

        One undoes the restore. The other is for a copy of another cluster, whose events, jobs and
        subscriptions were switched off: it restores the copy again with these running.
        """
        has_added_data = self.options.only_adds and self.options.keep_old and not result.dry_run
        can_undo = (
            (result.outcome.kept or has_added_data)
            and not result.outcome.in_place
            and engine.supports("put_back")
        )
        is_passive_copy = result.outcome.switched_off and self.options.is_copy and not self.options.only_adds
        command = self.cluster.command("restore", flags=self.flags)
        take_over = with_flags(command, snapshot=result.snapshot[:8], original_is_gone=True)
        without_rows = [lack for lack in result.lacks if lack.kind is LackKind.ROWS]
        return RestoreData(
            cluster=ClusterData.of(self.cluster.cluster),
            snapshot=result.snapshot,
            restored=result.outcome.restored,
            kept=result.outcome.kept,
            checks=result.outcome.checks,
            checksums=tuple(text for text in result.outcome.checks if isinstance(text, ChecksumMatch)),
            replaced=result.outcome.replaced,
            added=result.outcome.added,
            undo=self.cluster.command("undo", run.run.id) if can_undo else result.way_back,
            seconds=result.seconds,
            dry_run=result.dry_run,
            plan=run.recorder.plan,
            switched_off=result.outcome.switched_off,
            untriaged=result.outcome.untriaged,
            manifest=result.manifest,
            take_over=take_over if is_passive_copy else "",
            skipped=tuple(SkippedObjectData(**asdict(skipped)) for skipped in result.outcome.skipped),
            lacks=lacks_data(result.lacks),
            missing_rows=tuple(lack.name for lack in without_rows),
            missing_rows_hints=tuple(dict.fromkeys(lack.remedy for lack in without_rows if lack.remedy)),
            passed_over=tuple(
                _passed_over_data(data, command, self.repository.words) for data in result.passed_over
            ),
        )

    def _require_extract_privileges(self, run: Execution, engine: Engine, repository: Repository) -> None:
        """Check the extra privileges for converting captured files to a dump, if the snapshot needs that."""
        repository.open()
        layout = engine.layout(self.cluster.options)
        instance = self.options.instance
        cluster = self.cluster.cluster
        entry = choose_dump(engine, repository, self.snapshot, layout, cluster=cluster, instance=instance)
        if is_capture(engine, entry):
            permissions.require(run, self.cluster, engine, Capability.EXTRACT)
