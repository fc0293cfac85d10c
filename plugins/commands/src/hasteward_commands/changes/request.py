"""The request of ``get changes``, and its result."""

from __future__ import annotations

from dataclasses import dataclass, replace
from datetime import datetime
from typing import TYPE_CHECKING, ClassVar

from hasteward.app.output.document import Result
from hasteward.app.output.results import ClusterData
from hasteward.app.world import is_out_of_reach
from hasteward.domain.errors import HastewardError, Interrupted, InvalidInput
from hasteward.domain.suggestion import Hint, Suggestion
from hasteward.ports.request import ClusterRequest, RepositoryRequest
from hasteward_pitr.queries import LogAccess

if TYPE_CHECKING:
    from hasteward.app.execution import Execution
    from hasteward_pitr.port import LoggedChange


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

    @classmethod
    def of(cls, change: LoggedChange) -> LoggedChangeData:
        """Return the data of an engine's change."""
        return cls(change.id, change.time, change.action, change.subject, change.rows)


@dataclass(frozen=True, slots=True)
class EarlierLogsData(Result):
    """Saved logs that end at `until`. ``--snapshot`` selects them with the id `snapshot`."""

    until: datetime
    snapshot: str


@dataclass(frozen=True, slots=True)
class ChangesData(Result):
    """The changes after the time `since`, oldest first.

    `earlier` is set if a part of that time lies in other saved logs, which were not read. `target` is the
    last change before which a recovery can stop, if any. That needs ``--snapshot`` if `snapshot` is set.
    """

    cluster: ClusterData
    since: datetime
    changes: tuple[LoggedChangeData, ...]
    earlier: EarlierLogsData | None = None
    target: LoggedChangeData | None = None
    snapshot: str = ""


@dataclass(frozen=True, slots=True)
class ChangesRequest:
    """List the transactions after `since` that dropped, truncated, or changed at least `rows` rows.

    `repository` may have logs that the server has purged, or those of a server that is gone. If it is on
    a PVC, the request sends a copy of itself that is not `on_this_machine` to the Job that mounts it.
    `snapshot` is the id of a backup, whose saved logs are read in place of the newest.
    """

    command: ClassVar[str] = "get changes"
    cluster: ClusterRequest
    since: datetime
    rows: int
    repository: RepositoryRequest | None = None
    on_this_machine: bool = True
    snapshot: str = ""

    def perform(self, run: Execution) -> ChangesData:
        """Let the engine find the transactions in the database's logs."""
        engine = run.engine(self.cluster)
        cluster = self.cluster.cluster
        if not engine.supports("changes"):
            raise InvalidInput(
                f"engine {engine.info.name} cannot list changes",
                hint=Hint(Suggestion("engines"), "   (shows what each engine supports)"),
                code="engine.unsupported",
            )
        saves_logs = engine.logs_by_default(self.cluster.options)
        if saves_logs and (data := self._from_job(run)):
            return data
        context = run.context(self.cluster)
        access = self._saved_logs(run) if saves_logs else None
        options = access.options if access else None
        changes = engine.hooks.changes(
            context=context, cluster=cluster, since=self.since, rows=self.rows, options=options
        )
        rows = tuple(map(LoggedChangeData.of, changes))
        data = ChangesData(ClusterData.of(cluster), self.since, rows, self._earlier(access))
        for change in reversed(changes):
            if change.is_reachable:
                return replace(
                    data, target=LoggedChangeData.of(change), snapshot=self.snapshot or change.backup
                )
        return data

    def _earlier(self, access: LogAccess | None) -> EarlierLogsData | None:
        earlier = access.earlier_logs() if access else None
        if earlier is None or earlier.time < self.since:
            return None
        return EarlierLogsData(earlier.time, earlier.backup.short_id)

    def _from_job(self, run: Execution) -> ChangesData | None:
        """Return the result of the Job that mounts the repository. None if there is no such Job."""
        if not (self.on_this_machine and self.repository and is_out_of_reach(self.repository)):
            return None
        try:
            data: ChangesData = run.perform(replace(self, on_this_machine=False))
        except Interrupted:
            raise
        except HastewardError as error:
            self._do_without_repository(run, error)
            return None
        return data

    def _saved_logs(self, run: Execution) -> LogAccess | None:
        """Return access to the saved logs. A repository that cannot be read must not hide the server's."""
        access = LogAccess(run, self.cluster, self.repository, snapshot=self.snapshot)
        try:
            access.options.chains()
        except HastewardError as error:
            self._do_without_repository(run, error)
            return None
        return access

    def _do_without_repository(self, run: Execution, error: HastewardError) -> None:
        """Warn of the error. Raise it if saved logs were named, because the server's are other ones."""
        if self.snapshot:
            raise error
        run.warn("changes.repository", f"only the server's own logs are read: {error.message}")
