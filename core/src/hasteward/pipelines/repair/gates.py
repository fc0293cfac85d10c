"""Decide which members a repair may touch. Pure: a report and a request in, targets or a refusal out.

The rules are in docs/reference/guarantees.md. In short: data that may be the latest is never overwritten, and
if that cannot be determined, the repair refuses, even with --force. The one exception is an illegible member,
whose files were read but do not show how recent its data is: then a person may decide, and all files that are
overwritten are captured.
"""

from __future__ import annotations

from dataclasses import replace

from hasteward.domain.plan import GivenUp
from hasteward.domain.repair import RepairRequest, Target
from hasteward.domain.report import Assessment, Authority, Health, Remediation, TriageReport
from hasteward.domain.suggestion import Hint, Suggestion
from hasteward.pipelines.repair.choices import (
    candidate_requests,
    decide_forced_relief,
    describe_choice,
    format_choices,
)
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
from hasteward.pipelines.repair.promotion import decide_blind_promotion, decide_promotion

_MEMBER_REMEDIATIONS = frozenset({Remediation.RESTART, Remediation.REWIND, Remediation.RESEED})


def decide(report: TriageReport, request: RepairRequest) -> RepairDecision | GateRefusal:
    """Return the members that the requested repair may touch, or the reason why it is refused."""
    # `unrepaired` is the engine's reason for not repairing this kind of cluster at all.
    if report.unrepaired:
        finding = next((diagnosis for diagnosis in report.diagnoses if diagnosis.remedy), None)
        hint = (
            Hint(f"triage has found: {finding.summary}\n", finding.remedy)
            if finding
            else "there is nothing to do"
        )
        return GateRefusal(GateRule.UNSUPPORTED, report.unrepaired, hint)
    return decide_forced_relief(report, request) or _decide_by_authority(report, request)


def _decide_by_authority(report: TriageReport, request: RepairRequest) -> RepairDecision | GateRefusal:
    """Check what is known about the latest data, then decide on a promotion, all members or one member."""
    if report.authority is Authority.UNDETERMINABLE and report.illegible:
        return _decide_with_illegible(report, request)
    refusal = _cluster_gate(report, request)
    if refusal is not None:
        return refusal
    if request.promote is not None:
        return decide_promotion(report, request, request.promote)
    if request.instance is None:
        return _decide_all_members(report, request)
    return _decide_named_member(report, request, request.instance)


# --- the cluster ------------------------------------------------------------------------------------------


def _cluster_gate(report: TriageReport, request: RepairRequest) -> GateRefusal | None:
    """Refuse the repair if the state of the whole cluster does not allow it; otherwise return None.

    If it is unknown which member has the latest data, nothing is allowed. If the members have diverged, the
    primary is behind, or the majority is lost, the user has to name a member.
    """
    flags = report.cluster.flags
    names_member = request.instance is not None or request.promote is not None
    match report.authority:
        case Authority.UNDETERMINABLE:
            again = (
                Suggestion("repair", flags)
                if all_recovering(report)
                else Suggestion("triage", flags, deep=True)
            )
            return GateRefusal(
                GateRule.UNDETERMINABLE,
                f"{_waiting_prefix(report)}cannot tell which member has the latest data:"
                f" {report.authority_reason}; --force does not override this",
                report.hard_stop_remedy or again,
                needs_person=bool(report.hard_stop_remedy),
            )
        case Authority.DIVERGED if not names_member:
            no_primary = "" if report.primaries else ", and none accepts writes"
            refusal = GateRefusal(
                GateRule.DIVERGED,
                f"the members have diverged{no_primary}: {report.authority_reason}; choose whose data stays;"
                " the other members' data is captured first",
                Suggestion("triage", flags, deep=True),
            )
            return _with_choices(report, refusal)
        case Authority.LEADER_NOT_PRIMARY if not names_member:
            return GateRefusal(
                GateRule.LEADER_NOT_PRIMARY,
                f"the latest data is not on the primary: {report.authority_reason};"
                " promote the member that has it",
                _promote_command(report),
            )
        case Authority.MAJORITY_LOST if request.instance is None or not request.force:
            return _majority_refusal(report)
        case Authority.DIVERGED | Authority.LEADER_NOT_PRIMARY | Authority.MAJORITY_LOST | Authority.PROVABLE:
            return None


