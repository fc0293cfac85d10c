"""Events as JSON lines, for scripts. Fields are only ever added."""

from __future__ import annotations

import sys
from collections.abc import Iterable
from dataclasses import dataclass
from datetime import datetime
from typing import Literal, assert_never

from hasteward.app.output.document import Result
from hasteward.app.output.results import LackData, PlanData, StepData
from hasteward.domain.events import Event, PhaseStarted, Planned, Progress, StepDone, Warned
from hasteward.domain.lacks import Lack
from hasteward.domain.plan import Plan


@dataclass(frozen=True, slots=True)
class PhaseLine(Result):
    """A phase of the run starts."""

    type: Literal["phase"]
    ts: datetime
    command: str
    run: str
    phase: str
    message: str


@dataclass(frozen=True, slots=True)
class ProgressLine(Result):
    """The bytes that a phase has transferred. `about` is an estimate of the total, null if it is unknown.
    `share` estimates how much of the phase's work is done, from 0 to 1, if that is more than the transfer.
    """

    type: Literal["progress"]
    ts: datetime
    command: str
    run: str
    phase: str
    done: int
    about: int | None
    share: float | None = None


@dataclass(frozen=True, slots=True)
class StepLine(Result):
    """A step is finished."""

    type: Literal["step"]
    ts: datetime
    command: str
    run: str
    phase: str
    message: str


@dataclass(frozen=True, slots=True)
class WarningLine(Result):
    """A problem that does not stop the run. `code` is stable."""

    type: Literal["warning"]
    ts: datetime
    command: str
    run: str
    code: str
    message: str


@dataclass(frozen=True, slots=True)
class PlanLine(Result):
    """What the run is about to do."""

    type: Literal["plan"]
    ts: datetime
    command: str
    run: str
    plan: PlanData


Line = PhaseLine | ProgressLine | StepLine | WarningLine | PlanLine


def lacks_data(lacks: Iterable[Lack]) -> tuple[LackData, ...]:
    """Convert what a restore lacks to its form in JSON output."""
    return tuple(LackData(lack.kind.value, lack.name, lack.reason, lack.remedy, lack.text) for lack in lacks)


def plan_data(plan: Plan) -> PlanData:
    """Convert a plan to its form in JSON output."""
    steps = tuple(StepData(step.text, step.reversal.value) for step in plan.steps)
    return PlanData(
        plan.title,
        steps,
        plan.gives_up,
        plan.notes,
        plan.token,
        plan.verb,
        lacks_data(plan.lacks),
        plan.replaced,
        dict(plan.by_file),
    )


def line_of(event: Event, ts: datetime, command: str, run: str) -> Line:
    """Convert an event to its JSON line, with the time, the command and the id of the run."""
    match event:
        case PhaseStarted():
            return PhaseLine("phase", ts, command, run, event.phase, event.text)
        case Progress():
            return ProgressLine(
                "progress", ts, command, run, event.phase, event.done, event.about, event.share
            )
        case StepDone():
            return StepLine("step", ts, command, run, event.phase, event.text)
        case Warned():
            return WarningLine("warning", ts, command, run, event.code, event.text)
        case Planned():
            return PlanLine("plan", ts, command, run, plan_data(event.plan))
        case _:
            assert_never(event)


class RecentLines:
    """The last `limit` lines of a run, for its report. Only the last of several consecutive progress lines is
    kept.
    """

    def __init__(self) -> None:
        self.lines: list[Line] = []
        self.limit = sys.maxsize

    def add(self, line: Line) -> None:
        """Append a line, and drop the oldest beyond `limit`. Consecutive progress of a phase is merged."""
        last = self.lines[-1] if self.lines else None
        if isinstance(line, ProgressLine) and isinstance(last, ProgressLine) and last.phase == line.phase:
            self.lines[-1] = line
        else:
            self.lines.append(line)
            del self.lines[: -self.limit]
