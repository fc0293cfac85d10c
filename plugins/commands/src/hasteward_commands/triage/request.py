"""Triage a cluster."""

from __future__ import annotations

from dataclasses import dataclass, replace
from typing import TYPE_CHECKING, Any, ClassVar

from hasteward.app.output.document import Result
from hasteward.app.output.results import ClusterData, PlanData
from hasteward.domain.capability import Capability
from hasteward.domain.check import CheckStatus
from hasteward.domain.errors import ExitCode
from hasteward.pipelines.repair.advice import with_advice
from hasteward.pipelines.triage.run import triage_once
from hasteward.ports.context import Depth
from hasteward.ports.request import ClusterRequest
from hasteward_commands import permissions
from hasteward_pitr.queries import check_window

if TYPE_CHECKING:
    from hasteward.app.execution import Execution
    from hasteward.domain.report import TriageReport


@dataclass(frozen=True, slots=True)
class BranchData(Result):
    """The data that only this member has. `commits` is null if they could not be counted."""

    text: str
    commits: int | None


@dataclass(frozen=True, slots=True)
class MemberData(Result):
    """A member: its `health`, the `evidence` for it, and what is `missing` to know more.

    `ordinal` is its number for ``-i``. `remediation` (none, restart, wait, rewind, reseed) is the least that
    would make it healthy. `branch` is null if the member has no data of its own. `changing` says how it is
    being made or replaced, as in scaling or a rollout; otherwise it is "".
    """

    member: str
    role: str
    health: str
    evidence: tuple[str, ...]
    missing: tuple[str, ...]
    details: dict[str, Any]
    ordinal: int | None
    remediation: str
    reason: str
    branch: BranchData | None
    changing: str = ""


@dataclass(frozen=True, slots=True)
class DiagnosisData(Result):
    """A finding with its evidence, and the commands that help."""

    id: str
    severity: str
    summary: str
    evidence: tuple[str, ...]
    remedy: str
    member: str


@dataclass(frozen=True, slots=True)
class TriageData(Result):
    """The report. `authority`: provable, leader_not_primary, diverged, majority_lost or undeterminable.

    `newest` are the members that are proven to have the latest data, `donors` are those that others can be
    rebuilt from. `plan` shows which servers ``--deep=stop`` would stop; it is null without a dry run.
    `maintenance` says how a user has disabled the automation around the cluster, "" if nobody has.
    `illegible` are stopped members whose files give no position, if that is all that is unknown.
    `unrepaired` says why the engine does not repair this kind of cluster, "" if it does. `recovery` says from
    when to when a point in time can be restored, or why not; then `recoveryHint` says what to do.
    `recovering` says what the database's operator does, if it is ending an outage and needs no help.
    """

    cluster: ClusterData
    healthy: bool
    authority: str
    authority_reason: str
    members: tuple[MemberData, ...]
    diagnoses: tuple[DiagnosisData, ...]
    details: dict[str, Any]
    newest: tuple[str, ...]
    primaries: tuple[str, ...]
    donors: tuple[str, ...]
    plan: PlanData | None
    maintenance: str
    illegible: tuple[str, ...] = ()
    unrepaired: str = ""
    recovery: str = ""
    recovery_hint: str = ""
    recovering: str = ""

    @property
    def status(self) -> ExitCode:
        """The exit status: UNHEALTHY unless the cluster is known to be healthy."""
        return ExitCode.OK if self.healthy else ExitCode.UNHEALTHY


@dataclass(frozen=True, slots=True)
class TriageRequest:
    """Triage a cluster. `depth` limits what triage may do to read a member.

    With `warn`, missing privileges cause a warning, and the recovery window is read too. An unfinished repair
    and the choices that a person has to make are then added as diagnoses.
    """

    command: ClassVar[str] = "triage"
    cluster: ClusterRequest
    depth: Depth = Depth.PLAIN
    warn: bool = True

    def perform(self, run: Execution) -> TriageData:
        """Check the privileges and triage the cluster. This changes nothing, except with `Depth.STOP`.

        With `warn`, the report also gets advice on repairs, and the period that can be recovered.
        """
        engine = run.engine(self.cluster, Capability.TRIAGE)
        if self.depth is Depth.STOP and engine.supports("plan_stop"):
            permissions.require(run, self.cluster, engine, Capability.TRIAGE, Capability.HEAL)
        elif self.warn:
            permissions.warn(run, self.cluster, engine, Capability.TRIAGE)
        context = run.context(self.cluster, self.depth)
        if self.depth is Depth.STOP:
            from hasteward.pipelines.repair.offline_triage import triage  # brings the whole repair

            report = triage(engine, context, self.cluster.cluster)
        else:
            report = triage_once(engine, context, self.cluster.cluster)
        if self.warn:
            report = with_advice(engine, context, report)
        data = replace(triage_data(report), plan=run.recorder.plan if run.dry_run else None)
        window = check_window(run, self.cluster) if self.warn else None
        # Logs that are replayed onto a backup are optional, and a triage reads no repository.
        needs_backups = engine.saves_logs(self.cluster.options)
        if window and needs_backups and window.verdict in {CheckStatus.OK, CheckStatus.SKIPPED}:
            window = None
        return replace(data, recovery=window.what, recovery_hint=window.remedy) if window else data


def triage_data(report: TriageReport) -> TriageData:
    """Convert an engine's triage report to the command's result."""
    return TriageData(
        cluster=ClusterData.of(report.cluster),
        healthy=report.healthy,
        authority=report.authority.value,
        authority_reason=report.authority_reason,
        members=tuple(
            MemberData(
                member=member.member,
                role=member.role,
                health=member.health.value,
                evidence=member.evidence,
                missing=member.missing,
                details=dict(member.details),
                ordinal=member.ordinal,
                remediation=member.remediation.value,
                reason=member.reason,
                branch=None
                if member.branch is None
                else BranchData(member.branch.text, member.branch.commits),
                changing=member.changing,
            )
            for member in report.assessments
        ),
        diagnoses=tuple(
            DiagnosisData(
                id=finding.id,
                severity=finding.severity.value,
                summary=finding.summary,
                evidence=finding.evidence,
                remedy=finding.remedy,
                member=finding.member,
            )
            for finding in report.diagnoses
        ),
        details=dict(report.details),
        newest=report.newest,
        primaries=report.primaries,
        donors=report.donors,
        plan=None,
        maintenance=report.maintenance,
        illegible=report.illegible,
        unrepaired=report.unrepaired,
        recovering=report.recovering,
    )
