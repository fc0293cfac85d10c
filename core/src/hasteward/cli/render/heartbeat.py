"""Show what a run is doing while it reports nothing, as when a server does not answer."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from typing import TYPE_CHECKING

from hasteward.cli.render.progress import LiveMeter, format_progress
from hasteward.cli.render.units import seconds
from hasteward.domain.events import WAIT_REPEAT_SECONDS, Event, PhaseStarted, Planned, Progress, StepDone

if TYPE_CHECKING:
    from hasteward.cli.render.console import Console
    from hasteward.cli.render.progress import Meter

#: seconds without output before the live line appears on a terminal
_LIVE_SECONDS = 1.0
#: without a terminal, seconds without output before the first line, and before each further line
_FIRST_LINE_SECONDS = 30.0
_NEXT_LINE_SECONDS = 60.0
#: seconds after which progress is marked as unchanged
_UNCHANGED_SECONDS = 5.0
#: A wait that is not reported again within this time has ended. Its polls take some time too.
_WAIT_ENDED_SECONDS = WAIT_REPEAT_SECONDS + 10


@dataclass(slots=True)
class _CurrentWait:
    """A wait, with the times of its first and its latest report."""

    step: StepDone
    since: float
    reported: float


class Heartbeat:
    """Follows a run, and shows its current activity with a clock. The caller serializes all calls."""

    def __init__(self, console: Console, meter: Meter, command: str, monotonic: Callable[[], float]) -> None:
        self._console = console
        self._meter = meter
        self._command = command
        self._monotonic = monotonic
        self._activity: PhaseStarted | Progress
        self._wait: _CurrentWait | None = None
        #: the repository whose answer the run waits for, and since when
        self._repository = ""
        self._asked = 0.0
        self.set_activity("")
        self._delay = _LIVE_SECONDS if isinstance(meter, LiveMeter) else _FIRST_LINE_SECONDS
        self._postpone(self._delay)

    def set_activity(self, text: str) -> None:
        """Take note of what the command does outside of any phase; "" if that is unknown."""
        self.follow(PhaseStarted(self._command, text or "still working"))

    def set_repository(self, location: str) -> None:
        """Take note that the current activity waits for the answer of a repository; "" after the answer."""
        self._repository = location
        self._asked = self._monotonic()

    def follow(self, event: Event) -> None:
        """Take note of an event that begins or ends an activity."""
        if isinstance(event, StepDone) and event.waiting:
            now = self._monotonic()
            wait = self._lasting_wait()
            self._wait = _CurrentWait(event, wait.since if wait and wait.step == event else now, now)
        elif isinstance(event, PhaseStarted | Progress):
            self._wait = None
            self._activity = event
            self._since = self._monotonic()
        elif isinstance(event, Planned) or (isinstance(event, StepDone) and not event.routine):
            self.set_activity("")

    def is_repeated(self, event: Event) -> bool:
        """Return whether the event only says that the current wait goes on, which `beat` shows."""
        wait = self._lasting_wait()
        return wait is not None and wait.step == event

    def _lasting_wait(self) -> _CurrentWait | None:
        if self._wait and self._monotonic() - self._wait.reported > _WAIT_ENDED_SECONDS:
            return None
        return self._wait

    def beat(self) -> None:
        """Redraw the live line, or print a line, if nothing was printed for long enough."""
        if self._console.is_prompting or self._console.note_count != self._note_count:
            self._postpone(self._delay)
        if self._monotonic() < self._due:
            return
        if wait := self._lasting_wait():
            phase = wait.step.phase
            text = f"{wait.step.text}, {seconds(self._monotonic() - wait.since)}"
        else:
            phase = self._activity.phase
            text = self._describe()
        if isinstance(self._meter, LiveMeter):
            self._meter.draw(phase, text)
        else:
            self._console.note(f"{phase}: {text}")
            self._postpone(_NEXT_LINE_SECONDS)

    def _postpone(self, delay: float) -> None:
        self._due = self._monotonic() + delay
        self._note_count = self._console.note_count

    def _describe(self) -> str:
        now = self._monotonic()
        waited = now - self._since
        if isinstance(self._activity, PhaseStarted):
            if self._repository:
                return f"waiting for the repository {self._repository}, {seconds(now - self._asked)}"
            return f"{self._activity.text}, {seconds(waited)}"
        text = format_progress(self._activity, now - self._meter.begun)
        has_stalled = self._activity.done > 0 and waited >= _UNCHANGED_SECONDS
        return f"{text}, unchanged for {seconds(waited)}" if has_stalled else text
