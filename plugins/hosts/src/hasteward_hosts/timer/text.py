"""The text output of the `timer` commands."""

from __future__ import annotations

from collections.abc import Iterable
from typing import TYPE_CHECKING

from hasteward.cli.common_text import dry_run
from hasteward.cli.paint import Paint
from hasteward.cli.render.hints import labelled_lines
from hasteward.domain.suggestion import Suggestion

if TYPE_CHECKING:
    from hasteward_hosts.timer.request import TimerData


def installed(data: TimerData, paint: Paint) -> Iterable[str]:
    """Yield the output of ``timer install``: the new timer's status, or in a dry run its files."""
    if data.dry_run:
        for file in data.files:
            yield from (f"# {file.place}", *file.text.splitlines(), "")
    else:
        yield from status(data, paint)
    yield from _removals(data, paint)


def status(data: TimerData, paint: Paint) -> Iterable[str]:
    """Yield lines that say whether the timer works, where it is, and what to do next."""
    if data.problem:
        state = "The timer needs attention" if data.files else "No jobs are started"
        yield f"{paint.bad(state)}: {data.problem}"
    else:
        yield f"{paint.good('The timer is on')}: {data.files[0].scheduler} starts the jobs when they are due"
    for file in data.files:
        yield f"  {file.place}" + ("" if file.text else "  (not written by hasteward)")
    yield from labelled_lines(data.hint or Suggestion("get jobs"))


def removed(data: TimerData, paint: Paint) -> Iterable[str]:
    """Yield the output of ``timer remove``."""
    if not data.removed:
        yield "No timer is installed for this user."
    yield from _removals(data, paint)


def _removals(data: TimerData, paint: Paint) -> Iterable[str]:
    yield from (
        f"{'Would remove' if data.dry_run else 'Removed'} the timer in {place}" for place in data.removed
    )
    if data.dry_run:
        yield from dry_run(None, paint)
