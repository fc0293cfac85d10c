"""The text output of `doctor`."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from typing import TYPE_CHECKING

from hasteward.cli.paint import Paint, padded, width
from hasteward.cli.render.hints import labelled_lines
from hasteward.domain.suggestion import Hint

if TYPE_CHECKING:
    from hasteward_commands.doctor.request import CheckData, DoctorData


def doctor(data: DoctorData, paint: Paint, *, quiet: bool = False) -> Iterable[str]:
    """Yield one line per check, with the next command below each problem, and a summary.

    `quiet` leaves out the checks that have passed.
    """
    colours: dict[str, Callable[[str], str]] = {
        "ok": paint.good,
        "problem": paint.bad,
        "warning": paint.warn,
        "skipped": paint.dim,
    }
    name_width = max(width(check.name) for check in data.checks)
    for check in data.checks:
        if quiet and check.state == "ok":
            continue
        state = colours[check.state](f"{check.state:<7}")
        yield f"{state}  {padded(check.name, name_width)}  {check.text}"
        for line in labelled_lines(check.next):
            yield Hint(f"         {'':<{name_width}}  ", line)
    yield _summary(data)


def _summary(data: DoctorData) -> str:
    """Return the last line: the number of problems, the important warnings, and the skipped checks."""
    problems = sum(check.state == "problem" for check in data.checks)
    noun = "problems" if problems > 1 else "problem"
    summary = f"{problems or 'No'} {noun} found"
    if any(check.name == "uncovered" for check in data.checks):
        summary += "; some data of this machine is in no backup"
    if any(check.name == "restore" and check.state == "warning" for check in data.checks):
        summary += "; read the warning about a restore"
    skipped = [f"{check.name} ({_skip_reason(check)})" for check in data.checks if check.state == "skipped"]
    if skipped:
        summary += f"; not checked: {', '.join(skipped)}"
    return f"{summary}."


def _skip_reason(check: CheckData) -> str:
    """Return why a check was skipped. For a cluster, return only its name: its own line has the reason."""
    return f"{check.cluster.namespace}/{check.cluster.name}" if check.cluster else check.text
