"""Decide which members a repair may touch. Pure: a report and a request in, targets or a refusal out.

The rules are in docs/explanation/promises.md. In short: data that may be the latest is never overwritten, and
if that cannot be determined, the repair refuses, even with --force. The one exception is that of
`TriageReport.illegible`: a person may decide, and all files that are overwritten are captured.
"""

from __future__ import annotations

from dataclasses import replace

from hasteward.domain.repair import RepairRequest, Target
from hasteward.domain.report import Assessment, Authority, Health, Remediation, TriageReport
from hasteward.pipelines.repair.choices import candidates, choice, decide_forced_relief, offered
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
from hasteward.pipelines.repair.promotion import decide_blind_promotion, decide_promotion


def decide(report: TriageReport, request: RepairRequest) -> Decision | Refusal:
    """Which members the request may touch, given the report."""
    if report.unrepaired:
        found = next((one for one in report.diagnoses if one.remedy), None)
        hint = f"triage has found: {found.summary}\n{found.remedy}" if found else "there is nothing to do"
        return Refusal(Rule.UNSUPPORTED, report.unrepaired, hint)
    return decide_forced_relief(report, request) or _by_authority(report, request)


def _by_authority(report: TriageReport, request: RepairRequest) -> Decision | Refusal:
    if report.authority is Authority.UNDETERMINABLE and report.illegible:
        return _with_illegible(report, request)
    closed = _cluster_gate(report, request)
    if closed is not None:
        return closed
    if request.promote is not None:
        return decide_promotion(report, request, request.promote)
    if request.instance is None:
        return _untargeted(report, request)
    return _targeted(report, request, request.instance)


# --- the cluster ------------------------------------------------------------------------------------------


def _cluster_gate(report: TriageReport, request: RepairRequest) -> Refusal | None:
    """Rules about the cluster as a whole."""
    names = report.cluster.flags
    named = request.instance is not None or request.promote is not None
    match report.authority:
        case Authority.UNDETERMINABLE:
            return Refusal(
                Rule.UNDETERMINABLE,
                f"{_waits(report)}cannot tell which member has the latest data: {report.authority_reason};"
                " --force does not override this",
                f"hasteward repair {names}" if all_recovering(report) else f"hasteward triage {names} --deep",
            )
        case Authority.DIVERGED if not named:
            idle = "" if report.primaries else ", and none accepts writes"
            refusal = Refusal(
                Rule.DIVERGED,
                f"the members have diverged{idle}: {report.authority_reason}; choose whose data stays;"
                " that of the others is captured first",
                f"hasteward triage {names} --deep",
            )
            return _with_choices(report, refusal)
        case Authority.LEADER_NOT_PRIMARY if not named:
            return Refusal(
                Rule.LEADER_NOT_PRIMARY,
                f"the latest data is not on the primary: {report.authority_reason};"
                " promote the member that has it",
                _promote_command(report),
            )
        case Authority.MAJORITY_LOST if request.instance is None or not request.force:
            fit = _survivors(report)
            return Refusal(
                Rule.MAJORITY_LOST,
                f"{report.authority_reason}; commits that only they had are lost, and their number is"
                f" unknown; to continue without them, name the member to continue with: {listed(fit)}",
                f"hasteward repair {names} -i {fit[0].ordinal} --force"
                if fit
                else f"hasteward triage {names} --deep",
            )
        case Authority.DIVERGED | Authority.LEADER_NOT_PRIMARY | Authority.MAJORITY_LOST | Authority.PROVABLE:
            return None


def all_recovering(report: TriageReport) -> bool:
    """Whether waiting will help: all members that are not healthy are recovering."""
    well = {Health.HEALTHY, Health.LAGGING}
    unwell = [one for one in report.assessments if one.health not in well]
    return bool(unwell) and all(one.remediation is Remediation.WAIT for one in unwell)


def _waits(report: TriageReport) -> str:
    """What to wait for, if that helps. It is the first thing that a person needs to know."""
    if not all_recovering(report):
        return ""
    reasons: dict[str, list[Assessment]] = {}
    for one in report.assessments:
        if one.remediation is Remediation.WAIT:
            reasons.setdefault(one.reason, []).append(one)
    waits = (f"waiting for {', '.join(one.member for one in group)}: {why}" for why, group in reasons.items())
    return f"{'; '.join(waits)}; until then, "


def _with_choices(report: TriageReport, refusal: Refusal) -> Refusal:
    """The refusal with every choice that the gates allow, if there is any. It prefers none."""
    decided = [(request, decide(report, request)) for request in candidates(report)]
    choices = tuple(
        choice(report, request, found.targets[0]) for request, found in decided if isinstance(found, Decision)
    )
    return replace(refusal, hint=offered(choices) or refusal.hint, choices=choices)


