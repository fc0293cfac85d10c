"""Timers by key."""

from __future__ import annotations

import heapq
import itertools
from datetime import datetime, timedelta

#: smaller corrections of the clock do not count as setting it back
_CORRECTION = timedelta(minutes=1)
#: replaced timers stay in the heap until there are this many more of them than current ones
_MAX_REPLACED = 100


class Timers[KeyT]:
    """One timer for each key, in a heap, so that `expired` need not look at timers that are still running.

    If the clock is set back, all timers expire, because they may have been set while the clock was wrong.
    """

    def __init__(self) -> None:
        self._times: dict[KeyT, datetime] = {}
        self._heap: list[tuple[datetime, int, KeyT]] = []
        #: distinguishes timers with the same time, because keys cannot be compared
        self._numbers = itertools.count()
        self._checked: datetime | None = None

    def __contains__(self, key: KeyT) -> bool:
        return key in self._times

    def get(self, key: KeyT) -> datetime | None:
        """Return when the timer of `key` expires, or None if there is no such timer."""
        return self._times.get(key)

    def set(self, key: KeyT, time: datetime) -> None:
        """Set or replace the timer of `key`. The heap is rebuilt when it holds too many replaced timers."""
        self._times[key] = time
        heapq.heappush(self._heap, (time, next(self._numbers), key))
        if len(self._heap) > 2 * len(self._times) + _MAX_REPLACED:
            self._heap = [(time, next(self._numbers), key) for key, time in self._times.items()]
            heapq.heapify(self._heap)

    def cancel(self, key: KeyT) -> None:
        """Remove the timer of `key`, if there is one."""
        self._times.pop(key, None)

    def expired(self, now: datetime) -> list[KeyT]:
        """Remove the timers that have expired, and return their keys, the earliest first.

        If the clock was set back, all timers expire, because they may have been set while it was wrong.
        """
        was_set_back = self._checked is not None and now < self._checked - _CORRECTION
        self._checked = now
        keys = []
        while self._heap and (was_set_back or self._heap[0][0] <= now):
            time, _, key = heapq.heappop(self._heap)
            # The heap also holds timers that were replaced or cancelled.
            if self._times.get(key) == time:
                del self._times[key]
                keys.append(key)
        return keys
