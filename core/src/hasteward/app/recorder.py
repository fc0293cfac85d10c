"""Record what a run has reported: its warnings, its plan, and all events for the run report."""

from __future__ import annotations

import contextlib
import threading
from collections.abc import Callable
from datetime import datetime

from hasteward.adapters.secrets import Secrets
from hasteward.app.output.event_lines import Line, RecentLines, line_of, plan_data
from hasteward.app.output.results import PlanData, WarningData
from hasteward.app.output.steps import CurrentStep
from hasteward.domain.events import Event, PhaseStarted, Planned, Progress, Warned


def _ignore(_what: object) -> None:
    """Do nothing; the default callback."""


class Recorder:
    """Implements `hasteward.ports.context.Reporter`. Safe to use from several threads; never raises.

    A front that shows events while the run is active overrides `show`.
    """

    def __init__(self, command: str, run: str, *, now: Callable[[], datetime]) -> None:
        self._command = command
        self._run = run
        self._now = now
        self._estimated_totals: dict[str, int] = {}
        self._lock = threading.RLock()
        self._hidden = Secrets()
        self.warnings: list[WarningData] = []
        self.plan: PlanData | None = None
        self.record = RecentLines()
        self.step = CurrentStep()
        #: called for every phase; must not block
        self.on_phase: Callable[[PhaseStarted], None] = _ignore
        #: called for every event; must not block
        self.on_line: Callable[[Line], None] = _ignore

    def emit(self, event: Event) -> None:
        """Record an event."""
        # a closed terminal must not end a backup, and the caller may be the thread that renews the Lease
        with self._lock, contextlib.suppress(OSError, ValueError):
            if isinstance(event, Progress):
                event = self._with_estimate(event)
            elif isinstance(event, Warned):
                self.warnings.append(WarningData(event.code, event.text))
                del self.warnings[: -self.record.limit]
            elif isinstance(event, Planned):
                self.plan = plan_data(event.plan)
            elif isinstance(event, PhaseStarted):
                self.on_phase(event)
            self.step.follow(event)
            line = line_of(event, self._now(), self._command, self._run)
            self.record.add(line)
            self.on_line(line)
            self.show(event, line)

    def keep_last(self, lines: int = 1000) -> None:
        """Keep only the last `lines` events and warnings, for a run that lasts for months."""
        self.record.limit = lines

    def reset_estimates(self) -> None:
        """Forget the estimates, before other work whose phases may have the same names."""
        self._estimated_totals.clear()

    def show(self, event: Event, line: Line) -> None:
        """Show an event. `line` is its JSON form."""

    def close(self) -> None:
        """Finish showing events. Called after the last event, before the answer is printed."""

    def hide(self, secret: str) -> None:
        """Hide a secret in the report."""
        self._hidden.hide(secret)

    def clean(self, text: str) -> str:
        """Return the text with all known secrets hidden."""
        return self._hidden(text)

    def detail(self, text: str) -> None:
        """Show a detail to users who want to know more. It is not part of the report."""

    def show_activity(self, text: str) -> None:
        """Name what the run is doing until its next phase; "" if that is unknown. This is not an event."""

    def show_repository_wait(self, location: str) -> None:
        """Name the repository whose answer the run waits for; "" after the answer. This is not an event."""

    def show_failed_step(self, subject: str, step: str) -> None:
        """Show in which `step` a command or job has failed, if steps are hidden. This is not an event."""

    def _with_estimate(self, event: Progress) -> Progress:
        """Remember the event's estimated total (`about`), or fill in the phase's last estimate if it has
        none.

        The code that counts the bytes does not know the total.
        """
        if event.about is not None:
            self._estimated_totals[event.phase] = event.about
            return event
        return Progress(event.phase, event.done, self._estimated_totals.get(event.phase), event.share)