def _promote_command(report: TriageReport) -> str:
    """The command that promotes the member with the latest data; a deep triage if that is not known."""
    found = [one for one in report.assessments if one.member in report.newest]
    names = report.cluster.flags
    return (
        f"hasteward repair {names} --promote {found[0].ordinal}"
        if found
        else f"hasteward triage {names} --deep"
    )


def _survivors(report: TriageReport) -> list[Assessment]:
    """The members that can start the cluster anew."""
    return [one for one in report.assessments if one.remediation is Remediation.BOOTSTRAP]


def _untargeted(report: TriageReport, request: RepairRequest) -> Decision | Refusal:
    targets: list[Target] = []
    skipped: list[str] = []
    waiting: list[str] = []
    for member in sorted(report.assessments, key=lambda one: one.remediation is not Remediation.RELIEF):
        match member.remediation:
            case Remediation.RELIEF:
                return _relief(report)
            case Remediation.NONE:
                skipped.append(_untreated(report, member))
            case Remediation.WAIT:
                waiting.append(f"waiting for {member.member}: {member.reason}")
            case Remediation.BOOTSTRAP if _all_stopped(report):
                starter = _starter(report, request, member)
                if isinstance(starter, Refusal):
                    return starter
                targets.append(starter)
            case Remediation.BOOTSTRAP | Remediation.PROMOTE:
                skipped.append(f"{member.member} starts the cluster anew only if the majority is lost")
            case Remediation.RESTART | Remediation.REWIND | Remediation.RESEED:
                found = _target(report, request, member, member.remediation)
                if isinstance(found, Refusal):
                    return found
                targets.append(found)
    # Restarts come first: the restarted members may be needed as donors for those that are overwritten. Then
    # those that are down: until they run, an operator may not recreate the pod of a member that we stop.
    down = {one.member for one in report.assessments if one.health is Health.DOWN}
    targets.sort(key=lambda target: (target.remediation.overwrites, target.member not in down))
    return Decision(tuple(targets), tuple(skipped), tuple(waiting))


def _untreated(report: TriageReport, member: Assessment) -> str:
    """What becomes of a member that is no target. One that joins a new cluster does not stay unchanged."""
    starters = _survivors(report) if _all_stopped(report) else []
    if starters:
        return f"{member.member} joins the cluster that {starters[0].member} starts"
    left = f"is left unchanged: {member.reason}" if member.reason else "needs no repair"
    return f"{member.member} {left}"


def _all_stopped(report: TriageReport) -> bool:
    """Whether no member serves, and one provably has the data of all."""
    return report.authority is Authority.PROVABLE and not report.primaries


def _unchanged(member: Assessment) -> Target:
    """The member as a target whose data stays as it is."""
    ordinal = -1 if member.ordinal is None else member.ordinal
    return Target(member.member, ordinal, member.remediation, member.reason)


def _relief(report: TriageReport) -> Decision:
    """Full volumes come first, also that of the primary, because the other members may need it."""
    targets, waiting = [], []
    for member in report.assessments:
        match member.remediation:
            case Remediation.RELIEF:
                targets.append(_unchanged(member))
            case Remediation.NONE:
                pass
            case _:
                waiting.append(
                    f"{member.member} is left to the next run, unless it recovers: {member.reason}"
                )
    return Decision(tuple(targets), (), tuple(waiting))


def _starter(report: TriageReport, request: RepairRequest, member: Assessment) -> Target | Refusal:
    """The member that starts the cluster. The others join it, so what only they have is captured first."""
    others = [one for one in report.assessments if one is not member and has_branch(one)]
    if others and (not request.escrow or request.discard_branch is not None):
        return Refusal(
            Rule.UNCAPTURED,
            f"{holdings(others[0])} exists nowhere else, so it is always captured before {member.member}"
            " starts the cluster",
            "omit --no-escrow and --discard-branch",
        )
    return Target(
        member=member.member,
        ordinal=-1 if member.ordinal is None else member.ordinal,
        remediation=Remediation.BOOTSTRAP,
        reason=member.reason,
        gives_up="; ".join(f"{holdings(one)}; captured first" for one in others),
        captures=tuple(one.member for one in others),
    )


# --- files that give no position --------------------------------------------------------------------------


