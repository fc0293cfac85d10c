"""Which members a capture saves, and in which order. Pure."""

from __future__ import annotations

from hasteward.domain.errors import InvalidInput
from hasteward.domain.plan import Plan, Step
from hasteward.domain.report import Assessment, Health, TriageReport
from hasteward.domain.suggestion import Suggestion

#: the codes with which an engine says that a server is using the files
_FILES_IN_USE = frozenset({"capture.running", "capture.moved"})


def members_to_capture(report: TriageReport, instance: int | None) -> list[Assessment]:
    """Return all members, or only member `instance`. Raise InvalidInput if there is no such member.

    Healthy members come last: the database's operator may overwrite any other member at any moment.
    """
    cluster = report.cluster
    members = [member for member in report.assessments if member.ordinal is not None]
    if not members:
        raise InvalidInput(
            f"{cluster} has no members that could be captured one by one",
            hint=Suggestion("backup", cluster.flags),
            code="capture.no_members",
        )
    if instance is None:
        return sorted(members, key=lambda member: (member.branch is None, member.health is Health.HEALTHY))
    named = [member for member in members if member.ordinal == instance]
    if not named:
        known = ", ".join(str(member.ordinal) for member in members)
        raise InvalidInput(
            f"there is no member {instance}, only {known}",
            hint=Suggestion("triage", cluster.flags),
            code="member.unknown",
        )
    return named


def capture_plan(report: TriageReport, members: list[Assessment]) -> Plan:
    """Return the plan that captures these members."""
    steps = [
        Step(f"dump {member.member}, or save its files if its server is stopped (type=diverged)")
        for member in members
        if not member.blank
    ]
    empty = [f"{member.member} has no data" for member in members if member.blank]
    title = f"capture the members of {report.cluster.namespace}/{report.cluster.name}"
    return Plan(title, tuple(steps), notes=(*empty, "no server is stopped or started"))


def needs_stop(code: str) -> bool:
    """Return whether a member whose capture failed with this error `code` could be captured after a stop."""
    return code in _FILES_IN_USE
