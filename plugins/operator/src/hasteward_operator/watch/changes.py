"""Collect changes of objects until the controller handles them."""

from __future__ import annotations

import threading

from hasteward.ports.context import Clock
from hasteward.ports.kubernetes import Resource
from hasteward_operator.watch.cache import ObjectKey

#: after reading something, wait this many times as long before it is read again
_WAIT_FACTOR = 20.0
#: but no longer than this, because reading may have waited for an API server that was away
_MAX_WAIT_SECONDS = 20.0
#: something is also read again after this time without a change, in case a watch has missed one
_MAX_AGE_SECONDS = 300.0


class Changes:
    """The objects that have changed. Called by the threads that watch them."""

    def __init__(self) -> None:
        self._keys: set[ObjectKey] = set()
        self._lock = threading.Lock()
        #: set whenever the controller may have something to do
        self.wake = threading.Event()

    def __call__(self, keys: frozenset[ObjectKey]) -> None:
        """Add objects that were created, changed or deleted."""
        with self._lock:
            self._keys |= keys
        self.wake.set()

    def mark(self, resource: Resource) -> None:
        """Treat all objects of one kind as changed, and wake the controller."""
        self(frozenset({ObjectKey(resource, "", "")}))

    def take(self) -> set[ObjectKey]:
        """Return the changes since the last call. A key without a name stands for all objects of its kind."""
        with self._lock:
            keys = self._keys
            self._keys = set()
        return keys


class Staleness:
    """Tracks whether a cached value must be read again.

    The value is stale soon after a change, but the longer reading takes, the less often it is read.
    """

    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        self._changed = True
        # when the last read began, and when the next is due: with a change, and without one
        self._begun = self._soonest = self._latest = clock.monotonic()

    def __bool__(self) -> bool:
        """Whether the value is too old, or has changed and the pause after the last read is over."""
        return self._clock.monotonic() >= (self._soonest if self._changed else self._latest)

    def mark(self) -> None:
        """Record that the source of the cached value has changed."""
        self._changed = True

    def begin(self) -> None:
        """Record that reading the value begins. Later changes make it stale again."""
        self._changed = False
        self._begun = self._clock.monotonic()

    def end(self) -> None:
        """Record that the value was read, and set the earliest and latest time to read it again.

        The pause grows with the duration of the read, so that slow reads do not take all of the controller's
        time. If reading has failed, call `mark` instead.
        """
        ended = self._clock.monotonic()
        self._soonest = ended + min(_WAIT_FACTOR * (ended - self._begun), _MAX_WAIT_SECONDS)
        self._latest = ended + _MAX_AGE_SECONDS
