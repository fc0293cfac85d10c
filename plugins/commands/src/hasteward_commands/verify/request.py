"""Verify a snapshot: restore it into a scratch server, and compare."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field
from datetime import datetime
from enum import StrEnum
from typing import TYPE_CHECKING, Any, ClassVar

from hasteward.app.output.document import Result, stamp
from hasteward.app.output.report import error_data
from hasteward.app.output.results import ClusterData, ErrorData, PlanData
from hasteward.domain.capability import Capability
from hasteward.domain.errors import ExitCode, Unproven
from hasteward.domain.snapshots.selection import WHOLE, Selection
from hasteward.domain.snapshots.verdict import VerdictResult
from hasteward.ports.request import ClusterRequest, RepositoryRequest
from hasteward_commands import permissions
from hasteward_commands.verify.pipeline.run import VerifyParameters, verify
from hasteward_kit.scratch.port import DrillOptions

if TYPE_CHECKING:
    from hasteward.app.execution import Execution


def _difference_error(snapshot: str, differences: Sequence[str]) -> ErrorData | None:
    """Return an error that names the snapshot's first difference, or None if nothing differs."""
    if not differences:
        return None
    more = f", and {len(differences) - 1} more" if len(differences) > 1 else ""
    text = f"snapshot {snapshot[:8]} differs: {differences[0]}{more}"
    return error_data(Unproven(text, code="verify.differs"))


@dataclass(frozen=True, slots=True)
class SeriesDrillData(Result):
    """The restore test of another series of the cluster. `error` says why it could not run, else it is
    null.
    """

    selection: tuple[str, ...]
    snapshot: str
    verdict: str | None
    differences: tuple[str, ...]
    error: ErrorData | None

    @property
    def failure(self) -> ErrorData | None:
        """The error that prevented the test or reports its differences; None if neither applies."""
        return self.error or _difference_error(self.snapshot, self.differences)

    def __str__(self) -> str:
        state = "loads" if self.verdict == VerdictResult.LOADS else f"is {self.verdict or 'to be tried'}"
        ending = f"snapshot {self.snapshot[:8]} {state}"
        name = ", ".join(self.selection) or "the whole cluster"
        return f"another retention group ({name}): {self.failure.message if self.failure else ending}"


class ReplayVerdict(StrEnum):
    """The result of a test of the saved logs."""

    VERIFIED = "verified"
    FAILED = "failed"
    SUPERSEDED = "superseded"


@dataclass(frozen=True, slots=True)
class LogReplayData(Result):
    """The test of the saved logs. `verdict` is ``verified``, ``failed``, or ``superseded`` if only logs from
    before the newest backup have failed; `error` then says why. `verdict` is null in a dry run, and with an
    `error` if the test could not run.
    """

    verdict: str | None
    error: ErrorData | None = None
    last_commit: datetime | None = None
    saved_until: datetime | None = None
    seconds: float = 0.0
    plan: PlanData | None = None

    @property
    def failure(self) -> ErrorData | None:
        """The error, unless a backup has cured it."""
        return None if self.verdict == ReplayVerdict.SUPERSEDED else self.error

    def __str__(self) -> str:
        if self.verdict == ReplayVerdict.SUPERSEDED:
            return "the saved logs from before the newest backup do not replay"
        if self.verdict == ReplayVerdict.FAILED and self.error:
            return f"the saved logs do not replay: {self.error.message}"
        return self.error.message if self.error else f"the saved logs are {self.verdict or 'to be tried'}"


@dataclass(frozen=True, slots=True)
class VerifyData(Result):
    """`verdict` is ``verified``, ``sealed``, ``loads`` (not compared) or ``differs``, and null in a dry
    run. `differences` lists what differs from the stored dump. `restoreSeconds` is the duration of the
    restore alone.

    A job tests each series of the cluster. Then this is the worst result, and `others` are the rest.
    With ``--method native`` there is no `snapshot`, and `lastCommit` is the newest that was recovered.
    `savedUntil` is where the logs end if they were read from the repository.
    `logs` is the result of ``--replay-logs``, and null if there are no saved logs to test.
    """

    cluster: ClusterData
    snapshot: str
    verdict: str | None
    differences: tuple[str, ...]
    restore_seconds: float
    seconds: float
    dry_run: bool
    plan: PlanData | None
    others: tuple[SeriesDrillData, ...] = ()
    last_commit: datetime | None = None
    saved_until: datetime | None = None
    logs: LogReplayData | None = None

    @property
    def status(self) -> ExitCode:
        """UNPROVEN if the data differs or the logs do not replay, DEPENDENCY if those could not be tried."""
        if self.verdict == VerdictResult.DIFFERS or (self.logs and self.logs.verdict == ReplayVerdict.FAILED):
            return ExitCode.UNPROVEN
        return ExitCode.DEPENDENCY if self.logs and self.logs.failure else ExitCode.OK

    @property
    def errors_within(self) -> tuple[ErrorData, ...]:
        """The error for this snapshot's differences, if any, and the failures of other series and logs."""
        errors = [_difference_error(self.snapshot, self.differences)]
        errors += [other.failure for other in self.others]
        errors.append(self.logs.failure if self.logs else None)
        return tuple(error for error in errors if error)

    def summarize(self) -> dict[str, Any]:
        """Return the summary of this result that a Job reports to the operator."""
        summary: dict[str, Any] = {
            "snapshot": self.snapshot,
            "verdict": self.verdict,
            "differences": self.differences,
            "restoreSeconds": self.restore_seconds,
            "seconds": self.seconds,
        }
        if self.last_commit:
            summary["lastCommit"] = stamp(self.last_commit)
        return summary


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
        """Restore the snapshot into a scratch server, and compare. The source cluster is not touched."""
        engine = run.engine(self.cluster, Capability.DRILL)
        repository = run.repository(self.repository)
        repository.prefetch("snapshots")
        if self.cluster.via is None and not self.options.programs:
            # The scratch server will be a pod, which needs privileges in Kubernetes.
            permissions.require(run, self.cluster, engine, Capability.DRILL, repository=repository)
            permissions.require_scratch(run, self.cluster, self.options.namespace)
        request = VerifyParameters(
            self.snapshot, self.instance, self.options, self.selection, early=not run.dry_run
        )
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
