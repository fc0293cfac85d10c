"""Findings about the cluster as a whole. Pure."""

from __future__ import annotations

from hasteward import ClusterRef, Diagnosis, Known, Severity, kubectl
from hasteward_galera.analyse.analysis import Analysis
from hasteward_galera.analyse.components import server_of, serves_without_history
from hasteward_galera.analyse.operator_activity import OperatorWork, work_of
from hasteward_galera.analyse.questions import Uncertainty
from hasteward_galera.analyse.standing import Standing
from hasteward_galera.diagnose.commands import patch_command, repair_command
from hasteward_galera.diagnose.outage import next_command
from hasteward_galera.evidence import Evidence
from hasteward_galera.resources import ZERO

#: the ID and the summary of the finding, for each open question that means diverged data
_SPLITS = {
    Uncertainty.TWO_COMPONENTS: (
        "galera-two-components",
        "split-brain: two Primary components accept writes",
    ),
    Uncertainty.OTHER_HISTORY: ("galera-other-history", "a member has another history than the others"),
    Uncertainty.OWN_BRANCH: ("galera-own-branch", "a member has, or may have, data that the others lack"),
}


def about_cluster(cluster: ClusterRef, evidence: Evidence, analysis: Analysis) -> list[Diagnosis]:
    """Return findings about a split-brain, a zero UUID, mixed versions and unsafe PVC retention."""
    return [
        *_about_splits(cluster, evidence, analysis),
        *_about_zero_uuid(cluster, evidence),
        *_about_versions(cluster, evidence),
        *about_retention(cluster, evidence),
    ]


def _about_splits(cluster: ClusterRef, evidence: Evidence, analysis: Analysis) -> list[Diagnosis]:
    """Return a critical finding for each sign that members have, or may have, diverged."""
    findings = []
    for question in analysis.verdict.questions:
        if question.kind not in _SPLITS:
            continue
        finding_id, summary = _SPLITS[question.kind]
        # A question about a whole split names no member. The warning then names the first diverged member.
        diverged = (
            member for member, standing in analysis.verdict.standings.items() if standing is Standing.OWN
        )
        assessment = analysis.assessment(question.member or next(diverged, ""))
        details = [question.text]
        if assessment is not None and analysis.verdict.components:
            details.append(
                f"Galera overwrites the data of {assessment.member} when it restarts and joins the others"
            )
        remedy = next_command(cluster, evidence, analysis)
        findings.append(
            Diagnosis(finding_id, Severity.CRITICAL, summary, tuple(details), remedy, question.member)
        )
    return findings


def _about_zero_uuid(cluster: ClusterRef, evidence: Evidence) -> list[Diagnosis]:
    """Return a finding if servers are Primary under the zero UUID, as after a start without positions."""
    names = [member.name for member in evidence.members if serves_without_history(member)]
    if not names:
        return []
    summary = "the servers are Primary with a zero UUID: their data was never compared"
    details = (
        f"wsrep_cluster_state_uuid is {ZERO} on {', '.join(names)}",
        "they accept writes, but neither they nor the operator could recover from the next outage",
        "a repair stops them for some minutes, and gives all of them the data of one",
        f"clients write to {evidence.cluster.primary or names[0]}",
    )
    remedy = repair_command(cluster)
    return [Diagnosis("galera-zero-history", Severity.CRITICAL, summary, details, remedy)]


def _about_versions(cluster: ClusterRef, evidence: Evidence) -> list[Diagnosis]:
    """Return a warning if the members run different MariaDB versions outside a rolling update."""
    versions: dict[str, list[str]] = {}
    for member in evidence.members:
        server = server_of(member)
        if server is not None:
            versions.setdefault(server.version, []).append(member.name)
    if len(versions) <= 1 or work_of(evidence) is OperatorWork.UPDATING:
        return []
    details = tuple(f"{', '.join(names)}: {version}" for version, names in sorted(versions.items()))
    remedy = kubectl(f"get pods -n {cluster.namespace} -l app.kubernetes.io/instance={cluster.name} -o wide")
    summary = "the members run different versions: a state transfer from a newer to an older one fails"
    return [Diagnosis("galera-mixed-versions", Severity.WARNING, summary, details, remedy)]


def about_retention(cluster: ClusterRef, evidence: Evidence) -> list[Diagnosis]:
    """Return a finding if a scale-down, which is part of the operator's recovery, would delete PVCs."""
    if not isinstance(evidence.stateful_set, Known) or not evidence.stateful_set.value.deletes_claims:
        return []
    retain_patch = '{"spec":{"storage":{"pvcRetentionPolicy":{"whenScaled":"Retain"}}}}'
    # critical if the operator is about to recover the cluster
    severity = Severity.CRITICAL if evidence.cluster.latched else Severity.WARNING
    return [
        Diagnosis(
            "galera-scale-down-deletes",
            severity,
            "scaling down deletes volumes, and the operator's recovery scales to 0: all data would be lost",
            ("persistentVolumeClaimRetentionPolicy.whenScaled of the StatefulSet is Delete",),
            patch_command(cluster, retain_patch),
        )
    ]
