"""Decide whether a report shows an outage, and which finding names the next command."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING

from hasteward.cli.render.hints import hint_lines
from hasteward.domain.report import Health, Severity
from hasteward.pipelines.repair.advice import CHOICE_FINDING

if TYPE_CHECKING:
    from hasteward_commands.triage.request import DiagnosisData, TriageData

_WORST_FIRST = (Severity.CRITICAL, Severity.WARNING, Severity.INFO)
_DISPLAYS = re.compile(r"kubectl (get|describe|logs|top|auth|\w+ status)\b")


def is_outage(data: TriageData) -> bool:
    """Whether the cluster is out of service: no primary is known to work.

    If the report names no primary, any working member is enough. While the database's operator is still
    recovering the cluster, the outage continues.
    """
    if data.healthy or not data.members:
        return False
    if data.recovering:
        return True
    working = {member.member for member in data.members if member.health in {Health.HEALTHY, Health.LAGGING}}
    if data.primaries:
        return working.isdisjoint(data.primaries)
    return not working


def worst_first(data: TriageData) -> list[DiagnosisData]:
    """Sort the findings by severity. Within a severity, the engine lists the most urgent finding first."""
    return sorted(data.diagnoses, key=lambda finding: _WORST_FIRST.index(Severity(finding.severity)))


def finding_to_act_on(data: TriageData) -> DiagnosisData:
    """Return the finding whose remedy comes next in an outage. The report must have a finding.

    The finding that asks a person to choose between repairs comes first. Otherwise a remedy that changes
    something (unseal, repair) is preferred to a remedy that only displays a log, after which triage would say
    the same again.
    """
    findings = worst_first(data)
    for finding in findings:
        if finding.id == CHOICE_FINDING:
            return finding
    for finding in findings:
        if _may_explain_outage(data, finding) and _commands(finding) and not only_displays(finding):
            return finding
    for finding in findings:
        if finding.remedy:
            return finding
    return findings[0]


def only_displays(finding: DiagnosisData) -> bool:
    """Whether the remedy has commands, and all of them only display something."""
    commands = _commands(finding)
    return bool(commands) and all(_DISPLAYS.match(command) for command in commands)


def _commands(finding: DiagnosisData) -> list[str]:
    """Return the commands in a finding's remedy, without the explanations."""
    return [text for label, text in hint_lines(finding.remedy) if label == "next"]


def _may_explain_outage(data: TriageData, finding: DiagnosisData) -> bool:
    """Return whether the finding may be the outage's cause: it is critical, or a warning about a member.

    A warning about the cluster's settings can wait, unless somebody has paused the automation.
    """
    if finding.severity == Severity.CRITICAL or data.maintenance:
        return True
    return finding.severity == Severity.WARNING and bool(finding.member)
