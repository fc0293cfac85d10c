"""Verify a snapshot: restore it into a scratch server, and compare."""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any, ClassVar

from hasteward.app import rights
from hasteward.app.document import Result
from hasteward.app.report import error_data
from hasteward.app.results import ClusterData, ErrorData, PlanData
from hasteward.domain.capability import Capability
from hasteward.domain.errors import ExitCode, Unproven
from hasteward.domain.selection import WHOLE, Selection
from hasteward.domain.verdict import VerdictResult
from hasteward.pipelines.verify import VerifyParameters, verify
from hasteward.ports.drill import DrillOptions
from hasteward.ports.request import ClusterRequest, RepositoryRequest

if TYPE_CHECKING:
    from hasteward.app.execution import Execution


@dataclass(frozen=True, slots=True)
class VerifyData(Result):
    """`verdict` is ``verified``, ``sealed`` or ``differs``, and null in a dry run. `differences` lists what
    differs from the stored dump. `restoreSeconds` is the duration of the restore alone.
    """

    cluster: ClusterData
    snapshot: str
    verdict: str | None
    differences: tuple[str, ...]
    restore_seconds: float
    seconds: float
    dry_run: bool
    plan: PlanData | None

    @property
    def status(self) -> ExitCode:
        """UNPROVEN if the restored data differs."""
        return ExitCode.UNPROVEN if self.verdict == VerdictResult.DIFFERS else ExitCode.OK

    @property
    def errors_within(self) -> tuple[ErrorData, ...]:
        """That it differs, with the first difference."""
        more = f", and {len(self.differences) - 1} more" if self.differences[1:] else ""
        return tuple(
            error_data(
                Unproven(f"snapshot {self.snapshot[:8]} differs: {first}{more}", code="verify.differs")
            )
            for first in self.differences[:1]
        )

    def summarize(self) -> dict[str, Any]:
        """The facts for the operator."""
        return {
            "snapshot": self.snapshot,
            "verdict": self.verdict,
            "differences": self.differences,
            "restoreSeconds": self.restore_seconds,
            "seconds": self.seconds,
        }


@dataclass(frozen=True, slots=True)
class VerifyRequest:
    """Restore `snapshot` into a scratch server, and compare. `options` say where the server runs, and
    `selection` what ``latest`` should hold.
    """

    command: ClassVar[str] = "verify"
    cluster: ClusterRequest
    repository: RepositoryRequest
    snapshot: str = "latest"
    instance: int | None = None
    options: DrillOptions = field(default_factory=DrillOptions)
    selection: Selection = WHOLE

    def perform(self, run: Execution) -> VerifyData:
        """Verify it. The source cluster is not touched."""
        engine = run.engine(self.cluster, Capability.DRILL)
        repository = run.repository(self.repository)
        repository.prefetch("snapshots")
        if self.cluster.via is None and not self.options.programs:
            rights.require(run, self.cluster, engine, Capability.DRILL, repository=repository)
            rights.require_scratch(run, self.cluster, self.options.namespace)
        request = VerifyParameters(self.snapshot, self.instance, self.options, self.selection)
        result = verify(engine, run.context(self.cluster), self.cluster.cluster, repository, request)
        return VerifyData(
            cluster=ClusterData.of(self.cluster.cluster),
            snapshot=result.snapshot,
            verdict=result.result,
            differences=result.differences,
            restore_seconds=result.restore_seconds,
            seconds=result.seconds,
            dry_run=result.result is None,
            plan=run.recorder.plan,
        )
