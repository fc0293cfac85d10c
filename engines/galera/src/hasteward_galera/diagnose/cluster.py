"""Findings about the cluster as a whole. Pure."""

from __future__ import annotations

from hasteward import ClusterRef, Diagnosis, Known, Severity
from hasteward_galera.analyse import (
    Analysis,
    Standing,
    Uncertainty,
    Work,
    server_of,
    serves_without_history,
    work_of,
)
from hasteward_galera.diagnose.commands import patch_of, repair_of
from hasteward_galera.diagnose.outage import next_command
from hasteward_galera.evidence import Evidence
from hasteward_galera.resources import ZERO

_LEAST = 2
_SPLITS = {
    Uncertainty.TWO_COMPONENTS: (
        "galera-two-components",
        "split-brain: two Primary components accept writes",
    ),
    Uncertainty.OTHER_HISTORY: ("galera-other-history", "a member has another history than the others"),
    Uncertainty.OWN_BRANCH: ("galera-own-branch", "a member has, or may have, data that the others lack"),
}


def about_cluster(cluster: ClusterRef, evidence: Evidence, analysis: Analysis) -> list[Diagnosis]:
    """Split-brain, a zero UUID, mixed versions, and volumes that a scale-down would delete."""
    return [
        *_splits(cluster, evidence, analysis),
        *_zero(cluster, evidence),
        *_versions(cluster, evidence),
        *retention(cluster, evidence),
    ]


def _splits(cluster: ClusterRef, evidence: Evidence, analysis: Analysis) -> list[Diagnosis]:
    found = []
    for question in analysis.verdict.questions:
        if question.kind not in _SPLITS:
            continue
        name, summary = _SPLITS[question.kind]
        own = (one for one, standing in analysis.verdict.standings.items() if standing is Standing.OWN)
        assessment = analysis.assessment(question.member or next(own, ""))
        words = [question.text]
        if assessment is not None and analysis.verdict.components:
            words.append(
                f"Galera overwrites the data of {assessment.member} when it restarts and joins the others"
            )
        remedy = repair_of(cluster) if analysis.outage is None else next_command(cluster, evidence, analysis)
        found.append(Diagnosis(name, Severity.CRITICAL, summary, tuple(words), remedy, question.member))
    return found


def _zero(cluster: ClusterRef, evidence: Evidence) -> list[Diagnosis]:
    """Servers that were started without their positions form a Primary component with a zero UUID."""
    names = [member.name for member in evidence.members if serves_without_history(member)]
    if not names:
        return []
    summary = "the servers are Primary with a zero UUID: their data was never compared"
    words = (
        f"wsrep_cluster_state_uuid is {ZERO} on {', '.join(names)}",
        "they accept writes, but neither they nor the operator could recover from the next outage",
        "a repair stops them for some minutes, and gives all of them the data of one",
        f"clients write to {evidence.cluster.primary or names[0]}",
    )
    remedy = repair_of(cluster)
    return [Diagnosis("galera-zero-history", Severity.CRITICAL, summary, words, remedy)]


def _versions(cluster: ClusterRef, evidence: Evidence) -> list[Diagnosis]:
    versions: dict[str, list[str]] = {}
    for member in evidence.members:
        server = server_of(member)
        if server is not None:
            versions.setdefault(server.version, []).append(member.name)
    if len(versions) < _LEAST or work_of(evidence) is Work.UPDATING:
        return []
    words = tuple(f"{', '.join(names)}: {version}" for version, names in sorted(versions.items()))
    remedy = f"kubectl get pods -n {cluster.namespace} -l app.kubernetes.io/instance={cluster.name} -o wide"
    summary = "the members run different versions: a state transfer from a newer to an older one fails"
    return [Diagnosis("galera-mixed-versions", Severity.WARNING, summary, words, remedy)]


def retention(cluster: ClusterRef, evidence: Evidence) -> list[Diagnosis]:
    """Whether a scale-down would delete volumes."""
    if not isinstance(evidence.stateful_set, Known) or not evidence.stateful_set.value.deletes_claims:
        return []
    clean = '{"spec":{"storage":{"pvcRetentionPolicy":{"whenScaled":"Retain"}}}}'
    # critical if the operator is about to recover the cluster
    worst = Severity.CRITICAL if evidence.cluster.latched else Severity.WARNING
    return [
        Diagnosis(
            "galera-scale-down-deletes",
            worst,
            "scaling down deletes volumes, and the operator's recovery scales to 0: all data would be lost",
            ("persistentVolumeClaimRetentionPolicy.whenScaled of the StatefulSet is Delete",),
            patch_of(cluster, clean),
        )
    ]