def _with_illegible(report: TriageReport, request: RepairRequest) -> Decision | Refusal:
    """No further reading would help, so a person may decide. Nothing is overwritten without a capture."""
    ordinal = request.instance if request.promote is None else request.promote
    if ordinal is None or not request.force:
        refusal = Refusal(
            Rule.UNDETERMINABLE,
            f"cannot tell which member has the latest data: {report.authority_reason}; the files of"
            f" {', '.join(report.illegible)} give no position, so only you can decide, with --force; files"
            " are captured before they are overwritten",
            f"hasteward triage {report.cluster.flags} --deep",
        )
        return _with_choices(report, refusal)
    member = find_member(report, ordinal)
    if isinstance(member, Refusal):
        return member
    if not request.escrow or request.discard_branch is not None:
        return Refusal(
            Rule.UNCAPTURED,
            f"nobody can tell what the files of {', '.join(report.illegible)} hold, so nothing is overwritten"
            " without a capture",
            "omit --no-escrow and --discard-branch",
        )
    if request.promote is not None:
        return decide_blind_promotion(report, member)
    found = _blind_target(report, request, member)
    return found if isinstance(found, Refusal) else Decision((found,))


def _blind_target(report: TriageReport, request: RepairRequest, member: Assessment) -> Target | Refusal:
    legible = member.member not in report.illegible
    if legible and member.remediation is Remediation.RELIEF:
        return _unchanged(member)
    gentle = legible and member.remediation in {Remediation.RESTART, Remediation.REWIND}
    found = _target(report, request, member, member.remediation if gentle else Remediation.RESEED)
    if isinstance(found, Refusal) or not found.remediation.overwrites or (legible and member.blank):
        return found
    return replace(found, capture=True, gives_up=f"{at_stake(report, member)}; captured first")


# --- one member -------------------------------------------------------------------------------------------


def _targeted(report: TriageReport, request: RepairRequest, ordinal: int) -> Decision | Refusal:
    member = find_member(report, ordinal)
    if isinstance(member, Refusal):
        return member
    if report.authority is Authority.MAJORITY_LOST:
        return _survivor_decision(report, request, member)
    gets_space = member.remediation is Remediation.RELIEF
    if report.authority is Authority.DIVERGED and not request.force and not gets_space:
        return Refusal(
            Rule.DIVERGED,
            f"the members have diverged: {report.authority_reason};"
            f" overwriting {member.member} discards {holdings(member)}",
            f"hasteward repair {report.cluster.flags} -i {ordinal} --force",
        )
    unforced = None if request.force else _without_overwriting(member)
    if unforced is not None:
        return unforced
    wanted = member.remediation
    if wanted not in {Remediation.RESTART, Remediation.REWIND}:
        wanted = Remediation.RESEED  # it was named, and is unhealthy or --force was given
    found = _target(report, request, member, wanted)
    return found if isinstance(found, Refusal) else Decision((found,))


def _without_overwriting(member: Assessment) -> Decision | None:
    """What is done for a member that was named without --force, if nothing has to be overwritten."""
    match member.remediation:
        case Remediation.RELIEF:
            return Decision((_unchanged(member),))
        case Remediation.WAIT:
            return Decision((), (), (f"waiting for {member.member}: {member.reason}",))
        case Remediation.NONE if member.health is Health.HEALTHY:
            return Decision((), (f"{member.member} is healthy; --force overwrites it anyway",))
        case _:
            return None


def _survivor_decision(
    report: TriageReport, request: RepairRequest, member: Assessment
) -> Decision | Refusal:
    """The majority is lost: the named member starts the cluster anew, if no other has more data. The
    remaining data is captured first.
    """
    fit = _survivors(report)
    if member not in fit:
        return Refusal(
            Rule.SURVIVOR,
            f"{member.member} does not have the latest of the remaining data; name a member that has it,"
            f" to continue with: {listed(fit)}",
            f"hasteward triage {report.cluster.flags}",
        )
    if not request.escrow or request.discard_branch is not None:
        return Refusal(
            Rule.UNCAPTURED,
            f"the remaining data of {report.cluster} exists nowhere else, so it is always captured first",
            "omit --no-escrow and --discard-branch",
        )
    lost = f"acknowledged commits that {member.member} does not have: {report.authority_reason}"
    ordinal = -1 if member.ordinal is None else member.ordinal
    return Decision(
        (
            Target(
                member.member,
                ordinal,
                Remediation.BOOTSTRAP,
                member.reason,
                capture=True,
                gives_up=lost,
            ),
        )
    )


