"""Save the new part of a cluster's logs: ``backup --method logs``."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from functools import reduce
from typing import TYPE_CHECKING, Any, ClassVar, NamedTuple

from hasteward.app.output.results import ClusterData
from hasteward.domain.capability import Capability
from hasteward.domain.errors import HastewardError, InvalidInput, RunFailed
from hasteward.domain.events import StepDone
from hasteward.domain.lost_connection import ConnectionLost
from hasteward.domain.snapshots.listing import SnapshotType, data_path
from hasteward.domain.snapshots.log_chains import NEW_CHAIN
from hasteward.domain.snapshots.selection import WHOLE, Selection
from hasteward.domain.suggestion import Hint, Suggestion
from hasteward.ports.request import ClusterRequest, RepositoryRequest
from hasteward_commands import permissions
from hasteward_commands.backup.lost_connections import LostConnections
from hasteward_commands.backup.request import BackupData, BackupRequest, BrokenLogsData, LogsData
from hasteward_commands.error_order import repository_errors_first
from hasteward_pitr.logs.run import BrokenChain, LogsOptions, LogsResult, save_logs
from hasteward_pitr.logs.stored import NeedsListing
from hasteward_restic.space_check import after_writing

if TYPE_CHECKING:
    from hasteward.app.execution import Execution


class _ChainBackup(NamedTuple):
    """The backup that starts a new chain: its `snapshot`, or the table at which it was lost."""

    snapshot: str = ""
    lost_at: str = ""


@dataclass(frozen=True, slots=True)
class LogsRequest:
    """Save the logs. For the fields see `LogsOptions`.

    With `restart_chain`, the run also makes the backup that is needed after a break, a crash or an undo, and
    saves `configuration` with it. The parts that match `may_shrink` raise no alert in that backup. For
    `lost_at` see `BackupRequest`. A base backup is made whenever the logs need one, or with `new_base`.
    """

    command: ClassVar[str] = "backup"
    cluster: ClusterRequest
    repository: RepositoryRequest
    selection: Selection = WHOLE
    may_contain: tuple[str, ...] = ()
    schedule: str = ""
    last_piece: str = ""
    restart_chain: bool = False
    configuration: Mapping[str, Any] | None = field(default=None, repr=False, compare=False)
    may_shrink: tuple[str, ...] = ()
    lost_at: tuple[str, ...] = ()
    new_base: bool = False

    def perform(self, run: Execution) -> BackupData:
        """Save what is new. Raises InvalidInput for data that has no such logs."""
        started_at = run.clock.monotonic()
        options = LogsOptions(self.selection, self.may_contain, self.schedule, self.restart_chain)
        try:
            result = self._save(run, replace(options, last_piece=self.last_piece))
        except NeedsListing:
            result = self._save(run, options)
        backup, lost_at = self._back_up(run, result.backup) if result.backup is not None else _ChainBackup()
        if self.new_base and not (result.base_due or result.broken or result.dry_run):
            result = replace(result, base_due="--new-base asks for it")
        if result.base_due:
            result, backup = self._with_base_backup(run, result, options)
        elif backup:
            result = _in_sum(result, self._save(run, replace(options, may_back_up=False)))
        cluster = self.cluster.cluster
        command = result.selection.backup_command(cluster.flags)
        if result.has_crashed:
            text = Hint(
                "the server has crashed, which can truncate its log; the logs are saved, but may lack"
                " changes until the next backup: ",
                command,
            )
            run.warn("logs.crashed", text)
        elif result.has_swap:
            text = Hint(
                "an undo or a restore has moved data that the last backup lacks; the logs are saved, but"
                " may not replay until the next backup: ",
                command,
            )
            run.warn("logs.need_backup", text)
        broken = _broken_data(result.broken) if result.broken else None
        return BackupData(
            cluster=ClusterData.of(cluster),
            snapshot=result.snapshot,
            manifest="",
            path=data_path(cluster, "logs"),
            type=SnapshotType.LOGS.value,
            member=result.member,
            size=result.size,
            added=result.added,
            stored=result.stored,
            sections=0,
            seconds=round(run.clock.monotonic() - started_at, 3),
            dry_run=result.dry_run,
            shrunk_from=None,
            native=None,
            plan=run.recorder.plan,
            logs=LogsData(result.until, result.pieces, broken, result.has_crashed, backup, lost_at),
        )

    def _save(self, run: Execution, options: LogsOptions) -> LogsResult:
        engine = run.engine(self.cluster, Capability.DUMP)
        if not engine.saves_logs(self.cluster.options):
            raise InvalidInput(
                f"--method logs: engine {engine.info.name} saves no logs of this kind of data",
                hint="omit --method; `hasteward doctor` says whether it has point-in-time recovery",
                code="method.unavailable",
            )
        if self.new_base and not engine.layout(self.cluster.options).has_base_backups:
            raise InvalidInput(
                "--new-base: these logs are replayed onto a dump",
                hint=Suggestion("backup", self.cluster.cluster.flags),
                code="option.not_offered",
            )
        needed = (options.last_piece,) if options.last_piece else ()
        repository = run.repository(replace(self.repository, needed=needed))
        repository.prefetch("snapshots")
        with repository_errors_first(repository):
            permissions.require(run, self.cluster, engine, Capability.DUMP, leased=False)
        result = save_logs(engine, run.context(self.cluster), self.cluster.cluster, repository, options)
        if result.pieces:
            after_writing(run, self.repository, repository, result.added)
        return result

    def _with_base_backup(
        self, run: Execution, result: LogsResult, options: LogsOptions
    ) -> tuple[LogsResult, str]:
        """Make a base backup, and save the logs during and after it. Return the sum, and the backup's id."""
        from hasteward_commands.backup.base_failures import BaseFailures
        from hasteward_pitr.logs.base_backup import save_base_backup

        options = replace(options, may_back_up=False)
        engine = run.engine(self.cluster)
        repository = run.repository(self.repository)
        results = [result]

        def save_meanwhile() -> None:
            try:
                results.append(self._save(run, options))
            except HastewardError as error:  # The base backup may be what heals it.
                run.warn("logs.not_saved", f"the logs were not saved during the base backup: {error.message}")

        failures = BaseFailures(self.cluster.cluster, repository.open().id, run.clock)
        try:
            with failures.remembered(may_pause=self.restart_chain):
                run.recorder.emit(StepDone("logs", f"making a base backup: {result.base_due}"))
                saved = save_base_backup(
                    engine,
                    run.context(self.cluster),
                    self.cluster.cluster,
                    repository,
                    meanwhile=save_meanwhile if result.until else None,
                )
        except HastewardError as error:
            if result.until and error.code == "lock.held" and not self.new_base:
                return result, ""
            if result.until:
                error.message = f"the logs are saved, but their base backup is not: {error.message}"
            raise
        results += [LogsResult(added=saved.added, stored=saved.stored or 0), self._save(run, options)]
        if results[-1].until is None and not results[-1].broken:
            raise RunFailed(
                f"the server's log does not continue its base backup {saved.snapshot[:8]}",
                hint="run the same command again",
                code="logs.base",
            )
        return reduce(_in_sum, results), saved.snapshot

    def _back_up(self, run: Execution, selection: Selection) -> _ChainBackup:
        """Make the backup that starts a new chain.

        Its failure is only a warning, because the result of the run is the break.
        """
        if LostConnections(self.cluster.cluster, selection, run.clock, self.lost_at).forbids_extra_backup():
            text = "no backup is made now, because the last one may have crashed the server"
            run.warn("logs.backup_skipped", text)
            return _ChainBackup()
        run.recorder.emit(StepDone("logs", "making a backup, from which the logs are complete again"))
        request = BackupRequest(
            self.cluster,
            self.repository,
            selection=selection,
            configuration=self.configuration,
            may_shrink=self.may_shrink,
            reason=NEW_CHAIN,
        )
        try:
            return _ChainBackup(request.perform(run).snapshot)
        except HastewardError as error:
            run.warn(
                "logs.backup_failed",
                f"that backup has failed, and is tried again in an hour: {error.message}",
            )
            return _ChainBackup(lost_at=error.table_id if isinstance(error, ConnectionLost) else "")


def _broken_data(broken: BrokenChain) -> BrokenLogsData:
    newest, newest_time = broken.way_back or ("", None)
    return BrokenLogsData(
        reason=broken.reason,
        until=broken.until,
        base=broken.base,
        obstacle=broken.obstacle,
        has_data=broken.has_data,
        has_lost_data=broken.has_lost_data,
        newest=newest,
        newest_time=newest_time,
    )


def _in_sum(before: LogsResult, after: LogsResult) -> LogsResult:
    """Join the results of saving the logs before and after a backup."""
    return replace(
        after,
        broken=after.broken or before.broken,
        pieces=before.pieces + after.pieces,
        size=before.size + after.size,
        added=before.added + after.added,
        stored=before.stored + after.stored,
    )
