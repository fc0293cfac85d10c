"""Summarize the result of a triage: one word, and the reason."""

from __future__ import annotations

from enum import StrEnum
from typing import TYPE_CHECKING

from hasteward.domain.report import Authority, Health, Severity

if TYPE_CHECKING:
    from hasteward.builtin.triage.request import TriageData


class TriageState(StrEnum):
    """The state of a cluster."""

    HEALTHY = "healthy"
    UNHEALTHY = "unhealthy"
    SPLIT_BRAIN = "split-brain"
    #: triage could not determine it
    UNKNOWN = "unknown"
    #: triage has failed
    UNREAD = "unread"
    #: the engine does not support triage
    UNTRIAGED = "untriaged"


def verdict(found: TriageData) -> tuple[TriageState, str]:
    """The state and the reason, "" if the cluster is healthy. The reason is the first critical diagnosis, or
    why the latest data could not be located, or else the unhealthy members.
    """
    if found.healthy:
        return TriageState.HEALTHY, ""
    critical = next((one for one in found.diagnoses if one.severity == Severity.CRITICAL), None)
    unhealthy = [one for one in found.members if one.health != Health.HEALTHY]
    if critical:
        reason = (
            critical.summary
            if critical.member in critical.summary
            else f"{critical.member}: {critical.summary}"
        )
    elif found.authority != Authority.PROVABLE:
        reason = found.authority_reason
    else:
        reason = "; ".join(f"{one.member} is {one.health}" for one in unhealthy)
    if found.authority == Authority.DIVERGED:
        return TriageState.SPLIT_BRAIN, reason
    seen = critical or any(one.health != Health.UNDETERMINABLE for one in unhealthy)
    known = seen or found.authority != Authority.UNDETERMINABLE
    return TriageState.UNHEALTHY if known else TriageState.UNKNOWN, reason
