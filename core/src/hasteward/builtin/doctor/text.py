"""The text output of `doctor`."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from typing import TYPE_CHECKING

from hasteward.cli.paint import Paint
from hasteward.cli.render.hints import hint_lines

if TYPE_CHECKING:
    from hasteward.builtin.doctor.request import CheckData, DoctorData


def doctor(data: DoctorData, paint: Paint) -> Iterable[str]:
    """One line per check, with the next command below each problem."""
    marks: dict[str, Callable[[str], str]] = {
        "ok": paint.good,
        "problem": paint.bad,
        "warning": paint.warn,
        "skipped": paint.dim,
    }
    widest = max(len(check.name) for check in data.checks)
    for check in data.checks:
        yield f"{marks[check.state](f'{check.state:<7}')}  {check.name:<{widest}}  {check.text}"
        lines = [line for one in check.next.splitlines() for line in hint_lines(one)]
        yield from (f"         {'':<{widest}}  {mark}: {text}" for mark, text in lines)
    problems = sum(check.state == "problem" for check in data.checks)
    found = f"{problems or 'No'} problem{'s' if problems > 1 else ''} found"
    if any(check.name == "uncovered" for check in data.checks):
        found += "; some data of this machine is in no backup"
    if any(check.name == "restore" and check.state == "warning" for check in data.checks):
        found += "; read the warning about a restore"
    skipped = [f"{check.name} ({_why(check)})" for check in data.checks if check.state == "skipped"]
    yield f"{found}; not checked: {', '.join(skipped)}." if skipped else f"{found}."


def _why(check: CheckData) -> str:
    """Why a check was skipped. For a cluster, its name is enough, because its own line has the reason."""
    return f"{check.cluster.namespace}/{check.cluster.name}" if check.cluster else check.text
