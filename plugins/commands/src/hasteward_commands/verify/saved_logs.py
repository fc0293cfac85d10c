"""``verify --replay-logs``: test the dump, and then replay the cluster's saved logs, if it has any."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass, field, replace
from datetime import datetime
from itertools import islice
from typing import TYPE_CHECKING, ClassVar, cast

from hasteward.app.output.report import error_data
from hasteward.domain.backups.history import retirements
from hasteward.domain.backups.naming import Naming
from hasteward.domain.errors import ExitCode, HastewardError, Unproven, Untried
from hasteward.domain.snapshots.listing import entries
from hasteward.domain.snapshots.log_chains import log_chains
from hasteward.domain.suggestion import Hint
from hasteward.ports.request import ClusterRequest, RepositoryRequest
from hasteward_commands.fleet.saved_logs import assess_logs
from hasteward_commands.verify.archive_failures import cause_of, store_verdict, verdict_on_machine
from hasteward_commands.verify.native import NativeVerifyRequest, is_superseded
from hasteward_commands.verify.request import LogReplayData, ReplayVerdict, VerifyData, VerifyRequest
from hasteward_kit.scratch.port import DrillOptions
from hasteward_monitoring.listings import by_cluster
from hasteward_monitoring.scheduling.replay_tests import REPLAY_FAILED, failed_replay
from hasteward_pitr.queries import untargeted_options

if TYPE_CHECKING:
    from hasteward.app.execution import Execution
    from hasteward.ports.context import RestoreSource
    from hasteward.ports.logs import SavedChain
    from hasteward_commands.verify.series import VerifyEachSeries
    from hasteward_pitr.port import RecoveryOptions

#: after these errors of the dump's test, the replay would only repeat them
_ENDING = frozenset(
    {ExitCode.INTERRUPTED, ExitCode.NO_REPOSITORY, ExitCode.REPOSITORY_LOCKED, ExitCode.WRONG_PASSWORD}
)


@dataclass(frozen=True, slots=True)
class _Replay:
    """A replay that has reached the end of the logs.

    `earlier_failure` is why the logs from before the newest backup do not replay, if they were tried in vain.
    """

    data: VerifyData
    earlier_failure: HastewardError | None = None


@dataclass(frozen=True, slots=True)
class LogReplayRequest:
    """Replay the logs that `repository` holds of the cluster, in a scratch server."""

    command: ClassVar[str] = "verify"
    cluster: ClusterRequest
    repository: RepositoryRequest
    options: DrillOptions = field(default_factory=DrillOptions)

    def perform(self, run: Execution) -> LogReplayData | None:
        """Return the result, or None if there are no saved logs to test. Raises Untried without a verdict."""
        if not self._has_intact_logs(run):
            return None
        options = untargeted_options(run, self.cluster, self.repository, only_saved=True)
        chain = next(iter(options.chains()), None)
        if chain is None:
            return None
        try:
            replay = self._replay(run, options, chain)
        except Unproven as error:
            if not error.code.startswith("recovery.") and error.code != "proof.piece":
                raise  # The backup does not load, which the test of the dump judges.
            if is_superseded(error, options):
                return self._superseded(run, error)
            if not run.dry_run:
                store_verdict(run, self.cluster, error)
            return LogReplayData(ReplayVerdict.FAILED, error_data(error))
        if replay.earlier_failure:
            return self._superseded(run, replay.earlier_failure)
        data = replay.data
        if data.verdict is None:
            return LogReplayData(None, saved_until=data.saved_until, plan=data.plan)
        store_verdict(run, self.cluster, None, has_replayed=True)
        return LogReplayData(ReplayVerdict.VERIFIED, None, data.last_commit, data.saved_until, data.seconds)

    def _has_intact_logs(self, run: Execution) -> bool:
        """Return whether logs are being saved, without a break. A break has its own alert and remedy."""
        name = str(self.cluster.cluster)
        repository = run.repository(self.repository)
        repository.open()
        snapshots = repository.snapshots()
        backups = by_cluster(entries(snapshots)).get(name, [])
        retired = retirements(snapshots).get(name, {})
        chains = log_chains(snapshots, name)
        # The recovery itself leaves out logs that nobody saves any more.
        current = list(assess_logs(chains, backups, retired, Naming(), with_unscheduled=True))
        return bool(current) and not any(chain.fact.broken for chain in current)

    def _replay(self, run: Execution, options: RecoveryOptions, chain: SavedChain) -> _Replay:
        """Restore a backup, and replay the saved logs from there to their end.

        A restore test usually follows the backup at once, so next to nothing would be replayed from the
        newest backup. The replay then starts from the previous backup. If that fails, a second replay from
        the newest backup shows whether the failure still matters.
        """
        native = NativeVerifyRequest(self.cluster, self.repository, self.options)
        starts_from_previous = _has_just_been_backed_up(chain) and not self._has_reported_failure()
        if not starts_from_previous:
            return _Replay(native.test(run, options))
        try:
            return _Replay(native.test(run, _without_newest_backup(options, chain)))
        except HastewardError as error:
            if error.exit_code in _ENDING:
                raise
            from_newest = native.test(run, options)
            if error.code == REPLAY_FAILED:
                return _Replay(from_newest, earlier_failure=error)
            # The earlier logs could not be tried, which says nothing about them.
            text = f"only the logs after the newest backup are tested: {error.message}"
            run.warn("verify.fewer_logs", text)
            return _Replay(from_newest)

    def _has_reported_failure(self) -> bool:
        """Return whether the last test has raised an alert. This one then shows if the new backup helps."""
        failure = failed_replay(verdict_on_machine(self.cluster.cluster, flags=""))
        return failure is not None and not failure.is_superseded

    def _superseded(self, run: Execution, error: HastewardError) -> LogReplayData:
        """Report a failed replay that a newer backup has cured already. Its cause may well come back."""
        failure = Unproven(cause_of(error), code=error.code)
        text = f"the saved logs from before the newest backup do not replay: {failure.message}"
        run.warn("verify.superseded_logs", text)
        store_verdict(run, self.cluster, failure, is_superseded=True)
        return LogReplayData(ReplayVerdict.SUPERSEDED, error_data(failure))


def _without_newest_backup(options: RecoveryOptions, chain: SavedChain) -> RecoveryOptions:
    """Return options that offer only `chain`, and hide its newest backup from the recovery."""

    def earlier_backups() -> Iterator[RestoreSource]:
        return islice(chain.backups(), 1, None)

    shortened_chain = replace(chain, backups=earlier_backups)
    return replace(options, chains=lambda: [shortened_chain])


def _has_just_been_backed_up(chain: SavedChain) -> bool:
    """Return whether the logs after the newest backup span less than half the time between the last two."""
    match [datetime.fromisoformat(backup.manifest.started) for backup in islice(chain.backups(), 2)]:
        case [newest, previous]:
            return chain.until - newest < (newest - previous) / 2
        case _:
            return False


@dataclass(frozen=True, slots=True)
class VerifyWithLogs:
    """Run the test of the `dump`, and then that of the `logs`. Neither result hides the other."""

    command: ClassVar[str] = "verify"
    dump: VerifyRequest | VerifyEachSeries
    logs: LogReplayRequest

    @property
    def cluster(self) -> ClusterRequest:
        """The cluster, for observers."""
        return self.dump.cluster

    def perform(self, run: Execution) -> VerifyData:
        """Return both results. If the dump could not be tested, raise that error with the logs' result."""
        try:
            data = cast("VerifyData", run.perform(self.dump))
        except HastewardError as error:
            logs = None if error.exit_code in _ENDING else self._replay(run)
            if logs and not (logs.error and logs.error.message.endswith(error.message)):
                error.message += f"; {logs}"
                if logs.verdict == ReplayVerdict.FAILED and logs.error:
                    error.hint = Hint.of_lines([logs.error.hint, error.hint])
            raise
        return replace(data, logs=self._replay(run))

    def _replay(self, run: Execution) -> LogReplayData | None:
        """Return the result of the logs' test, also if it could not run. Only an interruption is raised."""
        if not run.engine(self.cluster).saves_logs(self.cluster.options):
            return None
        try:
            return cast("LogReplayData | None", run.perform(self.logs))
        except HastewardError as error:
            if error.exit_code is ExitCode.INTERRUPTED:
                raise
            untried = Untried(f"the saved logs could not be tested: {error.message}", hint=error.hint)
            return LogReplayData(None, error_data(untried))
