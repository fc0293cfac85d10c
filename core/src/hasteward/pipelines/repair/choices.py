"""What a person can choose where the evidence does not decide. Pure."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from hasteward.domain.repair import RepairRequest, Target
from hasteward.domain.report import Remediation, TriageReport
from hasteward.pipelines.repair.decision import Choice, has_branch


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
    for one in (*([] if serving else newest[:1]), *apart):
        if {one.member} != serving:  # a primary is kept by overwriting the others
            yield RepairRequest(promote=one.ordinal, force=True)


def choice(report: TriageReport, request: RepairRequest, target: Target) -> Choice:
    """The request as a command, and what it does."""
    if target.remediation is Remediation.PROMOTE:
        does, flag = f"keep the data of {target.member}", "--promote"
    elif target.remediation.overwrites:
        does, flag = f"overwrite {target.member}", "-i"
    else:
        does, flag = f"repair {target.member} first ({target.remediation})", "-i"
    lost = target.gives_up.replace("; captured first", " (captured first)").replace("; ", ", and ")
    command = f"hasteward repair {report.cluster.flags} {flag} {target.ordinal} --force"
    return Choice(request, target, f"{does}, which gives up {lost or 'nothing that is known'}", command)


def offered(choices: Sequence[Choice]) -> str:
    """The choices as a hint, one on each line."""
    leads = ["either ", *["or "] * (len(choices) - 1)] if len(choices) > 1 else [""]
    return "\n".join(f"{lead}{one.text}: {one.command}" for lead, one in zip(leads, choices, strict=False))
