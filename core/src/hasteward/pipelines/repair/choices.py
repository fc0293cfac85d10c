"""What a person can choose where the evidence does not decide. Pure."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from hasteward.domain.repair import RepairRequest, Target
from hasteward.domain.report import Authority, Remediation, TriageReport
from hasteward.pipelines.repair.decision import Choice, Decision, Refusal, Rule, has_branch


def candidates(report: TriageReport) -> Iterator[RepairRequest]:
    """The requests that would end the doubt, if the gates let them pass."""
    members = [one for one in report.assessments if one.ordinal is not None]
    apart = [one for one in members if has_branch(one) or one.member in report.illegible]
    yield from (RepairRequest(instance=one.ordinal, force=True) for one in apart)
    if report.illegible and not report.donors:  # a member that runs again can be the donor
        stalled = [one for one in members if one.remediation in {Remediation.RELIEF, Remediation.RESTART}]
        yield from (RepairRequest(instance=one.ordinal, force=True) for one in stalled if one not in apart)
    # members with the same data are one choice
    newest = [one for one in members if one.member in report.newest and one not in apart]
    serving = set(report.primaries) & set(report.donors)
    if not report.illegible and not serving <= {one.member for one in apart}:
        return  # the engine does not say what the primary would lose
    for member in (*([] if serving else newest[:1]), *apart):
        # a primary is kept by overwriting the others
        if {member.member} != serving and not member.behind:
            yield RepairRequest(promote=member.ordinal, force=True)


def choice(report: TriageReport, request: RepairRequest, target: Target) -> Choice:
    """The request as a command, and what it does."""
    if target.remediation is Remediation.PROMOTE:
        does, flag = f"keep the data of {target.member}", "--promote"
    elif target.remediation.overwrites:
        does, flag = f"overwrite {target.member}", "-i"
    else:
        does, flag = f"repair {target.member} first ({target.remediation})", "-i"
    lost = target.gives_up.replace("; captured first", " (captured first)").replace("; ", ", and ")
    named = request.instance if request.promote is None else request.promote
    command = f"hasteward repair {report.cluster.flags} {flag} {named} --force"
    return Choice(request, target, f"{does}, which gives up {lost or 'nothing that is known'}", command)


def offered(choices: Sequence[Choice]) -> str:
    """The choices as a hint, one on each line."""
    leads = ["either ", *["or "] * (len(choices) - 1)] if len(choices) > 1 else [""]
    return "\n".join(f"{lead}{one.text}: {one.command}" for lead, one in zip(leads, choices, strict=False))


def decide_forced_relief(report: TriageReport, request: RepairRequest) -> Decision | Refusal | None:
    """The answer while a primary can start only at the cost of replicas; None if other gates decide.

    No member is overwritten here. The replicas are cloned by a later run, which passes all gates.
    """
    forced = report.forced_relief
    if forced is None or request.promote is not None:
        return None
    primary = next(one for one in report.assessments if one.member == forced.primary)
    replicas = [one.ordinal for one in report.assessments if one.member in forced.replicas]
    doubt = "" if report.authority is Authority.PROVABLE else f"; {report.authority_reason}"
    if request.force and request.instance is not None and request.instance in replicas:
        why = f"its volume is full, and --force gives up {' and '.join(forced.replicas)}{doubt}"
        ordinal = -1 if primary.ordinal is None else primary.ordinal
        target = Target(primary.member, ordinal, Remediation.RELIEF, why, gives_up=forced.gives_up)
        return Decision((target,), (), tuple(f"{name} is left to the next run" for name in forced.replicas))
    if report.illegible or request.instance not in {None, *(one.ordinal for one in report.assessments)}:
        return None
    text = f"{primary.member} cannot start, because {primary.reason}{doubt}"
    return Refusal(Rule.RETAINED, text, forced.remedy)
