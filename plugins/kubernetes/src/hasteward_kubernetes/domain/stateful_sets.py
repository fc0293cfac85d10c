"""Explain in a triage report why members of a StatefulSet do not run. Pure."""

from __future__ import annotations

import itertools
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any

from hasteward.domain.report import Assessment, Diagnosis, Health, Severity, TriageReport
from hasteward.domain.suggestion import Suggestion, kubectl
from hasteward_kubernetes.domain.holdups import Holdup, HoldupKind, Workload, with_changes, with_findings
from hasteward_kubernetes.domain.recreation import declared_pods, why_not_recreated


@dataclass(frozen=True, slots=True)
class FindingIds:
    """The ids of an engine's findings about a member: it is held up, is being replaced, or just is down.

    `by_kind` has the ids that some kinds of holdups have instead of `missing`.
    """

    missing: str
    starting: str
    down: str
    by_kind: Mapping[HoldupKind, str] = field(default_factory=dict)


def with_stateful_set(
    report: TriageReport,
    stateful_set: Mapping[str, Any],
    workload: Workload,
    ids: FindingIds,
    changes: Mapping[str, str],
) -> TriageReport:
    """Name what holds up each unhealthy member, or mark it as being made or replaced.

    The members are named as the pods of `stateful_set`. `changes` describes members of which the engine knows
    that they are being made. No assessment's health or remediation changes, so repairs stay as they are.
    """
    changes = dict(changes)
    for member in report.assessments:
        name = member.member
        if member.health is Health.HEALTHY:
            continue
        awaited = _awaited_pod(stateful_set, workload, name)
        if holdup := _holdup(stateful_set, workload, name, awaited):
            changes.pop(name, None)
            report = _with_holdup(report, member, holdup, ids)
        elif name in workload.pods and (change := workload.replacement(name)):
            changes.setdefault(name, change)
        elif awaited in changes:
            changes[name] = f"{name} will be created after {awaited}"
    damaged = {member.member for member in report.assessments if member.remediation.overwrites}
    changes = {name: change for name, change in changes.items() if name not in damaged}
    return with_changes(_with_starts(report, changes, ids), changes)


def _awaited_pod(stateful_set: Mapping[str, Any], workload: Workload, name: str) -> str:
    """Return the pod that must be ready before the controller creates the pod `name`; "" if there is none."""
    if name in workload.pods:
        return ""
    obstacle = why_not_recreated(stateful_set, workload.pods, name, workload.now)
    return obstacle.awaited if obstacle else ""


def _holdup(stateful_set: Mapping[str, Any], workload: Workload, name: str, awaited: str) -> Holdup | None:
    """Return what keeps the pod `name` from being created or from starting, if that is known."""
    if name in workload.pods:
        return workload.pod_holdup(name)
    if awaited or name not in declared_pods(stateful_set):
        return None
    if quota := quota_holdup(stateful_set, workload, name):
        return quota
    # The controller creates a pod at once. If that is refused, only its Event FailedCreate says why.
    owner = stateful_set["metadata"]["name"]
    describe = kubectl(f"describe statefulset {owner} -n {workload.namespace}")
    text = f"StatefulSet {owner} has not created its pod"
    return workload.with_quota_note(Holdup(HoldupKind.OTHER, text, describe))


def quota_holdup(stateful_set: Mapping[str, Any], workload: Workload, name: str) -> Holdup | None:
    """Return the holdup if a quota has no room for the missing pod `name` of `stateful_set`."""
    spec = stateful_set["spec"]
    templates = spec.get("volumeClaimTemplates") or ()
    claims = {f"{template['metadata']['name']}-{name}": template.get("spec") or {} for template in templates}
    return workload.quota_holdup(pod=spec["template"]["spec"], claims=claims)


def _with_holdup(report: TriageReport, member: Assessment, holdup: Holdup, ids: FindingIds) -> TriageReport:
    """Add the finding about a holdup. It replaces "is down", unless the member's data needs a repair too."""
    finding = holdup.finding(ids.by_kind.get(holdup.kind, ids.missing), member.member)
    lesser = [finding.id] if member.remediation.overwrites else [finding.id, ids.down]
    return with_findings(report, [finding], instead_of=[(lesser_id, member.member) for lesser_id in lesser])


def _with_starts(report: TriageReport, changes: Mapping[str, str], ids: FindingIds) -> TriageReport:
    """Replace "is down" for the members that are being made or replaced, unless no member is healthy."""
    if not any(member.health is Health.HEALTHY for member in report.assessments):
        return report
    alerts = [finding for finding in report.diagnoses if finding.severity is Severity.CRITICAL]
    down = [finding.member for finding in alerts if finding.id == ids.down and finding.member in changes]
    if not down:
        return report
    triage = Suggestion("triage", report.cluster.flags)
    findings = [
        Diagnosis(ids.starting, Severity.INFO, f"{changes[name]}; no repair is needed", (), triage, name)
        for name in down
    ]
    # The engine's own finding about a holdup knows no grace.
    premature = itertools.product((ids.down, *ids.by_kind.values()), down)
    return with_findings(report, findings, instead_of=list(premature))
