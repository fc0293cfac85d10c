"""The text output of `repair`."""

from __future__ import annotations

from collections.abc import Iterable
from typing import TYPE_CHECKING

from hasteward.builtin.repair.wording import NOT_HEALTHY, ONLY_WATCHED
from hasteward.builtin.triage.text import triage
from hasteward.cli.human import dry_run
from hasteward.cli.paint import Paint
from hasteward.domain.report import Remediation

if TYPE_CHECKING:
    from hasteward.builtin.repair.request import RepairData


def repair(data: RepairData, paint: Paint) -> Iterable[str]:
    """The repaired members, the backups that were taken first, and the cluster's health now."""
    for sentence in data.done:
        verb, _, rest = sentence.partition(" ")
        mark = paint.warn if sentence.endswith(NOT_HEALTHY) else paint.good
        yield f"{mark(verb)} {rest}"
    if data.dry_run:
        yield from dry_run(data.plan, paint, token=True)
        return
    for saved in data.saved:
        what = f"what {saved.member} had" if saved.member else "the cluster"
        yield f"  saved first: {what}, as snapshot {saved.snapshot[:8]}"
    # The sentence about a start has already named the members that joined.
    started = any(target.remediation == Remediation.BOOTSTRAP for target in data.treated)
    skipped = () if started else data.skipped
    yield from (f"  {text}" for text in (*skipped, *data.waiting))
    last = data.after
    if not data.treated and ONLY_WATCHED not in data.done:
        # if the cluster is unhealthy and nothing was repaired, the report says what is wrong and what helps
        well = data.before is None or data.before.healthy
        last = last if well else last or data.before
        nothing = "Nothing else to repair." if data.settled else "Nothing to repair."
        yield nothing if well else "There is nothing that a repair can do now."
    if last is not None:
        yield ""
        yield from triage(last, paint)
    for branch in data.branches:
        yield ""
        yield f"The data of {branch.member} was given up. It may have rows that the cluster lacks."
        yield f"Look at it: {branch.command}"


def unpaused(data: RepairData, paint: Paint, *, repair_command: str) -> Iterable[str]:
    """The result of ``--unpause``."""
    if data.dry_run:
        yield from dry_run(data.plan, paint, token=True)
    yield from data.done
    if data.unpaused:
        yield f"  next: {repair_command}"
