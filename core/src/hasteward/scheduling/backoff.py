"""The delay after failures: ten minutes, doubled after each further failure, at most a day."""

from __future__ import annotations

from datetime import timedelta

_FIRST, _LONGEST = timedelta(minutes=10), timedelta(days=1)


def backoff(failures: int, first: timedelta = _FIRST) -> timedelta:
    """The delay after this number of consecutive failures. `first` is the delay after one failure."""
    delay = first
    while failures > 1 and delay < _LONGEST:
        delay, failures = 2 * delay, failures - 1
    return min(delay, _LONGEST)
