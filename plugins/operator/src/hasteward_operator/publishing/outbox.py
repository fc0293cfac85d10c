"""Queue the writes that no task waits for. A failed write is retried later, and holds up no other write."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from datetime import datetime, timedelta
from itertools import islice

from hasteward.app.threads import map_in_threads
from hasteward.domain.errors import HastewardError
from hasteward_monitoring.scheduling.timers import Timers

_FIRST_RETRY_DELAY = timedelta(seconds=2)
_LATER_RETRY_DELAY = timedelta(minutes=1)


@dataclass(frozen=True, slots=True)
class WriteFailure:
    """Since when a write fails, and its first error."""

    since: datetime
    message: str


class Outbox[KeyT]:
    """A queue that keeps the latest write for each key. Up to `at_once` writes are sent together."""

    def __init__(self, at_once: int) -> None:
        self._at_once = at_once
        #: the writes for the next `flush`
        self._waiting: dict[KeyT, Callable[[], None]] = {}
        #: the writes that have failed, and wait for their timer in `_retries`
        self._delayed: dict[KeyT, Callable[[], None]] = {}
        self._retries: Timers[KeyT] = Timers()
        self.failures: dict[KeyT, WriteFailure] = {}

    def put(self, key: KeyT, write: Callable[[], None]) -> None:
        """Queue `write`, replacing the pending write with the same key. It may raise the Api* errors.

        If the replaced write has failed, the new write still waits for the time of the retry.
        """
        if key in self._delayed:
            self._delayed[key] = write
        else:
            self._waiting[key] = write

    def drop(self, key: KeyT) -> None:
        """Remove the write of a key, if there is one."""
        self._retries.cancel(key)
        for by_key in (self._waiting, self._delayed, self.failures):
            by_key.pop(key, None)

    def flush(self, now: datetime, proceed: Callable[[], bool]) -> list[KeyT]:
        """Send writes in batches as long as `proceed` returns true, and schedule retries for failed writes.

        Return the keys that have begun or ceased to fail.
        """
        for key in self._retries.expired(now):
            self._waiting[key] = self._delayed.pop(key)
        changed = []
        while self._waiting and proceed():
            keys = list(islice(self._waiting, self._at_once))
            writes = [self._waiting.pop(key) for key in keys]
            errors = map_in_threads(writes, _try_write, self._at_once)
            for key, write, error in zip(keys, writes, errors, strict=True):
                was_failing = key in self.failures
                if was_failing != bool(error):
                    changed.append(key)
                if error:
                    self.failures.setdefault(key, WriteFailure(now, error.message))
                    self._delayed[key] = write
                    delay = _LATER_RETRY_DELAY if was_failing else _FIRST_RETRY_DELAY
                    self._retries.set(key, now + delay)
                else:
                    self.failures.pop(key, None)
        return changed


def _try_write(write: Callable[[], None]) -> HastewardError | None:
    """Call `write` and return its error, or None, so that a failure does not stop the rest of a batch."""
    try:
        write()
    except HastewardError as error:
        return error
    return None
