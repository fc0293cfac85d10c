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
    """Plan the repair of these targets for the run with ID `run`. Raise Refused if it could do harm."""
    treatments = tuple(_plan_target(cluster, evidence, analysis, target, run) for target in targets)
    return RepairPlan(treatments, notes=notes(evidence, treatments))


def _plan_target(
    cluster: ClusterRef, evidence: Evidence, analysis: Analysis, target: Target, run: str
) -> Treatment:
    """Plan one target: a bootstrap, the removal of a threat to a healthy cluster, or a member's repair."""
    match target.remediation:
        case Remediation.BOOTSTRAP | Remediation.PROMOTE:
            return treat_outage(cluster, evidence, analysis, target, run)
        case Remediation.RELIEF:
            return treat_threat(evidence, analysis, target)
        case _:
            return treat_member(cluster, evidence, analysis, target, run)
