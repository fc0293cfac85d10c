"""Forward a run's events to another process: from a job's child process, or from a Job that mounts a PVC."""

from __future__ import annotations

import time
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

from hasteward.domain.events import Event, Progress

_PROGRESS_SECONDS = 0.2


@dataclass(frozen=True, slots=True)
class Hidden:
    """A secret that the run has read, and that must not be printed."""

    secret: str


@dataclass(frozen=True, slots=True)
class Detail:
    """A line for ``--verbose``."""

    text: str


class Relay:
    """A reporter that passes everything to `send`. The receiving process hands each message to `replay`."""

    def __init__(self, send: Callable[[Event | Hidden | Detail], None]) -> None:
        self._send = send
        self._progress_due = 0.0

    def emit(self, event: Event) -> None:
        """Send an event. Progress is limited to a few a second, unless it equals the total (`about`)."""
        if isinstance(event, Progress) and event.done != event.about:
            if time.monotonic() < self._progress_due:
                return
            self._progress_due = time.monotonic() + _PROGRESS_SECONDS
        self._send(event)

    def hide(self, secret: str) -> None:
        """Send a secret that must not be printed."""
        self._send(Hidden(secret))

    def detail(self, text: str) -> None:
        """Send a line for ``--verbose``."""
        self._send(Detail(text))


def replay(message: Event | Hidden | Detail, reporter: Any) -> None:
    """Report here what a `Relay` has sent."""
    match message:
        case Hidden(secret):
            reporter.hide(secret)
        case Detail(text):
            reporter.detail(text)
        case event:
            reporter.emit(event)
