"""Read the records of runs."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Any, ClassVar

from hasteward.app.execution import Execution
from hasteward.app.output.document import Result
from hasteward_commands.runs.records import RunRecord, Runs


@dataclass(frozen=True, slots=True)
class RunsData(Result):
    """The runs, newest first. If one was named, `lines` are its events and result, as ``--output jsonl``
    prints them.
    """

    runs: tuple[RunRecord, ...]
    lines: tuple[dict[str, Any], ...]


@dataclass(frozen=True, slots=True)
class RunsRequest:
    """Show the run with this `id`, or list the `last` runs if `id` is empty."""

    command: ClassVar[str] = "get runs"
    id: str = ""
    last: int = 20

    def perform(self, run: Execution) -> RunsData:
        """Return the newest runs, or the named run with its log. Raises InvalidInput for an unknown id."""
        del run
        runs = Runs()
        if not self.id:
            return RunsData(runs.list(self.last), ())
        return RunsData((runs.get(self.id),), runs.read(self.id)[0])
