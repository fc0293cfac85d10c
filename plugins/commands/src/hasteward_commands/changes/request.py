"""The request of ``get changes``, and its result."""

from __future__ import annotations

from dataclasses import asdict, dataclass
from datetime import datetime
from typing import TYPE_CHECKING, ClassVar

from hasteward.app.output.document import Result
from hasteward.app.output.results import ClusterData
from hasteward.domain.errors import InvalidInput
from hasteward.ports.request import ClusterRequest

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
    """List the transactions after `since` that dropped, truncated, or changed at least `rows` rows."""

    command: ClassVar[str] = "get changes"
    cluster: ClusterRequest
    since: datetime
    rows: int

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
        context = run.context(self.cluster)
        changes = engine.hooks.changes(context=context, cluster=cluster, since=self.since, rows=self.rows)
        rows = tuple(LoggedChangeData(**asdict(change)) for change in changes)
        return ChangesData(ClusterData.of(cluster), self.since, rows)
