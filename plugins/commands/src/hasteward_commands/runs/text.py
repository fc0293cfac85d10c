"""The text output of `get runs`."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from typing import TYPE_CHECKING, Any

from hasteward.cli.paint import Paint
from hasteward.cli.render.console import one_line
from hasteward.cli.render.units import moment, seconds, table
from hasteward.domain.units import some_of

if TYPE_CHECKING:
    from hasteward_commands.runs.records import RunRecord
    from hasteward_commands.runs.request import RunsData

#: the length of an id in the list
_SHORT_ID_LENGTH = 8


def run_table(data: RunsData, paint: Paint) -> Iterable[str]:
    """Return a table with one line for each run."""
    if not data.runs:
        return ["No run of this user is recorded on this machine."]
    rows = [
        (
            run.id[:_SHORT_ID_LENGTH],
            moment(run.begun),
            one_line(run.title),
            one_line(run.cluster or some_of([name.rpartition("/")[2] for name in run.clusters])),
            one_line(run.asked_by),
            _status_cell(run, paint),
            "" if run.seconds is None else seconds(run.seconds),
        )
        for run in data.runs
    ]
    return table(("RUN", "STARTED", "COMMAND", "CLUSTER", "BY", "STATUS", "TOOK"), rows, right=("TOOK",))


def run_log(data: RunsData, paint: Paint) -> Iterator[str]:
    """Yield the log of one run, why it failed, and its row of the table."""
    for line in data.lines:
        yield from _format_log_line(line, paint)
    yield from run_table(data, paint)


def _format_log_line(line: Mapping[str, Any], paint: Paint) -> Iterator[str]:
    """Yield the text of one recorded line: a phase, step or warning, or the errors of the result."""
    time = paint.dim(str(line.get("ts"))[11:19])  # HH:MM:SS of the timestamp
    match line.get("type"):
        case "phase" | "step":
            yield f"{time} {line['phase']}: {one_line(line['message'])}"
        case "warning":
            yield f"{time} {paint.warn('warning:')} {one_line(line['message'])}"
        case "result":
            yield from line.get("explanation") or (f"error: {error['message']}" for error in line["errors"])
        case _:
            pass


def _status_cell(run: RunRecord, paint: Paint) -> str:
    if run.stage:
        return paint.warn(run.stage)
    if run.state == "failed":
        return paint.bad(f"failed (exit {run.exit_code})")
    return {"done": paint.good, "killed": paint.bad, "running": paint.warn}[run.state](run.state)
