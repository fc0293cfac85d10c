"""Decide whether the data of a member may become that of the cluster (``repair --promote N``). Pure.

The member has to have the latest data. If the members have diverged, the user chooses whose data stays, with
--force, and the branches of all others are captured first.
"""

from __future__ import annotations

from hasteward.domain.plan import GivenUp
from hasteward.domain.repair import RepairRequest, Target
from hasteward.domain.report import Assessment, Authority, Remediation, TriageReport
from hasteward.domain.suggestion import Suggestion
from hasteward.pipelines.repair.decision import (
    CAPTURED,
    GateRefusal,
    GateRule,
    RepairDecision,
    describe_data,
    describe_data_at_risk,
    find_member,
    format_members,
    has_branch,
    skips_capture,
    target_ordinal,
)


def decide_promotion(
    report: TriageReport, request: RepairRequest, ordinal: int
) -> RepairDecision | GateRefusal:
    """Return the decision to promote member `ordinal`, or the reason why it is not promoted.

    The caller has already ruled out a report whose authority is undeterminable.
    """
    member = find_member(report, ordinal)
    if isinstance(member, GateRefusal):
        return member
    if report.authority is Authority.PROVABLE and report.primaries:
        return RepairDecision((), (f"{report.primaries[0]} is the primary and has the latest data",))
    losing_data = _members_with_other_data(report, member)
    for gate in (_newest_gate, _choice_gate, _capture_gate):
        refusal = gate(report, request, member, losing_data)
        if refusal is not None:
            return refusal
    lost = "; ".join(describe_data(other) for other in losing_data)
    also_saved = _extra_captures(report, member, losing_data) if request.escrow else []
    target = Target(
        member=member.member,
        ordinal=ordinal,
        remediation=Remediation.PROMOTE,
        reason=f"its data was chosen with --promote {ordinal}",
        # Its own files are saved first if it has data that no other member has (a "branch").
        capture=has_branch(member),
        gives_up=GivenUp(f"{lost}; {CAPTURED}") if lost else "",
        # the other members whose files are saved first
        captures=tuple(other.member for other in losing_data + also_saved),
    )
    return RepairDecision((target,))


def decide_blind_promotion(report: TriageReport, member: Assessment) -> RepairDecision | GateRefusal:
    """Decide ``--promote N --force`` when some members cannot be compared with the rest.

    The files of those members (`report.illegible`) do not show how recent their data is, so the user's choice
    of `member` is accepted unless it is proven to be behind. The decision names every member that may lose
    data, so that its files are saved in the repository ("captured") first.
    """
    position_is_known = member.member not in report.illegible
    is_newest = position_is_known and member.member in report.newest
    # `blank`: it has no files. A "branch" is data that no other member has. Without a branch, a member
    # counts as behind only if some member is proven to have the latest data (`report.newest` is not empty).
    has_no_unique_data = member.blank or (report.newest and not has_branch(member))
    if position_is_known and not is_newest and has_no_unique_data:  # proven to be behind
        return _not_newest(report, member)

    def loses_nothing(other: Assessment) -> bool:
        """Return whether `other` is proven to have no data that the promoted member lacks."""
        if other.member in report.illegible or has_branch(other):
            return False
        return is_newest or other.blank

    at_risk = [other for other in report.assessments if other is not member and not loses_nothing(other)]
    losses = [describe_data_at_risk(report, other) for other in at_risk if not other.blank]
    if losses:
        losses.append(CAPTURED)
    emptied = [other.member for other in at_risk if other.blank]
    losses += [f"any commits that only {name} had, whose files are gone" for name in emptied]
    target = Target(
        member=member.member,
        ordinal=target_ordinal(member),
        remediation=Remediation.PROMOTE,
        reason=f"its data was chosen with --promote {member.ordinal}",
        # whether the promoted member's own files are saved first
        capture=has_branch(member) or not position_is_known,
        gives_up=GivenUp("; ".join(losses)),
        # the other members whose files are saved first
        captures=tuple(other.member for other in at_risk + _extra_captures(report, member, at_risk)),
    )
    return RepairDecision((target,))


def _extra_captures(report: TriageReport, member: Assessment, captured: list[Assessment]) -> list[Assessment]:
    """Return further members to capture before `member` is promoted, besides those already in `captured`.

    They have no commits of their own, but the engine's triage asks for their files to be saved.
    """
    wanted = [other for other in report.assessments if other.capture and not other.blank]
    return [other for other in wanted if other is not member and other not in captured]


def _members_with_other_data(report: TriageReport, member: Assessment) -> list[Assessment]:
    """Return the members that lose data if `member` is promoted, because they have commits that it lacks."""
    if report.authority is Authority.LEADER_NOT_PRIMARY:
        return []  # the latest data includes that of all others
    with_same_data = () if report.authority is Authority.DIVERGED else report.newest
    return [
        other
        for other in report.assessments
        if other is not member and has_branch(other) and other.member not in with_same_data
    ]


def _newest_gate(
    report: TriageReport, _request: RepairRequest, member: Assessment, _others: list[Assessment]
) -> GateRefusal | None:
    """Refuse to promote a member without the latest data, even with ``--force``.

    If the members have diverged, none has all the data, so any member passes.
    """
    if report.authority is Authority.DIVERGED or member.member in report.newest:
        return None
    return _not_newest(report, member)


def _not_newest(report: TriageReport, member: Assessment) -> GateRefusal:
    """Return the refusal to promote a member that is behind, which names the members with the latest data."""
    newest = [other for other in report.assessments if other.member in report.newest]
    flags = report.cluster.flags

    return GateRefusal(
        GateRule.NOT_NEWEST,
        f"{member.member} does not have the latest data, so it is never promoted, even with --force;"
        f" these have it: {format_members(newest)}",
        Suggestion("repair", flags, promote=newest[0].ordinal, force=bool(report.illegible))
        if newest
        else Suggestion("triage", flags, deep=True),
    )


def _choice_gate(
    report: TriageReport, request: RepairRequest, member: Assessment, others: list[Assessment]
) -> GateRefusal | None:
    """Require ``--force`` for a promotion that decides whose data stays, because only the user can do that.

    This applies if the members have diverged, or if there is no primary and `others` have data that the
    promoted member lacks.
    """
    diverged = report.authority is Authority.DIVERGED
    if request.force or not (diverged or (others and not report.primaries)):
        return None
    lost = "; ".join(describe_data(other) for other in others) or "nothing that is known"
    why = f"the members have diverged: {report.authority_reason}; " if diverged else ""
    return GateRefusal(
        GateRule.DIVERGED,
        f"{why}promoting {member.member} gives up {lost}",
        Suggestion("repair", report.cluster.flags, promote=member.ordinal, force=True),
    )


def _capture_gate(
    _report: TriageReport, request: RepairRequest, member: Assessment, others: list[Assessment]
) -> GateRefusal | None:
    """Refuse to skip the capture if `member` or any of the `others` has data that exists nowhere else."""
    with_branch = [candidate for candidate in (member, *others) if has_branch(candidate)]
    if not with_branch or not skips_capture(request):
        return None
    return GateRefusal(
        GateRule.UNCAPTURED,
        f"{describe_data(with_branch[0])} exists nowhere else, so it is always captured before a promotion",
        "omit --no-escrow and --discard-branch",
    )
