"""Collects the findings of this package into the triage report. Pure."""

from __future__ import annotations

from typing import Any

from hasteward import ClusterRef, Diagnosis, TriageReport
from hasteward_galera.analyse.analysis import Analysis, analyse
from hasteward_galera.analyse.bootstrap import BootstrapChoice, choose_bootstrap_member
from hasteward_galera.analyse.components import is_serving
from hasteward_galera.diagnose.availability import about_availability
from hasteward_galera.diagnose.cluster import about_cluster
from hasteward_galera.diagnose.gate import about_gate
from hasteward_galera.diagnose.hard_stop import about_unreadable, hard_stop_advice
from hasteward_galera.diagnose.member import about_member
from hasteward_galera.diagnose.operator import about_hazard, about_operator
from hasteward_galera.diagnose.outage import about_outage
from hasteward_galera.evidence import Evidence


def report(cluster: ClusterRef, evidence: Evidence) -> TriageReport:
    """Analyse the evidence and build the triage report of a Galera cluster.

    `details` is a JSON object: ``components`` (list of ``members, uuid, seqno, size``), ``startFrom`` (the
    member from which a cluster without a Primary component can be bootstrapped, or null), ``startReason``,
    ``questions`` (list of ``kind, member, text``) and ``operator`` (``suspended, latched, conditions``).
    """
    analysis = analyse(evidence)
    decision = analysis.verdict
    synced = [name for name in _main_members(evidence, analysis) if is_serving(evidence.member(name))]
    primaries = [evidence.cluster.primary] if evidence.cluster.primary in synced else synced[:1]
    return TriageReport(
        cluster=cluster,
        authority=decision.authority,
        authority_reason=decision.reason,
        assessments=analysis.assessments,
        diagnoses=diagnose(cluster, evidence, analysis),
        details=_details(evidence, analysis),
        newest=decision.newest,
        primaries=tuple(primaries),
        donors=tuple(synced),
        evidence=evidence,
        switchable=_switchable_primary(evidence, synced),
        maintenance="the MariaDB is suspended (spec.suspend)" if evidence.cluster.suspended else "",
        failover_off=evidence.cluster.suspended and evidence.cluster.held,
        illegible=decision.illegible,
        recovering=analysis.recovering,
        hard_stop_remedy=hard_stop_advice(cluster, evidence, analysis),
    )


def _main_members(evidence: Evidence, analysis: Analysis) -> tuple[str, ...]:
    """Return the members of the only Primary component or, in a split, of the operator's primary's side."""
    if analysis.verdict.component is not None:
        return analysis.verdict.component.members
    for component in analysis.verdict.components:
        if evidence.cluster.primary in component.members:
            return component.members
    return ()


def _switchable_primary(evidence: Evidence, synced: list[str]) -> tuple[str, ...]:
    """Return the primary if its role can be handed to another member, otherwise ().

    That needs a Synced primary and an active operator, which switches to any Synced member.
    """
    facts = evidence.cluster
    return (facts.primary,) if facts.would_switch and facts.primary in synced else ()


def diagnose(cluster: ClusterRef, evidence: Evidence, analysis: Analysis) -> tuple[Diagnosis, ...]:
    """Return all findings: first about the cluster and the operator, then about each member."""
    findings = [
        *about_hazard(cluster, evidence, analysis),
        *about_gate(cluster, evidence, analysis),
        *about_unreadable(cluster, evidence, analysis),
        *about_availability(cluster, evidence, analysis),
        *about_outage(cluster, evidence, analysis),
        *about_cluster(cluster, evidence, analysis),
        *about_operator(cluster, evidence, analysis),
    ]
    if analysis.recovering:
        return tuple(findings)  # the operator restarts the members, so advice on one of them would mislead
    for member in evidence.members:
        findings += about_member(cluster, evidence, member, analysis)
    return tuple(findings)


def _details(evidence: Evidence, analysis: Analysis) -> dict[str, Any]:
    """Return the `details` of the JSON report: components, bootstrap choice, questions and operator."""
    decision = analysis.verdict
    facts = evidence.cluster
    start = choose_bootstrap_member(evidence, decision)
    return {
        "components": [
            {
                "members": list(component.members),
                "uuid": component.uuid,
                "seqno": component.seqno,
                "size": component.size,
            }
            for component in decision.components
        ],
        "startFrom": start.member if isinstance(start, BootstrapChoice) else None,
        "startReason": start.reason,
        "questions": [
            {"kind": question.kind.value, "member": question.member, "text": question.text}
            for question in decision.questions
        ],
        "operator": {
            "suspended": facts.suspended,
            "latched": facts.latched,
            "conditions": {name: condition.status for name, condition in facts.conditions.items()},
        },
    }
