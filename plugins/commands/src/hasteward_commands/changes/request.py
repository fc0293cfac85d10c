"""The request of ``get changes``, and its result."""

from __future__ import annotations

from dataclasses import asdict, dataclass, replace
from datetime import datetime
from typing import TYPE_CHECKING, ClassVar

from hasteward.app.output.document import Result
from hasteward.app.output.results import ClusterData
from hasteward.app.recovery import untargeted_options
from hasteward.app.world import is_out_of_reach
from hasteward.domain.errors import HastewardError, Interrupted, InvalidInput
from hasteward.ports.recovery import RecoveryOptions
from hasteward.ports.request import ClusterRequest, RepositoryRequest

if TYPE_CHECKING:
    from hasteward.app.execution import Execution


@dataclass(frozen=True, slots=True)
class LoggedChangeData(Result):
    """A transaction in the database's logs.

    `id` is for ``restore --before``. `subject` is the table or database; `rows` is null if not logged.
    """

    id: str
    time: datetime
    action: str
    subject: str
    rows: int | None


@dataclass(frozen=True, slots=True)
class ChangesData(Result):
    """The changes after the time `since`, oldest first."""

    cluster: ClusterData
    since: datetime
    changes: tuple[LoggedChangeData, ...]


@dataclass(frozen=True, slots=True)
class ChangesRequest:
    """List the transactions after `since` that dropped, truncated, or changed at least `rows` rows.

    `repository` may have logs that the server has purged, or those of a server that is gone. If it is on
    a PVC, the request sends a copy of itself that is not `on_this_machine` to the Job that mounts it.
    """

    command: ClassVar[str] = "get changes"
    cluster: ClusterRequest
    since: datetime
    rows: int
    repository: RepositoryRequest | None = None
    on_this_machine: bool = True

    def perform(self, run: Execution) -> ChangesData:
        """Let the engine find the transactions in the database's logs."""
        engine = run.engine(self.cluster)
        cluster = self.cluster.cluster
        if not engine.supports("changes"):
            raise InvalidInput(
                f"engine {engine.info.name} cannot list changes",
                hint="hasteward engines   (shows what each engine supports)",
                code="engine.unsupported",
            )
        saves_logs = engine.layout(self.cluster.options).saves_logs
        if saves_logs and (data := self._from_job(run)):
            return data
        context = run.context(self.cluster)
        options = self._saved_logs(run) if saves_logs else None
        changes = engine.hooks.changes(
            context=context, cluster=cluster, since=self.since, rows=self.rows, options=options
        )
        rows = tuple(LoggedChangeData(**asdict(change)) for change in changes)
        return ChangesData(ClusterData.of(cluster), self.since, rows)

    def _from_job(self, run: Execution) -> ChangesData | None:
        """Return the result of the Job that mounts the repository. None if there is no such Job."""
        if not (self.on_this_machine and self.repository and is_out_of_reach(self.repository)):
            return None
        try:
            data: ChangesData = run.perform(replace(self, on_this_machine=False))
        except Interrupted:
            raise
        except HastewardError as error:
            _warn_of_repository(run, error)
            return None
        return data

    def _saved_logs(self, run: Execution) -> RecoveryOptions | None:
        """Return access to the saved logs. A repository that cannot be read must not hide the server's."""
        options = untargeted_options(run, self.cluster, self.repository)
        try:
            options.chains()
        except HastewardError as error:
            _warn_of_repository(run, error)
            return None
        return options


def _warn_of_repository(run: Execution, error: HastewardError) -> None:
    run.warn("changes.repository", f"only the server's own logs are read: {error.message}")