def _target(
    report: TriageReport, request: RepairRequest, member: Assessment, remediation: Remediation
) -> Target | Refusal:
    """The member as a target, or the refusal of the first gate that is closed for it."""
    for gate in (_primary_gate, _authority_gate, _donor_gate, _branch_gate):
        closed = gate(report, request, member, remediation)
        if closed is not None:
            return closed
    overwritten = remediation.overwrites
    own = member.branch is not None and not member.branch.empty and overwritten
    discarded = own and request.discard_branch == member.ordinal
    escrowed = member.capture and overwritten and request.escrow and not member.blank
    gives_up = ""
    if own:
        fate = "NOT captured (--discard-branch)" if discarded else "captured first"
        gives_up = f"{holdings(member)}; {fate}"
    return Target(
        member=member.member,
        ordinal=-1 if member.ordinal is None else member.ordinal,
        remediation=remediation,
        reason=member.reason or ("--force was given" if request.force else "it was named with -i"),
        capture=(own or escrowed) and not discarded,
        gives_up=gives_up,
    )


def _primary_gate(
    report: TriageReport, request: RepairRequest, member: Assessment, remediation: Remediation
) -> Refusal | None:
    """The primary is never overwritten or restarted by a repair. That would be a failover. It only gets free
    space, which needs no gate.

    The exception is a primary that was named, and whose role another member with the latest data takes first.
    """
    named = request.instance is not None and request.instance == member.ordinal
    if member.member not in report.primaries or (named and _switches(report, member.member)):
        return None
    return Refusal(
        Rule.PRIMARY,
        f"{member.member} is the primary or about to become it, so a repair never touches it ({remediation});"
        " --force does not override this",
        f"hasteward triage {report.cluster.flags} --deep",
    )


def _switches(report: TriageReport, primary: str) -> bool:
    """Whether the plan for this primary can begin with a switchover that loses nothing."""
    heirs = set(report.donors) & set(report.newest) - {primary}
    return report.authority is Authority.PROVABLE and primary in report.switchable and bool(heirs)


def _authority_gate(
    report: TriageReport, _request: RepairRequest, member: Assessment, remediation: Remediation
) -> Refusal | None:
    """The member with the latest data is never overwritten, even with --force.

    If the latest data is not on the primary, the same holds for every member that has data which the primary
    lacks: the copy would come from a primary that has to be replaced.
    """
    alone = report.newest == (member.member,)
    own = member.branch is not None and not member.branch.empty
    lacked = _primary_lacks_data(report, member) and (own or member.member in report.newest)
    if not remediation.overwrites or not (alone or lacked):
        return None
    held = "is the only member with the latest data" if alone else "has data that the primary lacks"
    return Refusal(
        Rule.AUTHORITY,
        f"{member.member} {held}, so it is never overwritten, even with --force; promote it instead",
        f"hasteward repair {report.cluster.flags} --promote {member.ordinal}"
        + (" --force" if report.illegible else ""),
    )


def _primary_lacks_data(report: TriageReport, member: Assessment) -> bool:
    """With illegible members, the verdict does not say it, but it is still known of the others."""
    if report.authority is Authority.UNDETERMINABLE and member.member not in report.illegible:
        return bool(report.newest) and not set(report.newest) & set(report.primaries)
    return report.authority is Authority.LEADER_NOT_PRIMARY


def _donor_gate(
    report: TriageReport, _request: RepairRequest, member: Assessment, remediation: Remediation
) -> Refusal | None:
    others = [donor for donor in report.donors if donor != member.member]
    if not remediation.overwrites or others:
        return None
    rule = Rule.ONLY_BRANCH if report.authority is Authority.DIVERGED else Rule.NO_DONOR
    return Refusal(
        rule,
        f"there is no healthy member that {member.member} could be copied from",
        f"hasteward triage {report.cluster.flags} --deep",
    )


def _branch_gate(
    report: TriageReport, request: RepairRequest, member: Assessment, remediation: Remediation
) -> Refusal | None:
    """Commits that only this member has are captured, unless the user discards them explicitly."""
    discarded = request.discard_branch
    if discarded is not None and discarded != member.ordinal:
        return Refusal(
            Rule.DISCARD_OTHER,
            f"--discard-branch names member {discarded}, but this repair is about {member.member}",
            f"hasteward repair {report.cluster.flags} -i {discarded} --discard-branch {discarded}",
        )
    own = member.branch is not None and not member.branch.empty
    if not remediation.overwrites or not own or request.escrow or discarded is not None:
        return None
    return Refusal(
        Rule.UNCAPTURED,
        f"--no-escrow would lose {holdings(member)}, which no other member has",
        f"omit --no-escrow, or confirm the loss with --discard-branch {member.ordinal}",
    )
