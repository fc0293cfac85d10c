"""The delay after failures: ten minutes, doubled after each further failure, at most a day."""

from __future__ import annotations

from datetime import timedelta

_FIRST_DELAY = timedelta(minutes=10)
_MAX_DELAY = timedelta(days=1)


def backoff(failures: int, first: timedelta = _FIRST_DELAY) -> timedelta:
    """Return the delay after this many consecutive failures. `first` is the delay after one failure."""
    delay = first
    while failures > 1 and delay < _MAX_DELAY:
        delay *= 2
        failures -= 1
    return min(delay, _MAX_DELAY)