def _majority_refusal(report: TriageReport) -> GateRefusal:
    """Ask for the member to continue with, unless the engine knows what is left to do."""
    loss = f"{report.authority_reason}; commits that only they had are lost, and their number is unknown"
    if report.hard_stop_remedy:
        return GateRefusal(GateRule.MAJORITY_LOST, loss, report.hard_stop_remedy)
    flags = report.cluster.flags
    survivors = _survivors(report)
    return GateRefusal(
        GateRule.MAJORITY_LOST,
        f"{loss}; to continue without them, name the member to continue with: {format_members(survivors)}",
        Suggestion("repair", flags, instance=survivors[0].ordinal, force=True)
        if survivors
        else Suggestion("triage", flags, deep=True),
    )


def all_recovering(report: TriageReport) -> bool:
    """Return whether waiting will help: some members are unhealthy, and all of them are recovering."""
    working = {Health.HEALTHY, Health.LAGGING}
    unhealthy = [member for member in report.assessments if member.health not in working]
    return bool(unhealthy) and all(member.remediation is Remediation.WAIT for member in unhealthy)


def _waiting_prefix(report: TriageReport) -> str:
    """Return the start of a refusal that says which members to wait for, or "" if waiting will not help."""
    if not all_recovering(report):
        return ""
    names_by_reason: dict[str, list[str]] = {}
    for member in report.assessments:
        if member.remediation is Remediation.WAIT:
            names_by_reason.setdefault(member.reason, []).append(member.member)
    waits = [f"waiting for {', '.join(names)}: {reason}" for reason, names in names_by_reason.items()]
    return f"{'; '.join(waits)}; until then, "


def _with_choices(report: TriageReport, refusal: GateRefusal) -> GateRefusal:
    """Add to the refusal each ``--force`` repair that would pass the gates, as a choice for the user.

    The choices replace the refusal's hint, if there are any.
    """
    choices = []
    for request in candidate_requests(report):
        decision = decide(report, request)
        if isinstance(decision, RepairDecision):
            choices.append(describe_choice(report, request, decision.targets[0]))
    return replace(refusal, hint=format_choices(choices) or refusal.hint, choices=tuple(choices))


def _promote_command(report: TriageReport) -> str:
    """Return the command that promotes the member with the latest data, or a deep triage if it is unknown."""
    newest = [member for member in report.assessments if member.member in report.newest]
    flags = report.cluster.flags
    return (
        Suggestion("repair", flags, promote=newest[0].ordinal)
        if newest
        else Suggestion("triage", flags, deep=True)
    )


def _survivors(report: TriageReport) -> list[Assessment]:
    """Return the members from which the cluster can be bootstrapped."""
    return [member for member in report.assessments if member.remediation is Remediation.BOOTSTRAP]


def _decide_all_members(report: TriageReport, request: RepairRequest) -> RepairDecision | GateRefusal:
    """Decide a repair that names no member: each member gets the remediation that the triage recommends.

    If any volume is full, this run only frees space. A refusal for one member refuses the whole repair.
    """
    targets: list[Target] = []
    skipped: list[str] = []
    waiting: list[str] = []
    # Freeing space and starting a stopped cluster serve all members, so `leave` does not prevent them.
    left = [
        member
        for member in report.assessments
        if member.member in request.leave and member.remediation in _MEMBER_REMEDIATIONS
    ]
    skipped += [f"{member.member} is left to a later run: {member.reason}" for member in left]
    others = [member for member in report.assessments if member not in left]
    full_first = sorted(others, key=lambda member: member.remediation is not Remediation.RELIEF)
    for member in full_first:
        match member.remediation:
            case Remediation.RELIEF:
                return _decide_relief(report)
            case Remediation.NONE:
                skipped.append(_skip_message(report, member))
            case Remediation.WAIT:
                waiting.append(f"waiting for {member.member}: {member.reason}")
            case Remediation.BOOTSTRAP if _all_stopped(report):
                starter = _bootstrap_target(report, request, member)
                if isinstance(starter, GateRefusal):
                    return starter
                targets.append(starter)
            case Remediation.BOOTSTRAP | Remediation.PROMOTE:
                skipped.append(f"{member.member} bootstraps the cluster only if the majority is lost")
            case Remediation.RESTART | Remediation.REWIND | Remediation.RESEED:
                target = _checked_target(report, request, member, member.remediation)
                if isinstance(target, GateRefusal):
                    return target
                targets.append(target)
    # Restarts come first: the restarted members may be needed as donors for those that are overwritten. Then
    # those that are down: until they run, an operator may not recreate the pod of a member that we stop.
    down = {member.member for member in report.assessments if member.health is Health.DOWN}
    targets.sort(key=lambda target: (target.remediation.overwrites, target.member not in down))
    return RepairDecision(tuple(targets), tuple(skipped), tuple(waiting))


