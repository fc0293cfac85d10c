"""Import a dump that another tool has made."""

from __future__ import annotations

import contextlib
from dataclasses import dataclass, field
from datetime import datetime
from typing import TYPE_CHECKING, ClassVar, cast

from hasteward.app.output.document import Result
from hasteward.app.output.report import error_data
from hasteward.app.output.results import ClusterData, ErrorData, PlanData
from hasteward.domain.capability import Capability
from hasteward.domain.errors import ExitCode, InvalidInput, RunFailed
from hasteward.domain.recovery.named import require_id
from hasteward.ports.request import ClusterRequest, RepositoryRequest
from hasteward_commands import permissions
from hasteward_commands.gap_output import GapData, gaps_data
from hasteward_commands.imports.files import StoredDump, dump_in_snapshot, find_in_snapshot, local_dump
from hasteward_commands.imports.pipeline import import_dump
from hasteward_kit.scratch.port import DrillOptions

if TYPE_CHECKING:
    from hasteward.app.execution import Execution
    from hasteward.plugins import Engine
    from hasteward.ports.context import EngineContext
    from hasteward.ports.repository import Repository
    from hasteward.ports.tree import TreeRepository


@dataclass(frozen=True, slots=True)
class ImportData(Result):
    """The `snapshot` that holds the dump `file`; empty in a dry run, unless it was imported before.

    `time` is the snapshot's: when the file was last modified. `gaps` list what could not be imported.
    """

    cluster: ClusterData
    file: str
    snapshot: str
    time: datetime
    gaps: tuple[GapData, ...]
    dry_run: bool
    plan: PlanData | None

    @property
    def status(self) -> ExitCode:
        """The exit status: PARTIAL if the import lacks anything."""
        return ExitCode.PARTIAL if self.errors_within else ExitCode.OK

    @property
    def errors_within(self) -> tuple[ErrorData, ...]:
        """The errors that explain the status PARTIAL, if any."""
        errors = (RunFailed(gap.text, hint=gap.hint, code=gap.code) for gap in self.gaps if not gap.accepted)
        return tuple(map(error_data, errors))


@dataclass(frozen=True, slots=True)
class ImportRequest:
    """Import the dump `file`, which lies on this machine or in `snapshot`.

    `database` names the database of a dump that has none, and `scratch` says where it is loaded.
    """

    command: ClassVar[str] = "import"
    cluster: ClusterRequest
    repository: RepositoryRequest
    file: str = ""
    snapshot: str = ""
    database: str = ""
    scratch: DrillOptions = field(default_factory=DrillOptions)

    @property
    def on_this_machine(self) -> bool:
        """Whether the dump is a file here, which the Job of a repository on a PVC would not find."""
        return not self.snapshot

    def perform(self, run: Execution) -> ImportData:
        """Load the dump into a scratch server, and save a backup of that server."""
        repository = run.repository(self.repository)
        repository.prefetch("snapshots")
        engine = importing_engine(run, self.cluster, self.scratch)
        repository.open()
        context = run.context(self.cluster)
        cluster = self.cluster.cluster
        with self._dump(context, repository) as file:
            entry = import_dump(
                engine, context, cluster, repository, file, database=self.database, scratch=self.scratch
            )
        return ImportData(
            cluster=ClusterData.of(cluster),
            file=file.name,
            snapshot=entry.snapshot.id if entry else "",
            time=entry.snapshot.time if entry else file.time,
            gaps=gaps_data(entry.gaps if entry else ()),
            dry_run=run.dry_run,
            plan=run.recorder.plan,
        )

    def _dump(
        self, context: EngineContext, repository: Repository
    ) -> contextlib.AbstractContextManager[StoredDump]:
        now = context.run.started
        if not self.snapshot:
            return local_dump(self.file, now)
        require_id(self.snapshot)
        node = find_in_snapshot(context, cast("TreeRepository", repository), self.snapshot, self.file)
        dump = dump_in_snapshot(context, repository, self.snapshot, node.path, node.modified or now)
        return contextlib.nullcontext(dump)


def importing_engine(run: Execution, cluster: ClusterRequest, scratch: DrillOptions) -> Engine:
    """Return the cluster's engine. Raise unless it reads foreign dumps, and we may run a scratch server."""
    engine = run.engine(cluster, Capability.DUMP)
    if not engine.supports("read_foreign"):
        raise InvalidInput(
            f"engine {engine.info.name} cannot import the dumps of other tools",
            hint="restore it with the database's own tools, and then make a backup",
            code="engine.unsupported",
        )
    if cluster.via is None and not scratch.programs:
        permissions.require(run, cluster, engine, Capability.DRILL)
        permissions.require_scratch(run, cluster, scratch.namespace or cluster.cluster.namespace)
    return engine
