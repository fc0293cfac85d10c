"""Checks whether a backup, a restore and a repair will find what they need. Pure."""

from __future__ import annotations

from hasteward import Check, ClusterRef, Known, Severity, Verdict, why_not
from hasteward_galera.analyse import analyse
from hasteward_galera.diagnose.cluster import retention
from hasteward_galera.diagnose.commands import patch_of
from hasteward_galera.diagnose.operator import about_hazard, about_operator
from hasteward_galera.evidence import Evidence

_BY_SEVERITY = (Severity.CRITICAL, Severity.WARNING, Severity.INFO)


def operator(cluster: ClusterRef, evidence: Evidence) -> Check:
    """Check that the operator would recover the cluster from an outage, and is not about to stop it."""
    analysis = analyse(evidence)
    findings = about_hazard(cluster, evidence, analysis) or about_operator(cluster, evidence, analysis)
    if findings:
        worst = min(findings, key=lambda finding: _BY_SEVERITY.index(finding.severity))
        return Check.diagnosed("operator", worst)
    if not evidence.cluster.recovery_enabled:
        return Check(
            "operator",
            "recovery is disabled (spec.galera.recovery): if all members are down, the operator does not"
            " restart them",
            Verdict.WARNING,
            patch_of(cluster, '{"spec":{"galera":{"recovery":{"enabled":true}}}}'),
        )
    return Check("operator", "mariadb-operator manages the cluster, and recovery is enabled")


def volumes(cluster: ClusterRef, evidence: Evidence) -> Check:
    """Check that the PVCs survive a recovery by the operator, which scales the StatefulSet to 0."""
    if findings := retention(cluster, evidence):
        return Check.diagnosed("volumes", findings[0])
    if not isinstance(evidence.stateful_set, Known):
        return Check("volumes", why_not(evidence.stateful_set), Verdict.SKIPPED)
    return Check("volumes", "they are kept when the cluster is scaled down")