def _skip_message(report: TriageReport, member: Assessment) -> str:
    """Return the message about a member that is not treated: it joins a new cluster, or stays as it is."""
    starters = _survivors(report) if _all_stopped(report) else []
    if starters:
        return f"{member.member} joins the cluster that {starters[0].member} starts"
    outcome = f"is left unchanged: {member.reason}" if member.reason else "needs no repair"
    return f"{member.member} {outcome}"


def _all_stopped(report: TriageReport) -> bool:
    """Return whether the cluster is down (no primary), and it is proven which member has the latest data.

    That member can then start the cluster again without a decision by the user.
    """
    return report.authority is Authority.PROVABLE and not report.primaries


def _relief_target(member: Assessment) -> Target:
    """Return the member as a target for freeing space. That keeps its data, so no gate applies."""
    return Target(member.member, target_ordinal(member), member.remediation, member.reason)


def _decide_relief(report: TriageReport) -> RepairDecision:
    """Decide to free space on the full volumes, and to leave all other repairs to the next run.

    This includes the primary's volume, because the other members may need the primary to recover.
    """
    targets, waiting = [], []
    for member in report.assessments:
        match member.remediation:
            case Remediation.RELIEF:
                targets.append(_relief_target(member))
            case Remediation.NONE:
                pass
            case _:
                waiting.append(
                    f"{member.member} is left to the next run, unless it recovers: {member.reason}"
                )
    return RepairDecision(tuple(targets), (), tuple(waiting))


def _bootstrap_target(
    report: TriageReport, request: RepairRequest, member: Assessment
) -> Target | GateRefusal:
    """Return the member as the target that bootstraps a stopped cluster.

    The other members join it and lose any data that only they have (their "branch"). Their files are
    therefore saved ("captured") first, and a request to skip that is refused.
    """
    others = [other for other in report.assessments if other is not member and has_branch(other)]
    if others and skips_capture(request):
        return GateRefusal(
            GateRule.UNCAPTURED,
            f"{describe_data(others[0])} exists nowhere else, so it is always captured before {member.member}"
            " starts the cluster",
            "omit --no-escrow and --discard-branch",
        )
    return Target(
        member=member.member,
        ordinal=target_ordinal(member),
        remediation=Remediation.BOOTSTRAP,
        reason=member.reason,
        gives_up=GivenUp("; ".join(f"{describe_data(other)}; {CAPTURED}" for other in others)),
        captures=tuple(other.member for other in others),
    )


# --- files that give no position --------------------------------------------------------------------------


def _decide_with_illegible(report: TriageReport, request: RepairRequest) -> RepairDecision | GateRefusal:
    """Decide a repair when the files of some members do not show how recent their data is.

    No further reading would help, so the user may decide by naming a member with ``--force``. Nothing is
    overwritten without a capture.
    """
    ordinal = request.instance if request.promote is None else request.promote
    if ordinal is None or not request.force:
        refusal = GateRefusal(
            GateRule.UNDETERMINABLE,
            f"cannot tell which member has the latest data: {report.authority_reason}; the files of"
            f" {', '.join(report.illegible)} give no position, so only you can decide, with --force; files"
            " are captured before they are overwritten",
            Suggestion("triage", report.cluster.flags, deep=True),
            needs_person=True,
        )
        return _with_choices(report, refusal)
    member = find_member(report, ordinal)
    if isinstance(member, GateRefusal):
        return member
    if skips_capture(request):
        return GateRefusal(
            GateRule.UNCAPTURED,
            f"the position of {', '.join(report.illegible)} is unknown,"
            " so nothing is overwritten without a capture",
            "omit --no-escrow and --discard-branch",
        )
    if request.promote is not None:
        return decide_blind_promotion(report, member)
    target = _target_despite_illegible(report, request, member)
    return target if isinstance(target, GateRefusal) else RepairDecision((target,))


def _target_despite_illegible(
    report: TriageReport, request: RepairRequest, member: Assessment
) -> Target | GateRefusal:
    """Return the member that the user has named with ``--force`` as a target, or a gate's refusal.

    This is for a cluster with illegible members, whose files do not show how recent their data is. The named
    member is reseeded, unless it is legible and only needs space, a restart or a rewind. If it is
    overwritten, it is always captured first, unless it is known to have no files.
    """
    is_legible = member.member not in report.illegible
    if is_legible and member.remediation is Remediation.RELIEF:
        return _relief_target(member)
    avoids_reseed = is_legible and member.remediation in {Remediation.RESTART, Remediation.REWIND}
    target = _checked_target(
        report, request, member, member.remediation if avoids_reseed else Remediation.RESEED
    )
    if isinstance(target, GateRefusal) or not target.remediation.overwrites or (is_legible and member.blank):
        return target
    lost = GivenUp(f"{describe_data_at_risk(report, member)}; {CAPTURED}")
    return replace(target, capture=True, gives_up=lost)


