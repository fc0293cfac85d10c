"""Capture every member of a cluster under one Lease and one job tag."""

from __future__ import annotations

from dataclasses import dataclass, replace
from typing import TYPE_CHECKING, ClassVar

from hasteward.app.output.document import Result
from hasteward.app.output.report import error_data
from hasteward.app.output.results import ClusterData, ErrorData, PlanData
from hasteward.domain.capability import Capability
from hasteward.domain.errors import ExitCode, HastewardError
from hasteward.domain.suggestion import Suggestion
from hasteward.pipelines.backup.escrow import Escrow
from hasteward.pipelines.common.approval import guarded
from hasteward.pipelines.repair.decision import target_ordinal
from hasteward.pipelines.snapshots.hold import write_hold
from hasteward.pipelines.triage.run import triage_once
from hasteward.ports.request import ClusterRequest, RepositoryRequest
from hasteward_commands import permissions
from hasteward_commands.capture.rules import capture_plan, members_to_capture, needs_stop
from hasteward_restic.space_check import after_writing

if TYPE_CHECKING:
    from hasteward.app.execution import Execution
    from hasteward.domain.report import Assessment


@dataclass(frozen=True, slots=True)
class CapturedData(Result):
    """A member's proven snapshot. It holds a dump, or the member's `files` if its server was stopped."""

    member: str
    ordinal: int
    snapshot: str
    path: str
    files: bool
    size: int
    added: int


@dataclass(frozen=True, slots=True)
class UncapturedData(Result):
    """A member that is not captured. With `needsStop`, its server does not answer, but uses the files."""

    member: str
    ordinal: int
    needs_stop: bool
    error: ErrorData


@dataclass(frozen=True, slots=True)
class CaptureData(Result):
    """The members that are `captured`, those that are not, and the `empty` ones, which have no data.

    `job` is the tag that the snapshots share.
    """

    cluster: ClusterData
    job: str
    captured: tuple[CapturedData, ...]
    uncaptured: tuple[UncapturedData, ...]
    empty: tuple[str, ...]
    dry_run: bool
    plan: PlanData | None

    @property
    def status(self) -> ExitCode:
        """The exit status: PARTIAL if a member with data is not captured, and FAILED if none is."""
        if not self.uncaptured:
            return ExitCode.OK
        return ExitCode.PARTIAL if self.captured else ExitCode.FAILED

    @property
    def errors_within(self) -> tuple[ErrorData, ...]:
        """Why members are not captured."""
        return tuple(member.error for member in self.uncaptured)


@dataclass(frozen=True, slots=True)
class CaptureRequest:
    """Save the data of every member, or only of member `instance`, without changing the cluster."""

    command: ClassVar[str] = "capture"
    cluster: ClusterRequest
    repository: RepositoryRequest
    instance: int | None = None

    def perform(self, run: Execution) -> CaptureData:
        """Capture the members one after the other. A member that fails does not keep the others out."""
        engine = run.engine(self.cluster, Capability.TRIAGE)
        engine.require(Capability.DUMP)
        cluster = self.cluster.cluster
        repository = run.repository(self.repository)
        permissions.require(
            run, self.cluster, engine, Capability.TRIAGE, Capability.DUMP, repository=repository
        )
        context = run.context(self.cluster)
        report = triage_once(engine, context, cluster)
        members = members_to_capture(report, self.instance)
        outcomes = []
        with guarded(context, hold=write_hold(repository), lock=cluster) as leased:
            is_approved = leased.approve(capture_plan(report, members))
            if is_approved:
                escrow = Escrow(engine, leased, cluster, repository)
                outcomes = [_capture(escrow, member) for member in members if not member.blank]
        outcomes.sort(key=lambda outcome: outcome.ordinal)
        captured = tuple(outcome for outcome in outcomes if isinstance(outcome, CapturedData))
        if captured:
            after_writing(run, self.repository, repository, sum(member.added for member in captured))
        return CaptureData(
            cluster=ClusterData.of(cluster),
            job=context.run.job,
            captured=captured,
            uncaptured=tuple(outcome for outcome in outcomes if isinstance(outcome, UncapturedData)),
            empty=tuple(member.member for member in members if member.blank),
            dry_run=not is_approved,
            plan=run.recorder.plan,
        )


def _capture(escrow: Escrow, member: Assessment) -> CapturedData | UncapturedData:
    """Save one member's data, or return why that failed."""
    ordinal = target_ordinal(member)
    escrow.context.check_lease()
    try:
        saved = escrow.member_data(member.member, ordinal)
    except HastewardError as error:
        if not needs_stop(error.code):
            return UncapturedData(member.member, ordinal, needs_stop=False, error=error_data(error))
        # The engine's hint is to dump the server, which has just failed.
        reason = replace(error_data(error), hint=Suggestion("repair", escrow.cluster.flags, dry_run=True))
        return UncapturedData(member.member, ordinal, needs_stop=True, error=reason)
    layout = escrow.engine.info.capture
    has_files = layout is not None and saved.path.endswith(f"/{ordinal}-{layout.file}")
    return CapturedData(
        member.member, ordinal, saved.snapshot, saved.path, has_files, saved.size, saved.added
    )
