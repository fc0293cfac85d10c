"""The finding about a scheduling gate that a repair has left, and how to proceed safely. Pure."""

from __future__ import annotations

from hasteward import ClusterRef, Diagnosis, Hint, Known, Severity, kubectl
from hasteward_galera.analyse.analysis import Analysis
from hasteward_galera.analyse.fence_release import DataAtRisk, data_at_risk
from hasteward_galera.diagnose.commands import deep_triage_command, gate_command, overwrite_advice
from hasteward_galera.diagnose.outage import next_command
from hasteward_galera.evidence import Evidence
from hasteward_galera.resources import GATE


def about_gate(cluster: ClusterRef, evidence: Evidence, analysis: Analysis) -> list[Diagnosis]:
    """Return a finding if our scheduling gate keeps pods from starting while other members serve.

    Removing the gate is proposed only if that loses no data. In an outage there is no finding: the gate does
    no harm then, and the bootstrap removes it.
    """
    if not evidence.gated or analysis.outage is not None:
        return []
    if stake := data_at_risk(evidence, analysis.verdict):
        remedy = next_command_behind_fence(cluster, evidence, analysis, stake)
    else:
        deletions = [
            kubectl(f"delete pod {member.name} -n {cluster.namespace}")
            for member in evidence.members
            if member.gated
        ]
        remedy = Hint.of_lines([gate_command(cluster, wanted=False), *deletions])
    details = (f"the StatefulSet or its pods have the scheduling gate {GATE}",)
    return [Diagnosis("galera-gated", Severity.CRITICAL, "new pods are kept from starting", details, remedy)]


def next_command_behind_fence(
    cluster: ClusterRef, evidence: Evidence, analysis: Analysis, stake: DataAtRisk
) -> str:
    """Return the command to suggest while members are kept stopped because starting them could lose data.

    If `stake` names no members, the whole cluster is down and gets the advice for an outage. Otherwise the
    first member at risk is to be captured and overwritten, or examined if its files were not read yet.
    """
    if not stake.members:
        return next_command(cluster, evidence, analysis)
    member = evidence.member(stake.members[0])
    assessment = analysis.assessment(stake.members[0])
    if member is None or assessment is None or not isinstance(member.files, Known):
        return deep_triage_command(cluster)
    return overwrite_advice(cluster, assessment)
