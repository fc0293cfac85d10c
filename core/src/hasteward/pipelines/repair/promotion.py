"""Decide whether the data of a member may become that of the cluster (``repair --promote N``). Pure.

The member has to have the latest data. If the members have diverged, the user chooses whose data stays, with
--force, and the branches of all others are captured first.
"""

from __future__ import annotations

from hasteward.domain.repair import RepairRequest, Target
from hasteward.domain.report import Assessment, Authority, Remediation, TriageReport
from hasteward.pipelines.repair.decision import (
    Decision,
    Refusal,
    Rule,
    at_stake,
    find_member,
    has_branch,
    holdings,
    listed,
)


def decide_promotion(report: TriageReport, request: RepairRequest, ordinal: int) -> Decision | Refusal:
    """The member as the target, or why it is not promoted. The report is not undeterminable."""
    member = find_member(report, ordinal)
    if isinstance(member, Refusal):
        return member
    if report.authority is Authority.PROVABLE and report.primaries:
        return Decision((), (f"{report.primaries[0]} is the primary and has the latest data",))
    others = _branches(report, member)
    for gate in (_newest_gate, _choice_gate, _capture_gate):
        closed = gate(report, request, member, others)
        if closed is not None:
            return closed
    lost = "; ".join(holdings(one) for one in others)
    escrowed = _escrowed(report, member, others) if request.escrow else []
    target = Target(
        member=member.member,
        ordinal=ordinal,
        remediation=Remediation.PROMOTE,
        reason=f"its data was chosen with --promote {ordinal}",
        capture=has_branch(member),
        gives_up=f"{lost}; captured first" if lost else "",
        captures=tuple(other.member for other in (*others, *escrowed)),
    )
    return Decision((target,))


def decide_blind_promotion(report: TriageReport, member: Assessment) -> Decision | Refusal:
    """A promotion with --force although members are illegible. Only those that are proven to be able to
    follow the member are not captured.
    """
    legible = member.member not in report.illegible
    leads = legible and member.member in report.newest
    if legible and not leads and (member.blank or (report.newest and not has_branch(member))):
        return _not_newest(report, member)
    others = [
        one
        for one in report.assessments
        if one is not member
        and (one.member in report.illegible or has_branch(one) or not (leads or one.blank))
    ]
    lost = "; ".join(at_stake(report, one) for one in others)
    target = Target(
        member=member.member,
        ordinal=-1 if member.ordinal is None else member.ordinal,
        remediation=Remediation.PROMOTE,
        reason=f"its data was chosen with --promote {member.ordinal}",
        capture=has_branch(member) or not legible,
        gives_up=f"{lost}; captured first" if lost else "",
        captures=tuple(other.member for other in (*others, *_escrowed(report, member, others))),
    )
    return Decision((target,))


def _escrowed(report: TriageReport, member: Assessment, captured: list[Assessment]) -> list[Assessment]:
    """Return the other members whose files the engine wants saved although they have no branch."""
    wanted = [other for other in report.assessments if other.capture and not other.blank]
    return [other for other in wanted if other is not member and other not in captured]


def _branches(report: TriageReport, member: Assessment) -> list[Assessment]:
    """The others with data that the member lacks."""
    if report.authority is Authority.LEADER_NOT_PRIMARY:
        return []  # the latest data includes that of all others
    same = () if report.authority is Authority.DIVERGED else report.newest
    return [
        one for one in report.assessments if one is not member and has_branch(one) and one.member not in same
    ]


def _newest_gate(
    report: TriageReport, _request: RepairRequest, member: Assessment, _others: list[Assessment]
) -> Refusal | None:
    """Where it is known who has the latest data, nobody else is promoted, even with --force."""
    if report.authority is Authority.DIVERGED or member.member in report.newest:
        return None
    return _not_newest(report, member)


def _not_newest(report: TriageReport, member: Assessment) -> Refusal:
    fit = [one for one in report.assessments if one.member in report.newest]
    names = report.cluster.flags
    force = " --force" if report.illegible else ""
    return Refusal(
        Rule.NOT_NEWEST,
        f"{member.member} does not have the latest data, so it is never promoted, even with --force;"
        f" these have it: {listed(fit)}",
        f"hasteward repair {names} --promote {fit[0].ordinal}{force}"
        if fit
        else f"hasteward triage {names} --deep",
    )


def _choice_gate(
    report: TriageReport, request: RepairRequest, member: Assessment, others: list[Assessment]
) -> Refusal | None:
    """Only the user can decide whose data stays, also if no member accepts writes and others may have data
    that the promoted one lacks.
    """
    diverged = report.authority is Authority.DIVERGED
    if request.force or not (diverged or (others and not report.primaries)):
        return None
    lost = "; ".join(holdings(one) for one in others) or "nothing that is known"
    why = f"the members have diverged: {report.authority_reason}; " if diverged else ""
    return Refusal(
        Rule.DIVERGED,
        f"{why}promoting {member.member} gives up {lost}",
        f"hasteward repair {report.cluster.flags} --promote {member.ordinal} --force",
    )


def _capture_gate(
    _report: TriageReport, request: RepairRequest, member: Assessment, others: list[Assessment]
) -> Refusal | None:
    """Data that only one member has is always captured first."""
    own = [one for one in (member, *others) if has_branch(one)]
    if not own or (request.escrow and request.discard_branch is None):
        return None
    return Refusal(
        Rule.UNCAPTURED,
        f"{holdings(own[0])} exists nowhere else, so it is always captured before a promotion",
        "omit --no-escrow and --discard-branch",
    )