# --- one member -------------------------------------------------------------------------------------------


def _decide_named_member(
    report: TriageReport, request: RepairRequest, ordinal: int
) -> RepairDecision | GateRefusal:
    """Decide the repair of the one member that the user has named with ``-i``."""
    member = find_member(report, ordinal)
    if isinstance(member, GateRefusal):
        return member
    if report.authority is Authority.MAJORITY_LOST:
        return _decide_survivor(report, request, member)
    only_frees_space = member.remediation is Remediation.RELIEF
    if report.authority is Authority.DIVERGED and not request.force and not only_frees_space:
        return GateRefusal(
            GateRule.DIVERGED,
            f"the members have diverged: {report.authority_reason};"
            f" overwriting {member.member} discards {describe_data(member)}",
            Suggestion("repair", report.cluster.flags, instance=ordinal, force=True),
        )
    unforced = None if request.force else _decide_without_overwriting(member)
    if unforced is not None:
        return unforced
    remediation = member.remediation
    if remediation not in {Remediation.RESTART, Remediation.REWIND}:
        remediation = Remediation.RESEED  # it was named, and is unhealthy or --force was given
    target = _checked_target(report, request, member, remediation)
    return target if isinstance(target, GateRefusal) else RepairDecision((target,))


def _decide_without_overwriting(member: Assessment) -> RepairDecision | None:
    """Decide for a member named without ``--force`` that only needs space or time, or is healthy.

    Return None for any other member, which has to pass the gates.
    """
    match member.remediation:
        case Remediation.RELIEF:
            return RepairDecision((_relief_target(member),))
        case Remediation.WAIT:
            return RepairDecision((), (), (f"waiting for {member.member}: {member.reason}",))
        case Remediation.NONE if member.health is Health.HEALTHY:
            return RepairDecision((), (f"{member.member} is healthy; --force overwrites it anyway",))
        case _:
            return None


def _decide_survivor(
    report: TriageReport, request: RepairRequest, member: Assessment
) -> RepairDecision | GateRefusal:
    """Decide whether the named member may bootstrap a cluster that has lost its majority.

    It may if no remaining member has more data. The remaining data is always captured first.
    """
    survivors = _survivors(report)
    if member not in survivors:
        return GateRefusal(
            GateRule.SURVIVOR,
            f"{member.member} does not have the latest of the remaining data; name a member that has it,"
            f" to continue with: {format_members(survivors)}",
            Suggestion("triage", report.cluster.flags),
        )
    if skips_capture(request):
        return GateRefusal(
            GateRule.UNCAPTURED,
            f"the remaining data of {report.cluster} exists nowhere else, so it is always captured first",
            "omit --no-escrow and --discard-branch",
        )
    lost = f"acknowledged commits that {member.member} does not have: {report.authority_reason}"
    target = Target(
        member=member.member,
        ordinal=target_ordinal(member),
        remediation=Remediation.BOOTSTRAP,
        reason=member.reason,
        capture=True,
        gives_up=GivenUp(lost),
    )
    return RepairDecision((target,))


def _checked_target(
    report: TriageReport, request: RepairRequest, member: Assessment, remediation: Remediation
) -> Target | GateRefusal:
    """Return the member as a target of `remediation`, or the refusal of the first safety check that fails.

    Overwriting a member loses its "branch": the data that no other member has. The target describes that
    loss, and says whether the member's files are saved ("captured") first.
    """
    for gate in (_primary_gate, _authority_gate, _donor_gate, _branch_gate):
        refusal = gate(report, request, member, remediation)
        if refusal is not None:
            return refusal
    overwritten = remediation.overwrites
    loses_branch = has_branch(member) and overwritten
    is_discarded = loses_branch and request.discard_branch == member.ordinal
    engine_wants_capture = member.capture and overwritten and request.escrow and not member.blank
    gives_up = ""
    if is_discarded:
        gives_up = GivenUp(f"{describe_data(member)}; NOT captured", "--discard-branch")
    elif loses_branch:
        gives_up = GivenUp(f"{describe_data(member)}; {CAPTURED}")
    return Target(
        member=member.member,
        ordinal=target_ordinal(member),
        remediation=remediation,
        reason=member.reason or ("--force was given" if request.force else "it was named with -i"),
        capture=(loses_branch or engine_wants_capture) and not is_discarded,
        gives_up=gives_up,
    )


