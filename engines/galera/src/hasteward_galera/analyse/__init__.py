"""Judges the evidence: the health of every member, and whether one provably has the latest data. Pure."""

from __future__ import annotations

from dataclasses import dataclass, replace

from hasteward import Assessment, Authority, Health, Remediation
from hasteward_galera.analyse.bootstrap import (
    Choice,
    NoChoice,
    choose,
    confirm,
    confirm_chosen,
    objection,
    positions,
)
from hasteward_galera.analyse.components import (
    Component,
    cannot_accept_writes,
    components,
    has_no_socket,
    server_of,
    serves_by_probe,
    serves_without_history,
    unasked,
)
from hasteward_galera.analyse.grace import Work, failed_recovery, work_of
from hasteward_galera.analyse.hazard import can_halt, hazard_of, unread_flags
from hasteward_galera.analyse.last_stop import flagged_member
from hasteward_galera.analyse.members import LAG_SETS, assess, cause_of, find_conflict
from hasteward_galera.analyse.outage import Course, Outage, Recovery, outage_of, threat
from hasteward_galera.analyse.questions import OpenQuestion, Uncertainty
from hasteward_galera.analyse.remedy import loops_in_transfer
from hasteward_galera.analyse.space import fits, hangs, is_almost_full, is_full, would_fit
from hasteward_galera.analyse.standing import Standing
from hasteward_galera.analyse.verdict import Verdict, judge
from hasteward_galera.evidence import Evidence

__all__ = [
    "LAG_SETS",
    "Analysis",
    "Choice",
    "Component",
    "Course",
    "NoChoice",
    "OpenQuestion",
    "Outage",
    "Recovery",
    "Standing",
    "Uncertainty",
    "Verdict",
    "Work",
    "analyse",
    "can_halt",
    "cannot_accept_writes",
    "cause_of",
    "choose",
    "components",
    "confirm",
    "confirm_chosen",
    "failed_recovery",
    "fits",
    "hangs",
    "has_no_socket",
    "is_almost_full",
    "is_full",
    "loops_in_transfer",
    "objection",
    "positions",
    "server_of",
    "serves_by_probe",
    "serves_without_history",
    "unasked",
    "unread_flags",
    "work_of",
    "would_fit",
]


@dataclass(frozen=True, slots=True)
class Analysis:
    """The verdict, and the assessment of every member. `outage` is set if no server is Primary.

    `hazard` says why the operator's recovery, which has begun or is about to, may lose data.
    """

    verdict: Verdict
    assessments: tuple[Assessment, ...]
    outage: Outage | None = None
    hazard: str = ""
    #: what the operator does, if it recovers the cluster and needs no help
    recovering: str = ""

    @property
    def authority(self) -> Authority:
        """The verdict of triage."""
        return self.verdict.authority

    @property
    def well(self) -> bool:
        """Whether all members are healthy and the data is proven. The operator may still report a problem."""
        healthy = all(one.health is Health.HEALTHY for one in self.assessments)
        return healthy and self.authority is Authority.PROVABLE

    def assessment(self, member: str) -> Assessment | None:
        """The assessment of one member."""
        return next((found for found in self.assessments if found.member == member), None)


def analyse(evidence: Evidence) -> Analysis:
    """Assess every member, and judge the cluster."""
    verdict = judge(evidence)
    conflict, outage = find_conflict(evidence, verdict), outage_of(evidence, verdict)
    assessments = tuple(assess(member, evidence, verdict, conflict, outage) for member in evidence.members)
    hazard = hazard_of(evidence, verdict, down=outage is not None)
    recovering = "" if hazard else _recovering(evidence, outage)
    found = Analysis(verdict, assessments, outage, hazard, recovering)
    why = threat(evidence) if found.well else ""
    if not why:
        return found
    first = evidence.cluster.primary if found.assessment(evidence.cluster.primary) else assessments[0].member
    relieved = tuple(
        replace(one, remediation=Remediation.RELIEF, reason=why) if one.member == first else one
        for one in assessments
    )
    return Analysis(verdict, relieved, outage)


def _recovering(evidence: Evidence, outage: Outage | None) -> str:
    work = work_of(evidence)
    if work is Work.RECOVERING:
        return work.value
    if work is Work.CREATING or outage is None or outage.recovery.course is not Course.UNDER_WAY:
        return ""
    if flagged := flagged_member(evidence):
        return f"mariadb-operator is starting the cluster from {flagged.name}, which stopped last"
    if chosen := evidence.cluster.chosen_pod:
        return f"mariadb-operator is starting the cluster from {chosen}, which is the most advanced"
    return "mariadb-operator is recovering the cluster"
