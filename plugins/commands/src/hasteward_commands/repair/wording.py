"""What a repair has done, in the same words for the command line, the console and Events."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING

from hasteward.domain.report import Health, Remediation

if TYPE_CHECKING:
    from hasteward.domain.repair import Target
    from hasteward.pipelines.repair.run import RepairResult
    from hasteward.pipelines.repair.unpause import UnpauseResult

#: a member that replicates again is repaired, even if it still lags
_SERVING = frozenset({Health.HEALTHY, Health.LAGGING})
NOT_HEALTHY = ", but it is not healthy yet"
ONLY_WATCHED = "Recovered by the database's operator; this run only watched"


def repair_sentences(result: RepairResult) -> tuple[str, ...]:
    """Return all that a repair has done, in order.

    `result.settled` is the id of an interrupted earlier run, whose repair was finished or undone first.
    """
    lines = []
    if result.finished:
        lines.append(f"Finished {_describe_treatments(result.finished)} that run {result.settled} had begun")
    if not result.dry_run:
        if result.undone:
            lines.append(
                f"Took back {_describe_treatments(result.undone)} that run {result.settled} had begun"
            )
        if result.settled and not lines:
            lines.append(f"Continued what run {result.settled} had begun")
        members = result.after.assessments if result.after else ()
        serving = [member.member for member in members if member.health in _SERVING]
        lines += [treatment_line(target, serving) for target in result.treated]
        if result.before and result.before.recovering and result.after and result.well and not result.treated:
            lines.append(ONLY_WATCHED)
    return tuple(lines)


def unpause_sentences(result: UnpauseResult) -> tuple[str, ...]:
    """Return what ``repair --unpause`` has done."""
    if result.dry_run:
        return ()
    if result.unpaused:
        return (
            f"Resumed the database's operator; {_describe_treatments(result.unpaused)} is still unfinished",
        )
    if result.undone:
        return (f"Undid {_describe_treatments(result.undone)} that run {result.run} had begun",)
    return ("No repair has left anything to undo",)


def _describe_treatments(targets: Sequence[Target]) -> str:
    """Name the treatments in a phrase, such as "the promotion of pg-2 and the rewind of pg-1"."""
    parts = []
    for target in targets:
        match target.remediation:
            case Remediation.BOOTSTRAP:
                parts.append(f"the start of the cluster from {target.member}")
            case Remediation.PROMOTE:
                parts.append(f"the promotion of {target.member}")
            case Remediation.NONE:
                parts.append("the stop of servers")
            case _:
                parts.append(f"the {target.remediation} of {target.member}")
    return " and ".join(dict.fromkeys(parts))


def treatment_line(target: Target, serving: Sequence[str]) -> str:
    """Return the sentence for one treated member. `serving` are the members that work after the repair.

    A member that started the cluster or was promoted is not called "repaired", because it was not the broken
    member.
    """
    name = target.member
    others = ", ".join(member for member in serving if member != name)
    if target.remediation is Remediation.BOOTSTRAP:
        line = f"Started the cluster from {name}"
    elif target.remediation is Remediation.PROMOTE:
        line = f"Promoted {name}"
    elif name in serving:
        return f"Repaired {name} by {target.remediation}"
    else:
        line = f"Treated {name} by {target.remediation}"
    if name not in serving:
        return f"{line}{NOT_HEALTHY}"
    return f"{line}; {others} joined it" if others else line
