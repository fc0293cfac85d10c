"""Print the events of a run: as text or a log on standard error, or as JSON lines on standard output."""

from __future__ import annotations

import contextlib
import threading
from collections.abc import Callable, Iterator
from dataclasses import replace
from datetime import datetime

from hasteward.app.output.document import dumps
from hasteward.app.output.event_lines import Line
from hasteward.app.output.steps import stream_total
from hasteward.app.recorder import Recorder
from hasteward.cli import common_text
from hasteward.cli.command import Verbosity
from hasteward.cli.render.console import Console, OutputMode, complete_line
from hasteward.cli.render.heartbeat import Heartbeat
from hasteward.cli.render.progress import LineMeter, LiveMeter, Meter
from hasteward.domain.events import Event, PhaseStarted, Planned, Progress, StepDone, Warned
from hasteward.domain.suggestion import Hint, commands_in, with_commands

#: seconds between two progress lines of a phase
_JSONL_SECONDS = 1.0
_LOG_SECONDS = 10.0
_BEAT_SECONDS = 0.2
#: The only warnings that ``run --quiet`` prints; its result shows the open gaps. The timer runs that command,
#: and cron would mail the other warnings, such as an accepted gap, every time.
_SHOWN_BY_TIMER = ("observer.", "plugin.", "hook.", "state.", "repository.space", "repository.damaged")


