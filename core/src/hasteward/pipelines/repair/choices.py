"""What a person can choose where the evidence does not decide. Pure."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from hasteward.domain.repair import RepairRequest, Target
from hasteward.domain.report import Authority, Remediation, TriageReport
from hasteward.domain.suggestion import Flag, Hint, Suggestion
from hasteward.pipelines.repair.decision import (
    CAPTURED,
    GateRefusal,
    GateRule,
    RepairChoice,
    RepairDecision,
    has_branch,
    target_ordinal,
)


def candidate_requests(report: TriageReport) -> Iterator[RepairRequest]:
    """Yield the forced repairs with which the user could decide whose data stays.

    A member is disputed if it has commits of its own, or if its files do not show how recent its data is (it
    is illegible). Such a member can be overwritten or promoted. The caller offers only the requests that pass
    the gates.
    """
    members = [member for member in report.assessments if member.ordinal is not None]
    disputed = [member for member in members if has_branch(member) or member.member in report.illegible]
    undisputed = [member for member in members if member not in disputed]
    to_repair = list(disputed)
    if report.illegible and not report.donors:
        # A member that runs again can be the donor.
        revivals = {Remediation.RELIEF, Remediation.RESTART}
        to_repair += [member for member in undisputed if member.remediation in revivals]
    for member in to_repair:
        yield RepairRequest(instance=member.ordinal, force=True)

    healthy_primaries = set(report.primaries) & set(report.donors)
    if not report.illegible and not healthy_primaries <= {member.member for member in disputed}:
        return  # No promotion is offered, because the report does not say what the primary would lose.
    # The members with the latest data are equivalent, so only the first is offered.
    newest = [member for member in undisputed if member.member in report.newest]
    to_promote = disputed if healthy_primaries else newest[:1] + disputed
    for member in to_promote:
        # The only primary needs no promotion: its data is kept by overwriting the others.
        is_only_primary = healthy_primaries == {member.member}
        if not is_only_primary and not member.behind:
            yield RepairRequest(promote=member.ordinal, force=True)


def describe_choice(report: TriageReport, request: RepairRequest, target: Target) -> RepairChoice:
    """Describe a repair request as a choice for the user: what it does, what it loses, and its command."""
    if target.remediation is Remediation.PROMOTE:
        action, flag = f"keep the data of {target.member}", "--promote"
    elif target.remediation.overwrites:
        action, flag = f"overwrite {target.member}", "-i"
    else:
        action, flag = f"repair {target.member} first ({target.remediation})", "-i"
    lost = target.gives_up.replace(f"; {CAPTURED}", f" ({CAPTURED})").replace("; ", ", and ")
    ordinal = request.instance if request.promote is None else request.promote
    command = Suggestion("repair", report.cluster.flags, Flag(flag, str(ordinal)), force=True)
    return RepairChoice(
        request, target, f"{action}, which gives up {lost or 'nothing that is known'}", command
    )


def format_choices(choices: Sequence[RepairChoice]) -> str:
    """Format the choices as a hint, each on its own line: "either ...", "or ..."."""
    lines = [Hint(f"{option.text}: ", option.command) for option in choices]
    prefix = "either " if len(lines) > 1 else ""
    return prefix + Hint.of_lines(lines, "\nor ")


def decide_forced_relief(report: TriageReport, request: RepairRequest) -> RepairDecision | GateRefusal | None:
    """Decide the repair of a primary whose full volume can be freed only by removing WAL that replicas need.

    Those replicas are then lost, so this is refused unless the user names one of them with ``-i N --force``.
    Return None if the case does not apply, so that the other gates decide. No member is overwritten here: a
    later run, which passes all gates, clones the replicas.
    """
    forced = report.forced_relief
    if forced is None or request.promote is not None:
        return None
    primary = next(member for member in report.assessments if member.member == forced.primary)
    replicas = [member.ordinal for member in report.assessments if member.member in forced.replicas]
    uncertainty = "" if report.authority is Authority.PROVABLE else f"; {report.authority_reason}"
    if request.force and request.instance is not None and request.instance in replicas:
        why = f"its volume is full, and --force gives up {' and '.join(forced.replicas)}{uncertainty}"
        ordinal = target_ordinal(primary)
        target = Target(primary.member, ordinal, Remediation.RELIEF, why, gives_up=forced.gives_up)
        waiting = tuple(f"{name} is left to the next run" for name in forced.replicas)
        return RepairDecision((target,), waiting=waiting)
    ordinals = {member.ordinal for member in report.assessments}
    names_unknown_member = request.instance is not None and request.instance not in ordinals
    if report.illegible or names_unknown_member:
        return None
    text = f"{primary.member} cannot start, because {primary.reason}{uncertainty}"
    return GateRefusal(GateRule.RETAINED, text, forced.remedy)
