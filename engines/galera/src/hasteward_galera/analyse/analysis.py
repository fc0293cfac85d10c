"""Combines the judgements of this package into the analysis of a cluster. Pure."""

from __future__ import annotations

from dataclasses import dataclass, replace

from hasteward import Assessment, Authority, Health, Remediation
from hasteward_galera.analyse.authority import AuthorityDecision, decide_authority
from hasteward_galera.analyse.hazard import hazard_of
from hasteward_galera.analyse.last_stop import flagged_member
from hasteward_galera.analyse.members import assess, find_conflict
from hasteward_galera.analyse.operator_activity import OperatorWork, work_of
from hasteward_galera.analyse.outage import Outage, RecoveryStatus, outage_of, threat
from hasteward_galera.evidence import Evidence


@dataclass(frozen=True, slots=True)
class Analysis:
    """The authority decision, and the assessment of every member. `outage` is set if no server is Primary.

    `hazard` says why the operator's recovery, which has begun or is about to, may lose data.
    """

    verdict: AuthorityDecision
    assessments: tuple[Assessment, ...]
    outage: Outage | None = None
    hazard: str = ""
    #: what the operator does, if it recovers the cluster and needs no help
    recovering: str = ""

    @property
    def authority(self) -> Authority:
        """The outcome of comparing the members: provable, diverged or undeterminable."""
        return self.verdict.authority

    @property
    def well(self) -> bool:
        """Whether all members are healthy and the data is proven. The operator may still report a problem."""
        healthy = all(assessment.health is Health.HEALTHY for assessment in self.assessments)
        return healthy and self.authority is Authority.PROVABLE

    def assessment(self, member: str) -> Assessment | None:
        """Return the assessment of the named member, or None if there is no such member."""
        return next((assessment for assessment in self.assessments if assessment.member == member), None)


def analyse(evidence: Evidence) -> Analysis:
    """Decide who has the latest data, and assess every member and the operator's recovery.

    A healthy cluster may still be threatened by its operator or by its next restart. The remediation RELIEF
    removes such a threat. It concerns the whole cluster, but repairs are planned per member, so it is
    attached to the primary, or else to the first member.
    """
    decision = decide_authority(evidence)
    conflict = find_conflict(evidence, decision)
    outage = outage_of(evidence, decision)
    assessments = tuple(assess(member, evidence, decision, conflict, outage) for member in evidence.members)
    hazard = hazard_of(evidence, decision, down=outage is not None)
    recovering = "" if hazard else _describe_recovery(evidence, outage)
    analysis = Analysis(decision, assessments, outage, hazard, recovering)
    threat_reason = threat(evidence) if analysis.well else ""
    if not threat_reason:
        return analysis
    primary = evidence.cluster.primary
    target = primary if analysis.assessment(primary) else assessments[0].member
    with_relief = []
    for assessment in assessments:
        if assessment.member == target:
            with_relief.append(replace(assessment, remediation=Remediation.RELIEF, reason=threat_reason))
        else:
            with_relief.append(assessment)
    return Analysis(decision, tuple(with_relief), outage)


def _describe_recovery(evidence: Evidence, outage: Outage | None) -> str:
    """Describe the operator's recovery if one is under way and needs no help; otherwise return ""."""
    work = work_of(evidence)
    if work is OperatorWork.RECOVERING:
        return work.value
    if (
        work is OperatorWork.CREATING
        or outage is None
        or outage.recovery.course is not RecoveryStatus.UNDER_WAY
    ):
        return ""
    # the member that is flagged as safe_to_bootstrap
    if flagged := flagged_member(evidence):
        return f"mariadb-operator is starting the cluster from {flagged.name}, which stopped last"
    if chosen := evidence.cluster.chosen_pod:
        return f"mariadb-operator is starting the cluster from {chosen}, which is the most advanced"
    return "mariadb-operator is recovering the cluster"
