"""Summarize the result of a triage: one word, and the reason."""

from __future__ import annotations

from enum import StrEnum
from typing import TYPE_CHECKING

from hasteward.domain.report import Authority, Health, Severity

if TYPE_CHECKING:
    from hasteward_commands.triage.request import DiagnosisData, MemberData, TriageData


class TriageState(StrEnum):
    """The state of a cluster."""

    HEALTHY = "healthy"
    #: nothing is wrong but that members are being made or replaced, as in scaling or a rollout
    CHANGING = "changing"
    UNHEALTHY = "unhealthy"
    SPLIT_BRAIN = "split-brain"
    #: triage could not determine the cluster's health
    UNKNOWN = "unknown"
    #: triage has failed
    UNREAD = "unread"
    #: the engine does not support triage
    UNTRIAGED = "untriaged"


def state_and_reason(report: TriageData) -> tuple[TriageState, str]:
    """Return the cluster's state in one word, and the reason, which is "" for a healthy cluster.

    The state is UNKNOWN if triage could not locate the latest data but saw no actual fault.
    """
    if report.healthy:
        return TriageState.HEALTHY, ""
    critical = [finding for finding in report.diagnoses if finding.severity == Severity.CRITICAL]
    unhealthy = [member for member in report.members if member.health != Health.HEALTHY]
    reason = _main_reason(report, critical, unhealthy)
    if report.authority == Authority.DIVERGED:
        return TriageState.SPLIT_BRAIN, reason
    unexplained = [member for member in unhealthy if not member.changing]
    # The data of a member that is starting cannot be read, which leaves the authority open.
    is_undisputed = report.authority in {Authority.PROVABLE, Authority.UNDETERMINABLE}
    if unhealthy and is_undisputed and not (unexplained or critical or report.recovering):
        return TriageState.CHANGING, "; ".join(dict.fromkeys(member.changing for member in unhealthy))
    has_seen_fault = critical or any(member.health != Health.UNDETERMINABLE for member in unexplained)
    if report.authority == Authority.UNDETERMINABLE and not has_seen_fault:
        return TriageState.UNKNOWN, reason
    return TriageState.UNHEALTHY, reason


def _main_reason(report: TriageData, critical: list[DiagnosisData], unhealthy: list[MemberData]) -> str:
    """Return one line on why a cluster is not healthy.

    That is the first critical finding. Without one, it is why the primary is not proven to have the latest
    data, or else the health of each unhealthy member.
    """
    if critical:
        first = critical[0]
        return first.summary if first.member in first.summary else f"{first.member}: {first.summary}"
    if report.authority != Authority.PROVABLE:
        return report.authority_reason
    return "; ".join(f"{member.member} is {member.health}" for member in unhealthy)
