"""The text output of `repair`."""

from __future__ import annotations

from collections.abc import Iterable
from typing import TYPE_CHECKING

from hasteward.cli.common_text import dry_run
from hasteward.cli.paint import Paint
from hasteward.domain.report import Remediation
from hasteward.domain.suggestion import Hint
from hasteward_commands.repair.wording import NOT_HEALTHY, ONLY_WATCHED
from hasteward_commands.triage.text import triage

if TYPE_CHECKING:
    from hasteward_commands.repair.request import RepairData


def repair(data: RepairData, paint: Paint) -> Iterable[str]:
    """Yield what the repair has done, the snapshots that it saved first, and the cluster's health now."""
    for sentence in data.done:
        verb, _, rest = sentence.partition(" ")
        colour = paint.warn if sentence.endswith(NOT_HEALTHY) else paint.good
        yield f"{colour(verb)} {rest}"
    if data.dry_run:
        yield from dry_run(data.plan, paint, token=True)
        return
    for saved in data.saved:
        content = f"what {saved.member} had" if saved.member else "the cluster"
        yield f"  saved first: {content}, as snapshot {saved.snapshot[:8]}"
    # The sentence about a start has already named the members that joined.
    started = any(target.remediation == Remediation.BOOTSTRAP for target in data.treated)
    skipped = () if started else data.skipped
    yield from (f"  {text}" for text in (*skipped, *data.waiting))
    report = data.after
    if not data.treated and ONLY_WATCHED not in data.done:
        # if the cluster is unhealthy and nothing was repaired, the report says what is wrong and what helps
        if data.before is not None and not data.before.healthy:
            report = data.after or data.before
            yield "There is nothing that a repair can do now."
        else:
            yield "Nothing else to repair." if data.settled else "Nothing to repair."
    if report is not None:
        yield ""
        yield from triage(report, paint)
    for branch in data.branches:
        yield ""
        if branch.damaged:
            yield f"The files of {branch.member} were given up. No server starts on them to show their rows."
        else:
            yield f"The data of {branch.member} was given up. It may have rows that the cluster lacks."
        yield Hint("Look at it: ", branch.command)


def unpaused(data: RepairData, paint: Paint, *, repair_command: str) -> Iterable[str]:
    """Yield what ``--unpause`` has done, and the command that finishes the repair if it is unfinished."""
    if data.dry_run:
        yield from dry_run(data.plan, paint, token=True)
    yield from data.done
    if data.unpaused:
        yield Hint("  next: ", repair_command)
