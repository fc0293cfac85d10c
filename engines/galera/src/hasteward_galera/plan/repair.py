"""Plans a repair, with one treatment for each target. Pure."""

from __future__ import annotations

from hasteward import ClusterRef, Remediation, RepairPlan, Target, Treatment
from hasteward_galera.analyse.analysis import Analysis
from hasteward_galera.evidence import Evidence
from hasteward_galera.plan.bootstrap import plan_bootstrap, plan_threat_removal
from hasteward_galera.plan.member import plan_member_repair, repair_notes


def repair_plan(
    cluster: ClusterRef, evidence: Evidence, analysis: Analysis, targets: tuple[Target, ...], run: str
) -> RepairPlan:
    """Plan the repair of these targets for the run with ID `run`. Raise Refused if it could do harm."""
    treatments = tuple(_plan_target(cluster, evidence, analysis, target, run) for target in targets)
    return RepairPlan(treatments, notes=repair_notes(evidence, treatments))


def _plan_target(
    cluster: ClusterRef, evidence: Evidence, analysis: Analysis, target: Target, run: str
) -> Treatment:
    """Plan one target: a bootstrap, the removal of a threat to a healthy cluster, or a member's repair."""
    match target.remediation:
        case Remediation.BOOTSTRAP | Remediation.PROMOTE:
            return plan_bootstrap(cluster, evidence, analysis, target, run)
        case Remediation.RELIEF:
            return plan_threat_removal(evidence, analysis, target)
        case _:
            return plan_member_repair(cluster, evidence, analysis, target, run)
