"""Compare the rows of a snapshot with the live data or a second snapshot, and write the missing ones."""

from __future__ import annotations

from contextlib import ExitStack
from dataclasses import KW_ONLY, dataclass, replace
from functools import partial
from typing import TYPE_CHECKING, ClassVar

from hasteward.app.output.results import ClusterData
from hasteward.domain.capability import Capability
from hasteward.domain.recovery.request import LATEST
from hasteward.ports.request import ClusterRequest, RepositoryRequest
from hasteward_commands import permissions
from hasteward_commands.diff.pipeline.parameters import CompareParameters, require_valid
from hasteward_commands.diff.pipeline.run import CompareResult, ComparisonRun, by_ids
from hasteward_commands.diff.pipeline.sides import is_branch
from hasteward_commands.diff.row_commands import next_commands
from hasteward_commands.diff.row_results import (
    ComparedDatabaseData,
    ComparedSnapshotData,
    ComparedTableData,
    RowDiffData,
)
from hasteward_pitr.lineage import default_lineage
from hasteward_pitr.recover.history import ClusterHistory

if TYPE_CHECKING:
    from hasteward.app.execution import Execution
    from hasteward.app.output_file import Writer

__all__ = ["RowDiffData", "RowDiffRequest"]


@dataclass(slots=True)
class _ScriptSink:
    """The output file as a `DumpSink`."""

    output: Writer
    position: int = 0

    def write(self, data: bytes | memoryview) -> None:
        self.output.write(memoryview(data))
        self.position += len(data)


@dataclass(frozen=True, slots=True)
class RowDiffRequest(CompareParameters):
    """Compare the rows of one source with the live data, or of two sources with each other.

    A source is one of `snapshots`, a `moment` or member `instance`; the default is the latest backup. `file`
    receives the script that puts the missing rows back. `flags` name the cluster and the repository in
    suggested commands.
    """

    command: ClassVar[str] = "diff"
    is_observed: ClassVar[bool] = True
    cluster: ClusterRequest
    repository: RepositoryRequest
    _: KW_ONLY
    flags: tuple[str, ...] | None = None

    @property
    def output_file(self) -> tuple[str, bool]:
        """The output file and `force`. This machine writes the file even if a worker runs the request."""
        return self.file, self.force

    def perform(self, run: Execution) -> RowDiffData:
        """Compare the rows. The script file appears under its name only when it is complete."""
        engine = run.engine(self.cluster)
        require_valid(engine, self.cluster.options, self)
        if self.file:
            run.world.output.check(self.file, force=self.force)
        repository = run.repository(self.repository)
        repository.prefetch("snapshots")
        repository.open()
        context = replace(run.context(self.cluster), databases=self.databases or self.selection.databases)
        with ExitStack() as stack:
            script = None
            if self.file and not run.dry_run:
                output = run.world.output.opened(self.file, force=self.force)
                script = _ScriptSink(stack.enter_context(output))
            comparison = ComparisonRun(
                ClusterHistory(engine, context, self.cluster.cluster, repository),
                asked=self,
                command=self._base_command(),
                lineage=default_lineage(),
                require=partial(self._require, run),
                script=script,
                is_dry_run=run.dry_run,
            )
            return self._data(run, comparison.run())

    def _require(self, run: Execution, capability: Capability) -> None:
        """Raise unless the engine has the capability and the user has the privileges that it needs."""
        engine = run.engine(self.cluster, capability)
        permissions.require(run, self.cluster, engine, capability, leased=False)

    def _base_command(self) -> str:
        """Return ``hasteward diff --rows`` with the cluster and repository, to begin suggested commands."""
        flags = self.cluster.flags + self.repository.words if self.flags is None else self.flags
        return self.cluster.command("diff", "--rows", flags=flags)

    def _data(self, run: Execution, result: CompareResult) -> RowDiffData:
        """Convert the comparison's result, and add the suggested commands for each database."""
        # with the snapshots named by id, a suggested command compares the same data again
        pinned_parameters = by_ids(self, result.snapshots)
        databases = []
        for database in result.databases:
            comparison = database.comparison
            commands = next_commands(
                comparison,
                database=database.name,
                asked=pinned_parameters,
                command=self._base_command(),
                is_branch=is_branch(result.snapshots[0]),
            )
            data = ComparedDatabaseData(
                name=database.name,
                tables=tuple(map(ComparedTableData.of, comparison.tables)),
                doubted_keys=comparison.doubted_keys,
                partial=comparison.is_partial,
                problem=database.problem,
                commands=commands,
                suspect_keys=comparison.suspect_keys,
            )
            databases.append(data)
        sides = map(ComparedSnapshotData.of, result.snapshots)
        return RowDiffData(
            cluster=ClusterData.of(self.cluster.cluster),
            # a dry run does not recover the past moment, so its snapshot does not exist
            source=None if run.dry_run and self.moment else next(sides),
            against=next(sides, None),
            latest=self.snapshots in {(), (LATEST,)} and self.instance is None and not self.moment,
            databases=tuple(databases),
            file="" if run.dry_run else self.file,
            dry_run=run.dry_run,
            plan=run.plan,
        )