class EventPrinter(Recorder):
    """Prints the events of a run on its console."""

    def __init__(
        self,
        console: Console,
        command: str,
        run: str,
        *,
        now: Callable[[], datetime],
        monotonic: Callable[[], float],
        dry_run: bool = False,
    ) -> None:
        """Print the events of the run with the id `run`.

        `now` dates the events, and `monotonic` measures durations. With `dry_run` the plan is not printed
        here, because it is the command's answer.
        """
        super().__init__(command, run, now=now)
        self._console = console
        self._monotonic = monotonic
        self._begun = monotonic()
        self._dry_run = dry_run
        self._last_progress: tuple[str, float] = ("", 0.0)
        live = console.live
        self._meter: Meter = LiveMeter(console, monotonic) if live else LineMeter(console.note, monotonic)
        self._heartbeat = Heartbeat(console, self._meter, command, monotonic)
        self._closed = threading.Event()
        #: the text with which each phase has started last; phases can be nested
        self._started: dict[str, str] = {}
        self._previous: Event | None = None
        self.verbosity = Verbosity.ALL_STEPS
        #: print only warnings, and plans that need a confirmation
        self.quiet = False

    def show(self, event: Event, line: Line) -> None:
        """Print an event in the requested format. `line` is the same event in its form for JSON output."""
        if self._console.mode is OutputMode.JSONL:
            if self._is_due(event, _JSONL_SECONDS):
                self._console.answer([dumps(line)])
        elif self.quiet and not self._needs_attention(event):
            return
        elif self._console.structured:
            if self._is_due(event, _LOG_SECONDS):
                self._console.log("warning" if isinstance(event, Warned) else "info", line)
        elif not (self._is_routine(event) or self._heartbeat.is_repeated(event)):
            self._print_text(event)
        else:
            self._heartbeat.follow(event)
            if isinstance(event, PhaseStarted):
                self._meter.announce(event)

    def show_activity(self, text: str) -> None:
        """Name what the run is doing, in case it takes long."""
        with self._lock:
            self._heartbeat.set_activity(text)

    def show_repository_wait(self, location: str) -> None:
        """Name the repository that the run waits for, in case it takes long."""
        with self._lock:
            self._heartbeat.set_repository(location)

    def start_heartbeat(self) -> None:
        """Until `close`, show what a silent run is doing. Applies only to text without ``--quiet``."""
        if self._console.mode is OutputMode.HUMAN and not (self.quiet or self._console.structured):
            threading.Thread(target=self._beat_until_closed, name="heartbeat", daemon=True).start()

    def _beat_until_closed(self) -> None:
        while not self._closed.wait(_BEAT_SECONDS):
            with self._lock, contextlib.suppress(OSError, ValueError):
                if not self._closed.is_set():
                    self._heartbeat.beat()

    def _note(self, text: str) -> None:
        """Print a message that is not an event, in place of the progress line."""
        with self._lock, contextlib.suppress(OSError, ValueError):
            self._meter.close()
            self._console.note(text)

    @contextlib.contextmanager
    def lend_terminal(self) -> Iterator[Callable[[str], None]]:
        """Draw no progress while another program may ask the user. Yields a function to show its text."""
        with self._console.prompting():
            with self._lock, contextlib.suppress(OSError, ValueError):
                self._meter.close()
            yield self._console.relay

    def _needs_attention(self, event: Event) -> bool:
        """Return whether the event is printed even with ``--quiet``."""
        if isinstance(event, Warned):
            return self._command != "run" or event.code.startswith(_SHOWN_BY_TIMER)
        return isinstance(event, Planned) and bool(event.plan.gives_up)

    def _is_routine(self, event: Event) -> bool:
        """Return whether the command's verbosity leaves the event out of the text."""
        match self.verbosity, event:
            case Verbosity.BRIEF, Planned(plan):
                return not plan.gives_up
            case Verbosity.BRIEF, PhaseStarted(phase="restore") | StepDone(phase="restore"):
                return True  # such a command restores only into a scratch server
            case Verbosity.BRIEF | Verbosity.CHANGES, PhaseStarted(routine=True) | StepDone(routine=True):
                return True
            case _:
                return False

    def show_failed_step(self, subject: str, step: str) -> None:
        """Print in which `step` a command or job has failed, unless all steps were printed."""
        if self._console.mode is OutputMode.JSONL or self._console.structured:
            return
        if step and (self.quiet or self.verbosity is not Verbosity.ALL_STEPS):
            self._note(f"{subject} stopped at step: {step}")

    def hide(self, secret: str) -> None:
        """Hide a secret in all output."""
        self._console.hide(secret)

    def clean(self, text: str) -> str:
        """Return the text without secrets, for a file."""
        return self._console.clean(text)

    def close(self) -> None:
        """Stop the heartbeat and remove the progress line, before the answer or an error is printed."""
        self._closed.set()
        with self._lock, contextlib.suppress(OSError, ValueError):
            self._meter.close()

    def _print_text(self, event: Event) -> None:
        """Print an event for people, on standard error."""
        if isinstance(event, Progress):
            event = replace(event, about=stream_total(event.phase, event.about))
            self._heartbeat.follow(event)
            self._meter.update(event)
            return
        self._heartbeat.follow(event)
        self._meter.close()
        previous = self._previous
        self._previous = event
        match event:
            case StepDone() if event.text == self._started.get(event.phase):
                # the same text was printed when the phase started, perhaps in the line above
                above = isinstance(previous, PhaseStarted) and previous.phase == event.phase
                what = "done" if above else f"done: {event.text}"
                self._console.note(f"{self._elapsed()}{event.phase}: {what}")
            case PhaseStarted() | StepDone():
                if isinstance(event, PhaseStarted):
                    self._started[event.phase] = event.text
                # do not repeat the phase: "repository: 8726c0024f at ... is open"
                text = event.text if commands_in(event.text) else event.text.removeprefix(f"{event.phase} ")
                line = complete_line(text, self._console.suggest)
                self._console.note(Hint(f"{self._elapsed()}{event.phase}: ", line))
            case Warned():
                self._console.warning(event.text)
            case Planned() if not self._dry_run and self.plan is not None:
                # in a dry run the plan is the answer and goes to standard output
                lines = common_text.plan(self.plan, self._console.paint_notes)
                self._console.note(with_commands(line, self._console.suggest) for line in lines)
            case Planned():
                pass

    def keep_last(self, lines: int = 1000) -> None:
        """Prepare for a long run: keep only the last `lines` events in memory, and timestamp each message."""
        super().keep_last(lines)
        self._console.clock = self._now

    def detail(self, text: str) -> None:
        """Print a detail, with ``--verbose`` only."""
        if self._console.verbose and self._console.structured:
            self._console.debug(text)
        elif self._console.verbose and self._console.mode is not OutputMode.JSONL:
            self._note(f"{self._elapsed()}{text}")

    def _elapsed(self) -> str:
        """Return the seconds since the start as a prefix for a line; "" without ``--verbose``."""
        return f"[{self._monotonic() - self._begun:8.3f}] " if self._console.verbose else ""

    def _is_due(self, event: Event, every: float) -> bool:
        """Return whether to print the event now, and if so, remember the time.

        Progress is printed at the start and end of a phase, and in between at most once in `every` seconds.
        Other events are always printed.
        """
        if not isinstance(event, Progress):
            return True
        phase, shown_at = self._last_progress
        now = self._monotonic()
        is_complete = event.done == event.about if event.share is None else event.share == 1
        if event.phase == phase and now - shown_at < every and not is_complete:
            return False
        self._last_progress = (event.phase, now)
        return True
