"""Show progress on standard error: in a live line on a terminal, otherwise in a line every ten seconds."""

from __future__ import annotations

from collections.abc import Callable
from typing import TYPE_CHECKING, Protocol

from hasteward.cli.render.units import seconds
from hasteward.domain.events import PhaseStarted, Progress
from hasteward.domain.units import size

if TYPE_CHECKING:
    from rich.progress import Progress as RichProgress
    from rich.progress import TaskID

    from hasteward.cli.render.console import Console

_EVERY_SECONDS = 10.0
_REDRAW_SECONDS = 0.1
#: before so much time and work, a phase has mostly waited for its start, and its speed predicts nothing
_BASIS_SECONDS = 5.0
_BASIS_SHARE = 0.05


class Meter(Protocol):
    """Shows the progress of one phase after the other."""

    #: when the current transfer has begun
    begun: float

    def announce(self, event: PhaseStarted) -> None:
        """Show a phase whose start is not printed, without leaving a line behind."""

    def update(self, event: Progress) -> None:
        """Show the new progress."""

    def close(self) -> None:
        """End the phase, and restore the terminal."""


def format_progress(event: Progress, taken: float) -> str:
    """Format progress after `taken` seconds: ``1.2 GiB of about 3.0 GiB, 40 %, 12.1 MiB/s, 2 min left``.

    If the estimated total (`about`) is unknown or exceeded, the elapsed time is shown instead. If the event
    has a `share`, the finished fraction of all work, the percentage and the time left come from that.
    """
    if event.share:
        return f"{size(event.done)}, {int(event.share * 100)} % of the work{_time_left(event.share, taken)}"
    rate = event.done / taken if taken >= 1 else 0.0  # the clock starts after the first bytes
    speed = f", {size(int(rate))}/s" if rate else ""
    if not event.done:
        return f"waiting for the first data, {seconds(taken)}"
    if event.about is None or event.done > event.about:
        # A dump counts what it has read. The upload is smaller, and may lag behind.
        amount = f"{size(event.done)} read" if event.phase == "dump" else size(event.done)
        return f"{amount}{speed}, {seconds(taken)}"
    whole = f"{size(event.done)} of about {size(event.about)}, {event.done * 100 // event.about} %"
    return f"{whole}{speed}{_time_left(event.done / event.about, taken)}"


def _time_left(share: float, taken: float) -> str:
    """Estimate the remaining time from the finished `share`, as a suffix; "" if it is too early to tell."""
    if share < _BASIS_SHARE or taken < _BASIS_SECONDS:
        return ""
    return f", {seconds(taken * (1 - share) / share)} left"


def _starts_transfer(event: Progress, previous: Progress | None) -> bool:
    """Return whether `event` begins a new transfer, from whose start the speed is measured."""
    if previous is None:
        return True
    # With a share already done, the phase only resumes, and keeps its start time.
    return not event.share and (event.phase != previous.phase or event.done < previous.done)


class LineMeter:
    """Passes a line of progress to `say` every ten seconds, for output that is not a terminal."""

    def __init__(self, say: Callable[[str], None], monotonic: Callable[[], float]) -> None:
        self._say = say
        self._monotonic = monotonic
        self._previous: Progress | None = None
        self.begun = self._shown = 0.0

    def announce(self, event: PhaseStarted) -> None:
        """Do nothing, because a printed line cannot be removed."""

    def update(self, event: Progress) -> None:
        """Print a line if ten seconds have passed."""
        now = self._monotonic()
        if _starts_transfer(event, self._previous):
            self.begun = self._shown = now
        self._previous = event
        if now - self._shown < _EVERY_SECONDS:
            return
        self._shown = now
        self._say(f"{event.phase}: {format_progress(event, now - self.begun)}")

    def close(self) -> None:
        """Do nothing, because there is no line to remove."""


class LiveMeter:
    """Redraws a line on a terminal, and removes it at the end."""

    def __init__(self, console: Console, monotonic: Callable[[], float]) -> None:
        self._console = console
        self._monotonic = monotonic
        self.begun = self._drawn = 0.0
        self._bar: RichProgress | None = None
        self._task: TaskID | None = None
        self._phase = ""
        self._previous: Progress | None = None

    def announce(self, event: PhaseStarted) -> None:
        """Show the phase's text until there is progress."""
        self.draw(event.phase, event.text)

    def update(self, event: Progress) -> None:
        """Redraw the line."""
        if _starts_transfer(event, self._previous):
            self.begun = self._monotonic()
        self._previous = event
        self.draw(event.phase, format_progress(event, self._monotonic() - self.begun))

    def draw(self, phase: str, text: str) -> None:
        """Show the text in the line, unless that would overwrite a prompt."""
        if self._console.is_prompting:
            return
        text = self._console.clean(text)
        if phase != self._phase:
            self.close()
            self._start(phase, text)
        if self._bar is not None and self._task is not None:
            self._bar.update(self._task, about=text)
            if self._monotonic() - self._drawn >= _REDRAW_SECONDS:
                self._drawn = self._monotonic()
                self._bar.refresh()

    def _start(self, phase: str, text: str) -> None:
        # importing rich takes 80 ms, so do it only if there is progress to show
        from rich.console import Console as RichConsole
        from rich.progress import Progress as RichProgress
        from rich.progress import SpinnerColumn, TextColumn
        from rich.table import Column

        plain = not self._console.paint_notes.on
        self._phase = phase
        self._bar = RichProgress(
            SpinnerColumn(),
            # the default column would cut a long text, and with it the clock
            TextColumn("{task.description}: {task.fields[about]}", markup=False, table_column=Column()),
            console=RichConsole(file=self._console.notes_stream, no_color=plain, highlight=False),
            transient=True,
            auto_refresh=False,  # rich's own thread would draw over a prompt
            redirect_stdout=False,
            redirect_stderr=False,
        )
        self._task = self._bar.add_task(phase, total=None, about=text)
        self._bar.start()

    def close(self) -> None:
        """Remove the line."""
        if self._bar is not None:
            self._bar.stop()
        self._bar = None
        self._task = None
        self._phase = ""
