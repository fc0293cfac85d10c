"""The finding about the scheduling gate of a repair, and the way on while it protects data. Pure."""

from __future__ import annotations

from hasteward import ClusterRef, Diagnosis, Known, Severity
from hasteward_galera.analyse import Analysis
from hasteward_galera.analyse.release import Stake, stake_of
from hasteward_galera.diagnose.commands import gate_of, overwrite, triage_of
from hasteward_galera.diagnose.outage import next_command
from hasteward_galera.evidence import Evidence
from hasteward_galera.resources import GATE


def about_gate(cluster: ClusterRef, evidence: Evidence, analysis: Analysis) -> list[Diagnosis]:
    """Beside servers that serve. In an outage the gate does no harm, and the start removes it."""
    if not evidence.gated or analysis.outage is not None:
        return []
    if stake := stake_of(evidence, analysis.verdict):
        remedy = way_on(cluster, evidence, analysis, stake)
    else:
        pods = [
            f"kubectl delete pod {one.name} -n {cluster.namespace}" for one in evidence.members if one.gated
        ]
        remedy = "\n".join([gate_of(cluster, wanted=False), *pods])
    words = (f"the StatefulSet or its pods have the scheduling gate {GATE}",)
    return [Diagnosis("galera-gated", Severity.CRITICAL, "new pods are kept from starting", words, remedy)]


def way_on(cluster: ClusterRef, evidence: Evidence, analysis: Analysis, stake: Stake) -> str:
    """The command that captures what is at stake, or finds out what that is."""
    if not stake.members:
        return next_command(cluster, evidence, analysis)
    member, found = evidence.member(stake.members[0]), analysis.assessment(stake.members[0])
    if member is None or found is None or not isinstance(member.files, Known):
        return triage_of(cluster)
    return overwrite(cluster, found)
