"""Verify the database's own archive: recover all of it in a scratch server, and read the data."""

from __future__ import annotations

from dataclasses import dataclass, field, replace
from typing import TYPE_CHECKING, ClassVar

from hasteward.app import permissions
from hasteward.app.output.results import ClusterData
from hasteward.app.recovery import untargeted_options
from hasteward.domain.capability import Capability
from hasteward.domain.errors import Refused, Unproven, Untried
from hasteward.domain.events import PhaseStarted
from hasteward.domain.plan import Step
from hasteward.domain.snapshots.verdict import VerdictResult
from hasteward.ports.context import DumpOptions
from hasteward.ports.drill import DrillOptions
from hasteward.ports.request import ClusterRequest, RepositoryRequest
from hasteward_commands.verify.archive_failures import store_verdict
from hasteward_commands.verify.request import VerifyData

if TYPE_CHECKING:
    from hasteward.app.execution import Execution

#: These errors come from limits of the scratch server, so the archive itself may be intact.
_NO_VERDICT = {"recovery.space", "recovery.tablespace"}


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
        try:
            data = self._verify(run)
        except Unproven as error:
            if not run.dry_run:
                store_verdict(run, self.cluster, error)
            raise
        if data.verdict:
            store_verdict(run, self.cluster, None)
        return data

    def _verify(self, run: Execution) -> VerifyData:
        """Run the restore test. If the recovery is refused, raise an error that says what is at fault.

        Unproven blames the archive, and Untried a limit of the scratch server. If archiving is off, the
        refusal is raised unchanged, and a stored failure is cleared because no later test could clear it.
        """
        try:
            return self._recover_and_read(run)
        except Refused as refusal:
            if refusal.code == "recovery.off" and not run.dry_run:
                store_verdict(run, self.cluster, None)
            if refusal.code == "recovery.off" or not refusal.code.startswith("recovery."):
                raise
            error_class = Untried if refusal.code in _NO_VERDICT else Unproven
            raise error_class(refusal.message, hint=refusal.hint, code=refusal.code) from refusal

    def _recover_and_read(self, run: Execution) -> VerifyData:
        """Recover the archive in a scratch server, and dump all data to prove that it can be read."""
        engine = run.engine(self.cluster, Capability.RECOVER)
        cluster = self.cluster.cluster
        permissions.require(run, self.cluster, engine, Capability.RECOVER)
        context = run.context(self.cluster)
        started_at = run.clock.monotonic()
        options = replace(
            untargeted_options(run, self.cluster, self.repository, only_saved=True), scratch=self.options
        )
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


class _DiscardingSink:
    """A `DumpSink` that keeps nothing."""

    position = 0

    def write(self, data: bytes | memoryview) -> None:
        """Only count the bytes: the dump is made just to prove that the data can be read."""
        self.position += len(data)
