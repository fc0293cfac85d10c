"""Verify the database's own archive: recover all of it in a scratch server, and read the data."""

from __future__ import annotations

from contextlib import ExitStack
from dataclasses import dataclass, field, replace
from typing import TYPE_CHECKING, ClassVar

from hasteward.app.output.results import ClusterData
from hasteward.domain.capability import Capability
from hasteward.domain.errors import ExecLost, HastewardError, Refused, Unproven, Untried
from hasteward.domain.events import PhaseStarted
from hasteward.domain.plan import Step
from hasteward.domain.snapshots.listing import entries
from hasteward.domain.snapshots.selection import WHOLE, Selection
from hasteward.domain.snapshots.verdict import LOGS_REPLAYED, VerdictResult
from hasteward.domain.suggestion import Flags, Hint, Suggestion
from hasteward.ports.context import DumpOptions
from hasteward.ports.request import ClusterRequest, RepositoryRequest
from hasteward_commands import permissions
from hasteward_commands.verify.archive_failures import store_verdict
from hasteward_commands.verify.pipeline.verdict import VerdictWriter, VerifyResult
from hasteward_commands.verify.request import VerifyData
from hasteward_kit.scratch.port import DrillOptions
from hasteward_monitoring.scheduling.replay_tests import REPLAY_FAILED, TEST_AFTER_BACKUP, what_is_at_stake
from hasteward_pitr.queries import untargeted_options

if TYPE_CHECKING:
    from hasteward.app.execution import Execution
    from hasteward_pitr.port import RecoveryOptions

#: These errors come from limits of the scratch server, or from the moment of the test, so the archive itself
#: may be intact.
_NO_VERDICT = {"recovery.space", "recovery.tablespace", "recovery.during_restore"}


@dataclass(frozen=True, slots=True)
class NativeVerifyRequest:
    """Recover the cluster up to now. `repository` is needed only if the logs are replayed onto a dump."""

    command: ClassVar[str] = "verify"
    cluster: ClusterRequest
    repository: RepositoryRequest | None = None
    options: DrillOptions = field(default_factory=DrillOptions)

    def perform(self, run: Execution) -> VerifyData:
        """Test the archive, and store the verdict for ``get status``.

        Raises Unproven if the archive cannot be recovered up to the present.
        """
        options = untargeted_options(run, self.cluster, self.repository, only_saved=True)
        try:
            data = self.test(run, options)
        except Unproven as error:
            # A lost connection says nothing about the archive.
            if not run.dry_run and not isinstance(error, ExecLost):
                store_verdict(run, self.cluster, error, is_superseded=is_superseded(error, options))
            raise
        if data.verdict:
            store_verdict(run, self.cluster, None, has_replayed=bool(data.saved_until))
        return data

    def test(self, run: Execution, options: RecoveryOptions) -> VerifyData:
        """Run the restore test. If the recovery is refused, raise an error that says what is at fault.

        Unproven blames the archive, and Untried a limit of the scratch server. If archiving is off, the
        refusal is raised unchanged, and a stored failure is cleared because no later test could clear it.
        """
        try:
            return self._recover_and_read(run, replace(options, scratch=self.options))
        except Refused as refusal:
            if refusal.code == "recovery.off" and not run.dry_run:
                store_verdict(run, self.cluster, None)
            if refusal.code == "recovery.off" or not refusal.code.startswith("recovery."):
                raise
            raise self._blame(refusal, options) from refusal

    def _blame(self, refusal: Refused, options: RecoveryOptions) -> HastewardError:
        """Convert the refusal of a recovery to the error of its test."""
        flags = self.cluster.cluster.flags
        # The hint of a failed replay is for somebody who has lost the server already.
        if is_superseded(refusal, options):
            return Unproven(
                f"the saved logs end before the newest backup, and do not replay: {refusal.message}",
                hint=Hint(f"{TEST_AFTER_BACKUP}: ", Suggestion("verify", Flags(method="native"), flags)),
                code=refusal.code,
            )
        if refusal.code == REPLAY_FAILED:
            backup = _selection_of_base(options).backup_command(flags)
            return Unproven(
                what_is_at_stake(refusal.message),
                hint=Hint("the logs replay again from a new backup: ", backup),
                code=refusal.code,
            )
        if refusal.code == "recovery.plugin":
            hint = "load the plugin or keyring into the scratch server: --scratch-setting NAME=VALUE"
            return Untried(refusal.message, hint=hint, code=refusal.code)
        error_class = Untried if refusal.code in _NO_VERDICT else Unproven
        return error_class(refusal.message, hint=refusal.hint, code=refusal.code)

    def _recover_and_read(self, run: Execution, options: RecoveryOptions) -> VerifyData:
        """Recover the archive in a scratch server, and dump all data to prove that it can be read."""
        engine = run.engine(self.cluster, Capability.RECOVER)
        cluster = self.cluster.cluster
        permissions.require(run, self.cluster, engine, Capability.RECOVER)
        context = run.context(self.cluster)
        started_at = run.clock.monotonic()
        planned = engine.hooks.recover(context=context, cluster=cluster, options=options)
        steps = (*planned.plan.steps, Step("read all of its data"), Step("remove the scratch server"))
        last_commit = None
        recovered_at = started_at
        if context.approve(replace(planned.plan, title=f"verify the archive of {cluster}", steps=steps)):
            with planned.start() as server:
                last_commit = server.last_commit.time
                recovered_at = run.clock.monotonic()
                context.reporter.emit(PhaseStarted("verify", "reading the recovered data", routine=True))
                server.dump(_DiscardingSink(), DumpOptions())
            if planned.saved_until:
                self._record_replay(run, planned.base)
        return VerifyData(
            cluster=ClusterData.of(cluster),
            snapshot="",
            verdict=VerdictResult.VERIFIED if last_commit else None,
            differences=(),
            restore_seconds=round(recovered_at - started_at, 3),
            seconds=round(run.clock.monotonic() - started_at, 3),
            dry_run=run.dry_run,
            plan=run.recorder.plan,
            last_commit=last_commit,
            saved_until=planned.saved_until,
        )

    def _record_replay(self, run: Execution, base: str) -> None:
        """Store with the backup `base` that saved logs have replayed onto it, for all machines to see."""
        if self.repository is None:
            return
        repository = run.repository(self.repository)
        for entry in entries(repository.snapshots()):
            if entry.snapshot.id == base:
                with ExitStack() as stack:
                    writer = VerdictWriter(run.context(self.cluster), repository, entry, stack)
                    writer.begin(VerifyResult(base, VerdictResult.VERIFIED), tag=LOGS_REPLAYED)
                    writer.commit()


def is_superseded(error: HastewardError, options: RecoveryOptions) -> bool:
    """Return whether the error is a failed replay of saved logs that a backup has followed already."""
    if error.code != REPLAY_FAILED:
        return False
    chain = next(iter(options.chains()), None)
    return chain is not None and chain.is_outdated


def _selection_of_base(options: RecoveryOptions) -> Selection:
    """Return the selection of the newest backup that the saved logs continue; without them, everything."""
    backups = (backup for chain in options.chains() for backup in chain.backups())
    return next((backup.manifest.selected for backup in backups), WHOLE)


class _DiscardingSink:
    """A `DumpSink` that keeps nothing."""

    position = 0

    def write(self, data: bytes | memoryview) -> None:
        """Only count the bytes: the dump is made just to prove that the data can be read."""
        self.position += len(data)