def _primary_gate(
    report: TriageReport, request: RepairRequest, member: Assessment, remediation: Remediation
) -> GateRefusal | None:
    """Refuse to overwrite or restart the primary, because that would be a failover.

    The exception is a primary that the user has named, and whose role another member with the latest data
    takes over first. Freeing space on the primary does not go through this gate.
    """
    named = request.instance is not None and request.instance == member.ordinal
    if member.member not in report.primaries or (named and _can_switch_over(report, member.member)):
        return None
    return GateRefusal(
        GateRule.PRIMARY,
        f"{member.member} is the primary or about to become it, so a repair never touches it ({remediation});"
        " --force does not override this",
        Suggestion("triage", report.cluster.flags, deep=True),
    )


def _can_switch_over(report: TriageReport, primary: str) -> bool:
    """Return whether the repair of this primary can begin with a switchover that loses nothing."""
    # `donors` are healthy members. `switchable` are the primaries that the engine can switch over.
    successors = (set(report.donors) & set(report.newest)) - {primary}
    return report.authority is Authority.PROVABLE and primary in report.switchable and bool(successors)


def _authority_gate(
    report: TriageReport, _request: RepairRequest, member: Assessment, remediation: Remediation
) -> GateRefusal | None:
    """Refuse to overwrite the only member with the latest data, even with ``--force``.

    If the latest data is not on the primary, the same holds for every member that has data which the primary
    lacks: the copy would come from a primary that has to be replaced.
    """
    is_only_newest = report.newest == (member.member,)
    has_newer_data = has_branch(member) or member.member in report.newest
    is_ahead_of_primary = _primary_lacks_data(report, member) and has_newer_data
    if not remediation.overwrites or not (is_only_newest or is_ahead_of_primary):
        return None
    reason = (
        "is the only member with the latest data" if is_only_newest else "has data that the primary lacks"
    )
    return GateRefusal(
        GateRule.AUTHORITY,
        f"{member.member} {reason}, so it is never overwritten, even with --force; promote it instead",
        Suggestion("repair", report.cluster.flags, promote=member.ordinal, force=bool(report.illegible)),
    )


def _primary_lacks_data(report: TriageReport, member: Assessment) -> bool:
    """Return whether the latest data is known not to be on the primary, for the decision about `member`.

    If the files of some members do not show how recent their data is (they are illegible), the authority is
    undeterminable, but `report.newest` still ranks the other members. That ranking is used only if `member`
    is one of those others.
    """
    if report.authority is Authority.UNDETERMINABLE and member.member not in report.illegible:
        # An empty `newest` means that no member is proven to have the latest data.
        return bool(report.newest) and not set(report.newest) & set(report.primaries)
    return report.authority is Authority.LEADER_NOT_PRIMARY


def _donor_gate(
    report: TriageReport, _request: RepairRequest, member: Assessment, remediation: Remediation
) -> GateRefusal | None:
    """Refuse to overwrite a member if there is no other healthy member to copy the data from."""
    others = [donor for donor in report.donors if donor != member.member]
    if not remediation.overwrites or others:
        return None
    rule = GateRule.ONLY_BRANCH if report.authority is Authority.DIVERGED else GateRule.NO_DONOR
    return GateRefusal(
        rule,
        f"there is no healthy member that {member.member} could be copied from",
        Suggestion("triage", report.cluster.flags, deep=True),
    )


def _branch_gate(
    report: TriageReport, request: RepairRequest, member: Assessment, remediation: Remediation
) -> GateRefusal | None:
    """Refuse to lose commits that only this member has, unless they are captured or explicitly discarded.

    A ``--discard-branch`` that names another member is refused too.
    """
    discarded = request.discard_branch
    if discarded is not None and discarded != member.ordinal:
        return GateRefusal(
            GateRule.DISCARD_OTHER,
            f"--discard-branch names member {discarded}, but this repair is about {member.member}",
            # Either number may be mistyped, so no command is printed that overwrites a member.
            Hint(
                Suggestion("triage", report.cluster.flags),
                "   (check both numbers; without --discard-branch, the member's data is saved first)",
            ),
        )
    loses_branch = remediation.overwrites and has_branch(member)
    if not loses_branch or request.escrow or discarded is not None:
        return None
    return GateRefusal(
        GateRule.UNCAPTURED,
        f"--no-escrow would lose {describe_data(member)}, which no other member has",
        f"omit --no-escrow, or confirm the loss with --discard-branch {member.ordinal}",
    )
