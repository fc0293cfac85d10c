"""Adds to a report the members that are missing, and marks those that are being made or replaced. Pure."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace

from hasteward import (
    Assessment,
    Diagnosis,
    Health,
    Hint,
    Holdup,
    HoldupKind,
    Remediation,
    Severity,
    TriageReport,
    with_changes,
    with_findings,
)
from hasteward_cnpg.analyse.analysis import Analysis
from hasteward_cnpg.analyse.authority import cluster_of
from hasteward_cnpg.diagnose import commands
from hasteward_cnpg.evidence.cluster import Evidence
from hasteward_cnpg.evidence.vacancies import Vacancy

_MISSING = "cnpg-member-missing"
#: the phases of a rollout, in which the standbys lose their primary for a moment
_ROLLOUT_PHASES = frozenset(
    {
        "Upgrading cluster",
        "Switchover in progress",
        "Primary instance is being restarted in-place",
        "Primary instance is being restarted without a switchover",
    }
)


def with_vacancies(report: TriageReport, evidence: Evidence, analysis: Analysis) -> TriageReport:
    """Return the report with an assessment of each member that does not exist, and with what holds it up.

    Such a member has no ordinal and no remediation, so that no repair treats it or counts on it.
    """
    changes = _changes(evidence, analysis)
    wanted = [vacancy for vacancy in evidence.vacancies if not vacancy.is_abandoned]
    absent = [vacancy for vacancy in wanted if evidence.member(vacancy.member) is None]
    assessments = [_assessment(evidence, vacancy, changes) for vacancy in absent]
    findings = [_absence_finding(report, member, changes) for member in assessments]
    report = with_findings(replace(report, assessments=(*report.assessments, *assessments)), findings)
    for vacancy in evidence.vacancies:
        if vacancy.is_leaving:
            report = _with_removal(report, vacancy)
        elif vacancy.is_abandoned and vacancy.holdup:
            report = _with_abandoned_job(report, vacancy.member, vacancy.holdup)
        else:
            report = _with_holdup(report, evidence, vacancy)
    return with_changes(report, changes)


def _changes(evidence: Evidence, analysis: Analysis) -> dict[str, str]:
    """Describe each member that is being made or replaced, or that only waits for such a member.

    A member that exists counts only while it has its grace, which evidence of damage ends.
    """
    cluster = cluster_of(evidence)
    changes = {}
    if cluster is not None and cluster.phase in _ROLLOUT_PHASES:
        changes = dict.fromkeys(analysis.recovering, f"a rollout is in progress ({cluster.phase})")
    for vacancy in sorted(evidence.vacancies, key=lambda vacancy: bool(vacancy.waits_for)):
        name = vacancy.member
        member = evidence.member(name)
        has_grace = member is None or (name in analysis.recovering and not member.failed_join)
        if vacancy.holdup:
            changes.pop(name, None)
        elif vacancy.is_leaving or (vacancy.change and has_grace):
            changes[name] = vacancy.change
        elif vacancy.waits_for and has_grace and _is_coming(vacancy.waits_for, changes, evidence, analysis):
            changes[name] = f"{name} will be created after {vacancy.waits_for}"
    return changes


def _is_coming(name: str, changes: dict[str, str], evidence: Evidence, analysis: Analysis) -> bool:
    """Return whether the member is being made, or has a working server in a new pod that is not ready yet."""
    assessment = analysis.assessment(name)
    is_starting = any(vacancy.member == name and vacancy.change for vacancy in evidence.vacancies)
    return name in changes or (is_starting and assessment is not None and assessment.health is Health.HEALTHY)


def _assessment(evidence: Evidence, vacancy: Vacancy, changes: dict[str, str]) -> Assessment:
    """Assess a member that has neither a pod nor a PVC."""
    if vacancy.holdup:
        reason = vacancy.holdup.text
    elif vacancy.waits_for:
        reason = f"the operator creates it once {vacancy.waits_for} is ready"
    else:
        reason = vacancy.change or "the pods and PVCs could not be listed to find out why it is missing"
    cluster = cluster_of(evidence)
    instances = cluster.instances if cluster else 0
    return Assessment(
        member=vacancy.member,
        role="unknown",
        health=Health.DOWN,
        evidence=(f"it has no pod and no PVC, and spec.instances is {instances}",),
        remediation=Remediation.WAIT if vacancy.member in changes else Remediation.NONE,
        reason=reason,
        blank=True,
    )


def _absence_finding(report: TriageReport, member: Assessment, changes: dict[str, str]) -> Diagnosis:
    """Return the finding about a member that does not exist. A known holdup replaces it."""
    name = member.member
    triage = commands.triage(report.cluster)
    if name in changes:
        summary = f"{name} does not exist yet; no repair is needed"
        return Diagnosis("cnpg-member-returning", Severity.INFO, summary, (member.reason,), triage, name)
    # The findings about the member that it waits for have the remedy.
    return Diagnosis(_MISSING, Severity.WARNING, f"{name} is missing: {member.reason}", (), "", name)


def _with_removal(report: TriageReport, vacancy: Vacancy) -> TriageReport:
    """Replace the findings about a member that a scale-down removes with one that says so."""
    name = vacancy.member
    triage = commands.triage(report.cluster)
    finding = Diagnosis("cnpg-member-leaving", Severity.INFO, vacancy.change, (), triage, name)
    return with_findings(report, [finding], instead_of=[(other.id, name) for other in report.diagnoses])


def _with_abandoned_job(report: TriageReport, name: str, holdup: Holdup) -> TriageReport:
    """Replace the findings about a member that is no longer wanted with one about its Job."""
    finding = Diagnosis(
        "cnpg-join-abandoned", Severity.CRITICAL, holdup.text, holdup.evidence, holdup.remedy, name
    )
    return with_findings(report, [finding], instead_of=[(other.id, name) for other in report.diagnoses])


def _with_holdup(report: TriageReport, evidence: Evidence, vacancy: Vacancy) -> TriageReport:
    """Add the finding about what holds a member up, in place of the findings that say less."""
    holdup = vacancy.holdup
    name = vacancy.member
    member = evidence.member(name)
    assessment = next(assessed for assessed in report.assessments if assessed.member == name)
    # A repair replaces a lost PVC.
    if holdup is None or (holdup.kind is HoldupKind.CLAIM and assessment.remediation.overwrites):
        return report
    if member is not None and member.failed_join and holdup.kind is HoldupKind.JOB:
        return replace(report, diagnoses=tuple(_with_retry(report, name, holdup.remedy)))
    is_seeding = member is not None and bool(member.seeding)
    finding_id = (
        "cnpg-join-unschedulable" if is_seeding and holdup.kind is HoldupKind.SCHEDULING else _MISSING
    )
    lesser = [_MISSING, "cnpg-member-returning", "cnpg-join-unschedulable"]
    # The finding about a primary that is down, or about damaged data, has advice that is still needed.
    if name not in report.primaries and not assessment.remediation.overwrites:
        lesser.append("cnpg-member-down")
    instead_of = [(lesser_id, name) for lesser_id in lesser]
    return with_findings(report, [holdup.finding(finding_id, name)], instead_of=instead_of)


def _with_retry(report: TriageReport, member: str, retry: str) -> Iterator[Diagnosis]:
    """Yield the findings, with the command that ends a failed Job after the one that shows its log."""
    for finding in report.diagnoses:
        is_about_job = (finding.id, finding.member) == ("cnpg-join-failed", member)
        yield replace(finding, remedy=Hint(finding.remedy, "\n", retry)) if is_about_job else finding
