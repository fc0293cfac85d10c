"""Checks whether a backup, a restore and a repair will find what they need. Pure."""

from __future__ import annotations

from hasteward import Check, CheckStatus, ClusterRef, Known, Severity, why_not
from hasteward_galera.analyse.analysis import analyse
from hasteward_galera.diagnose.cluster import about_retention
from hasteward_galera.diagnose.commands import patch_command
from hasteward_galera.diagnose.operator import about_hazard, about_operator
from hasteward_galera.evidence import Evidence

_BY_SEVERITY = (Severity.CRITICAL, Severity.WARNING, Severity.INFO)


def check_operator(cluster: ClusterRef, evidence: Evidence) -> Check:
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
            CheckStatus.WARNING,
            patch_command(cluster, '{"spec":{"galera":{"recovery":{"enabled":true}}}}'),
        )
    return Check("operator", "mariadb-operator manages the cluster, and recovery is enabled")


def check_pvc_retention(cluster: ClusterRef, evidence: Evidence) -> Check:
    """Check that the PVCs survive a recovery by the operator, which scales the StatefulSet to 0."""
    if findings := about_retention(cluster, evidence):
        return Check.diagnosed("volumes", findings[0])
    if not isinstance(evidence.stateful_set, Known):
        return Check("volumes", why_not(evidence.stateful_set), CheckStatus.SKIPPED)
    return Check("volumes", "they are kept when the cluster is scaled down")
