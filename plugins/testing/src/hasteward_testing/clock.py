"""A clock that advances only when somebody sleeps."""

from __future__ import annotations

import math
from collections.abc import Callable
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta


@dataclass(slots=True, eq=False)
class _Timer:
    """A scheduled call; `period` is 0 if it happens once."""

    due: float
    act: Callable[[], None]
    period: float


class VirtualClock:
    """A `Clock` for tests. It starts at a fixed time; `sleep` advances it and returns at once.

    Calls that were scheduled with `every` and `after` happen during the sleep that passes their time, in
    order and in the same thread. So background work such as the renewal of a Lease is tested without threads,
    and with the same result every time.
    """

    def __init__(self, start: datetime | None = None) -> None:
        self._wall_start = start or datetime(2026, 1, 2, 3, 4, 5, tzinfo=UTC)
        self._elapsed = 0.0
        self._timers: list[_Timer] = []

    def now(self) -> datetime:
        """Return the virtual time in UTC."""
        return self._wall_start + timedelta(seconds=self._elapsed)

    def monotonic(self) -> float:
        """Return the virtual seconds since the start."""
        return self._elapsed

    def sleep(self, seconds: float) -> None:
        """Advance the clock, and make all calls that are due, each at its own time."""
        until = self._elapsed + seconds
        while (timer := self._next_due(until)) is not None:
            self._elapsed = max(self._elapsed, timer.due)
            self._fire(timer)
        self._elapsed = max(self._elapsed, until)

    def every(self, seconds: float, act: Callable[[], None]) -> Callable[[], None]:
        """Call `act` periodically. The returned function stops it."""
        return self._schedule(_Timer(self._elapsed + seconds, act, seconds))

    def after(self, seconds: float, act: Callable[[], None]) -> Callable[[], None]:
        """Call `act` once, after `seconds`, and return a function that cancels the call.

        A test can use this to change the cluster while the code under test waits.
        """
        return self._schedule(_Timer(self._elapsed + seconds, act, 0.0))

    def freeze(self, seconds: float) -> None:
        """Advance the clock while our process is suspended (SIGSTOP, a paused VM).

        Calls that became due happen once, late, during the next `sleep`.
        """
        self._elapsed += seconds

    def die(self) -> None:
        """Simulate the death of our process: stop its periodic calls.

        Calls that were scheduled with `after` still happen.
        """
        self._timers = [timer for timer in self._timers if not timer.period]

    def step(self, seconds: float) -> None:
        """Change the wall clock, forward or back. `monotonic` is not affected."""
        self._wall_start += timedelta(seconds=seconds)

    def _schedule(self, timer: _Timer) -> Callable[[], None]:
        """Schedule the timer, and return a function that cancels it."""
        self._timers.append(timer)

        def cancel() -> None:
            if timer in self._timers:
                self._timers.remove(timer)

        return cancel

    def _next_due(self, until: float) -> _Timer | None:
        """Return the earliest timer that is due by the time `until`, or None."""
        due = [timer for timer in self._timers if timer.due <= until]
        return min(due, key=lambda timer: timer.due, default=None)

    def _fire(self, timer: _Timer) -> None:
        """Make the timer's call. A periodic timer is then scheduled again; any other is removed."""
        if not timer.period:
            self._timers.remove(timer)
            timer.act()
            return
        # as on the system clock, a call that takes long is not made again meanwhile
        timer.due = math.inf
        try:
            timer.act()
        finally:
            timer.due = self._elapsed + timer.period
