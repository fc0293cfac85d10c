"""Plans the steps of a repair. Pure."""

from __future__ import annotations

from hasteward import ClusterRef, Remediation, RepairPlan, Target, Treatment
from hasteward_galera.analyse import Analysis
from hasteward_galera.evidence import Evidence
from hasteward_galera.plan.kinds import Kind
from hasteward_galera.plan.member import notes, treat_member
from hasteward_galera.plan.start import stop_outage, treat_outage, treat_threat

__all__ = ["Kind", "repair_plan", "stop_outage"]


def repair_plan(
    cluster: ClusterRef, evidence: Evidence, analysis: Analysis, targets: tuple[Target, ...], run: str
) -> RepairPlan:
    """The plan of run `run` for these targets. Refused if a repair could make things worse."""
    treatments = tuple(_treat(cluster, evidence, analysis, target, run) for target in targets)
    return RepairPlan(treatments, notes=notes(evidence, treatments))


def _treat(
    cluster: ClusterRef, evidence: Evidence, analysis: Analysis, target: Target, run: str
) -> Treatment:
    match target.remediation:
        case Remediation.BOOTSTRAP | Remediation.PROMOTE:
            return treat_outage(cluster, evidence, analysis, target, run)
        case Remediation.RELIEF:
            return treat_threat(evidence, analysis, target)
        case _:
            return treat_member(cluster, evidence, analysis, target, run)
