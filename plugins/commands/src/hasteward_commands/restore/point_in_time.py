"""Restore a past moment from the database's logs."""

from __future__ import annotations

from contextlib import ExitStack
from dataclasses import dataclass, replace
from datetime import UTC, datetime
from typing import TYPE_CHECKING

from hasteward.app.output.event_lines import lacks_data
from hasteward.domain.capability import Capability
from hasteward.domain.errors import InvalidInput
from hasteward.domain.recovery.request import LATEST
from hasteward.ports.context import RestoreOutcome
from hasteward_commands import permissions
from hasteward_commands.restore.guards import guarded_context
from hasteward_commands.restore.request import PointInTimeData, RestoreData, RestoreRequest
from hasteward_commands.restore.temporary_repository import temporary_repository
from hasteward_pitr.port import RecoveryOptions, RecoveryTarget
from hasteward_pitr.recover.history import ClusterHistory
from hasteward_pitr.recover.run import recover

if TYPE_CHECKING:
    from hasteward.app.execution import Execution
    from hasteward.ports.repository import Repository


@dataclass(frozen=True, slots=True, kw_only=True)
class PointInTimeRequest(RestoreRequest):
    """Restore the moment `target` of the cluster. With `keep_server`, the recovered server stays, and
    only the databases that `options` name are restored. A `snapshot` selects
    the saved logs that continue it.
    """

    target: RecoveryTarget
    keep_server: bool = False

    @property
    def _into(self) -> str:
        """The engine's option ``--into``: the recovered files go there, and nothing is restored."""
        return str(self.cluster.options.get("into") or "").rstrip("/")

    def __post_init__(self) -> None:
        """Raise InvalidInput unless either ``--at`` or ``--before`` alone says what to restore."""
        if not (self.target.time or self.target.before or self.target.latest):
            raise InvalidInput(
                "a recovery needs a moment", hint="give --at or --before", code="setting.missing"
            )
        sources = {
            "--at": self.target.time or self.target.latest,
            "--before": self.target.before,
            "-i": self.options.instance is not None,
        }
        first, *others = (flag for flag, given in sources.items() if given)
        if others:
            raise InvalidInput(
                f"{first} and {others[0]} exclude each other",
                hint="omit one of them",
                code="setting.conflict",
            )

    def _require_whole_server(self) -> None:
        """Raise InvalidInput for a flag that a data directory cannot follow."""
        options = self.options
        flags = {
            "--database": options.databases,
            "--table": options.table,
            "--as": options.rename,
            "--owner": options.owner,
            "--keep-server": self.keep_server,
        }
        if flag := next((flag for flag, given in flags.items() if given), ""):
            raise InvalidInput(
                f"--into and {flag} exclude each other: a data directory has the whole server",
                hint="omit one of them",
                code="setting.conflict",
            )

    def _require_own_logs(self) -> None:
        """Raise InvalidInput for a flag that needs saved logs: any others are the running server's own."""
        flags = {
            "--snapshot": self.snapshot != LATEST,
            "--from-cluster": self.options.from_cluster,
            "--original-is-gone": self.options.original_is_gone,
        }
        if flag := next((flag for flag, given in flags.items() if given), ""):
            raise InvalidInput(
                f"{'--before' if self.target.before else '--at'} and {flag} exclude each other",
                hint="omit one of them",
                code="setting.conflict",
            )

    def perform(self, run: Execution) -> RestoreData:
        """Recover the point in time in a scratch server, and restore a dump of that server."""
        engine = run.engine(self.cluster, Capability.RECOVER, Capability.RESTORE)
        if not engine.saves_logs(self.cluster.options):
            self._require_own_logs()
        if self._into:
            self._require_whole_server()
        repository = run.repository(self.repository)
        repository.prefetch("snapshots")
        permissions.require(
            run, self.cluster, engine, Capability.RECOVER, Capability.RESTORE, repository=repository
        )
        recovery_options = RecoveryOptions(
            self.target,
            keep=self.keep_server,
            scratch=self.scratch,
            force=self.options.force,
            is_for_tenant=bool(self.owner),
            into=self._into,
            original_is_gone=self.options.original_is_gone,
        )
        with guarded_context(self.owner, run, self.cluster) as context, ExitStack() as stack:

            def spare() -> Repository:
                return stack.enter_context(temporary_repository(run, context))

            source = self.options.from_cluster
            history = ClusterHistory(engine, context, self.cluster.cluster, repository, source=source)
            result = recover(history, self._parameters(run, context), recovery_options, spare)
        last_commit = result.last_commit
        server = result.server
        recovery = PointInTimeData(
            at=_exact_timestamp(self.target.time) if self.target.time else None,
            before=self.target.before,
            last_commit=_exact_timestamp(last_commit.time) if last_commit else None,
            last_commit_position=last_commit.position if last_commit else "",
            expires=result.expires,
            server="",
            connect="",
            saved_until=result.saved_until,
        )
        if server and self._into:
            recovery = replace(recovery, directory=server.name, start=server.connect)
            outcome = RestoreOutcome(checks=server.checks, switched_off=server.switched_off)
            data = self._data(run, engine, replace(result.restore, outcome=outcome))
            return replace(data, recovery=recovery, lacks=lacks_data(server.lacks), take_over="")
        if server:
            recovery = replace(recovery, server=server.name, connect=server.connect)
        return replace(self._data(run, engine, result.restore), recovery=recovery)


def _exact_timestamp(moment: datetime) -> str:
    """Format a time as RFC 3339 in UTC, keeping its microseconds."""
    return moment.astimezone(UTC).isoformat().replace("+00:00", "Z")
