"""Export a snapshot to a file."""

from __future__ import annotations

from dataclasses import dataclass, field, replace
from typing import TYPE_CHECKING, ClassVar

from hasteward.app import output_file
from hasteward.app.output.document import Result
from hasteward.app.output.results import ClusterData, PlanData
from hasteward.domain.capability import Capability, Feature
from hasteward.domain.errors import InvalidInput
from hasteward.domain.plan import Plan, Reversal, Step
from hasteward.domain.recovery.request import LATEST, LATEST_VERIFIED, Holdings, Recipient
from hasteward.domain.snapshots.listing import SnapshotEntry, SnapshotFilter
from hasteward.domain.snapshots.selection import WHOLE, Selection
from hasteward.domain.suggestion import Suggestion
from hasteward.domain.units import size
from hasteward.pipelines.extract.run import extract
from hasteward.pipelines.restore.destination import require_one_database
from hasteward.pipelines.snapshots.catalog import find_snapshot
from hasteward.pipelines.snapshots.dump_choice import EXTRACT_REASON, choose_dump, dump_filter, is_capture
from hasteward.ports.context import ExportOptions
from hasteward.ports.request import ClusterRequest, RepositoryRequest
from hasteward_commands import permissions
from hasteward_commands.export.pipeline import ExportResult, export

if TYPE_CHECKING:
    from hasteward.app.execution import Execution
    from hasteward.plugins import Engine
    from hasteward.ports.repository import Repository


@dataclass(frozen=True, slots=True)
class ExportData(Result):
    """The new file. `size` is the size before compression. `proven` means that all data matched its
    checksums.
    """

    cluster: ClusterData
    snapshot: str
    path: str
    file: str
    compressed: bool
    size: int
    sections: int
    proven: bool
    seconds: float
    dry_run: bool
    plan: PlanData | None


@dataclass(frozen=True, slots=True)
class ExportRequest:
    """Write a snapshot to `file`. ``-`` is standard output; the file is compressed if its name ends in .gz.

    `instance` selects the diverged snapshot of a member, `raw` its captured files as a tar archive. `force`
    replaces an existing file. `selection` is what the cluster's backups are known to hold.
    """

    command: ClassVar[str] = "export"
    cluster: ClusterRequest
    repository: RepositoryRequest
    file: str
    snapshot: str = "latest"
    instance: int | None = None
    raw: bool = False
    force: bool = False
    options: ExportOptions = field(default_factory=ExportOptions)
    selection: Selection = WHOLE

    @property
    def output_file(self) -> tuple[str, bool]:
        """The output file and `force`. This machine writes the file even if a worker runs the request."""
        return self.file, self.force

    def perform(self, run: Execution) -> ExportData:
        """Export the snapshot. The file appears only after all data has matched its checksums."""
        # the export needs the name of the engine's dump file, which every engine that can dump has
        engine = run.engine(self.cluster, Capability.DUMP)
        self._require_valid_options(engine)
        run.world.output.check(self.file, force=self.force)
        repository = run.repository(self.repository)
        repository.prefetch("snapshots")
        entry = self._choose_snapshot(run, engine, repository)
        if run.dry_run or entry is None:
            if entry is not None:
                self._show_plan(run, entry)
            result = ExportResult("", "", 0, 0, proven=False, seconds=0.0)
        else:
            context = run.context(self.cluster)
            # The dump of a capture may be newer than the listing.
            is_converted = entry.snapshot.tags.reason == EXTRACT_REASON
            with run.world.output.opened(self.file, force=self.force) as output:
                result = export(
                    context,
                    repository,
                    entry.snapshot.id,
                    SnapshotFilter(),
                    output,
                    engine=engine,
                    options=self.options,
                    holdings=None if is_converted else Holdings([entry]),
                )
        return ExportData(
            cluster=ClusterData.of(self.cluster.cluster),
            snapshot=result.snapshot,
            path=result.path,
            file=self.file,
            compressed=output_file.compressed(self.file),
            size=result.size,
            sections=result.sections,
            proven=result.proven,
            seconds=result.seconds,
            dry_run=run.dry_run,
            plan=run.recorder.plan,
        )

    def _require_valid_options(self, engine: Engine) -> None:
        """Raise if ``--database`` or ``--table`` is not supported by the engine or conflicts with a flag."""
        if not self.options:
            return
        flag = "--table" if self.options.table else "--database"
        engine.require_features({Feature.EXPORT: flag}, self.cluster.options)
        if self.options.table:
            require_one_database(flag, self.options.databases)
        if self.raw:
            raise InvalidInput(
                f"--raw and {flag} exclude each other", hint="omit one", code="setting.conflict"
            )

    def _choose_snapshot(
        self, run: Execution, engine: Engine, repository: Repository
    ) -> SnapshotEntry | None:
        """Return the snapshot to export.

        Of a diverged member, a repair may have saved raw files (a capture) instead of a dump. With `raw`,
        these are exported; otherwise they are converted to a dump now. A dry run converts nothing, and then
        returns None.
        """
        cluster = self.cluster.cluster
        capture = engine.info.capture
        instance = self.instance
        if self.raw and capture is None:
            raise InvalidInput(
                f"--raw: engine {engine.info.name} captures no files",
                hint="omit --raw",
                code="setting.conflict",
            )
        if self.raw and instance is None:
            raise InvalidInput(
                "--raw is for the captured files of one member",
                hint="name the member: -i N",
                code="setting.conflict",
            )
        repository.open()
        if self.raw and capture is not None:
            wanted = dump_filter(capture, cluster, instance)
            if self.snapshot not in {LATEST, LATEST_VERIFIED}:
                # an id can also name other files of a member, for example WAL that a repair has saved
                wanted = replace(wanted, path="")
            return find_snapshot(
                repository, self.snapshot, wanted, tell=run.recorder.emit, now=run.clock.now()
            )
        layout = engine.layout(self.cluster.options)
        entry = choose_dump(
            engine,
            repository,
            self.snapshot,
            layout,
            cluster=cluster,
            instance=instance,
            selected=self.selection,
            target=Recipient(command=self._command_line(), refuses_forks=True),
            now=run.clock.now(),
            databases=self.options.databases,
            table=self.options.table,
            tell=run.recorder.emit,
        )
        if not is_capture(engine, entry):
            return entry
        permissions.require(run, self.cluster, engine, Capability.EXTRACT)
        return extract(engine, run.context(self.cluster), cluster, repository, entry)

    def _command_line(self) -> str:
        """Return this export as a command without its snapshot, for a hint."""
        options = self.options
        return Suggestion(
            "export",
            self.cluster.cluster.flags,
            file=self.file,
            database=options.databases,
            table=options.table or None,
        )

    def _show_plan(self, run: Execution, entry: SnapshotEntry) -> None:
        """Show the plan of a dry run: which snapshot would be read, and where it would be written."""
        snapshot = entry.snapshot
        read_step = f"read snapshot {snapshot.short_id} ({snapshot.path}, {size(snapshot.size)}) and check it"
        destination = "standard output" if self.file == output_file.STDOUT else self.file
        part = " of ".join(filter(None, (self.options.table, ", ".join(self.options.databases))))
        steps = (
            Step(read_step),
            Step(f"write {part} to {destination}" if part else f"write {destination}", Reversal.REVERSIBLE),
        )
        run.approve(Plan("export a snapshot", steps))
