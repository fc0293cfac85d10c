"""Writes that no task waits for. One that fails is repeated later, and does not hold up the others."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from datetime import datetime, timedelta
from itertools import islice
from typing import Generic, TypeVar

from hasteward.app.clusters import each
from hasteward.domain.errors import HastewardError
from hasteward.scheduling.timers import Timers

KeyT = TypeVar("KeyT")

#: the delay after the first failure, and after further ones
_SOON, _LATER = timedelta(seconds=2), timedelta(minutes=1)


@dataclass(frozen=True, slots=True)
class Failure:
    """Since when a write fails, and its first error."""

    since: datetime
    message: str


class Outbox(Generic[KeyT]):
    """One write for each key; a later one replaces an earlier one. Up to `at_once` are sent together."""

    def __init__(self, at_once: int) -> None:
        self._at_once = at_once
        self._waiting: dict[KeyT, Callable[[], None]] = {}
        self._delayed: dict[KeyT, Callable[[], None]] = {}
        self._retries: Timers[KeyT] = Timers()
        self.failures: dict[KeyT, Failure] = {}

    def put(self, key: KeyT, write: Callable[[], None]) -> None:
        """Add a write, which may raise the Api* errors."""
        (self._delayed if key in self._delayed else self._waiting)[key] = write

    def drop(self, key: KeyT) -> None:
        """Remove the write of a key, if there is one."""
        self._retries.cancel(key)
        for known in (self._waiting, self._delayed, self.failures):
            known.pop(key, None)

    def flush(self, now: datetime, proceed: Callable[[], bool]) -> list[KeyT]:
        """Write as long as `proceed` returns true. Returns the keys that have begun or ceased to fail."""
        for key in self._retries.expired(now):
            self._waiting[key] = self._delayed.pop(key)
        changed = []
        while self._waiting and proceed():
            writes = {key: self._waiting.pop(key) for key in tuple(islice(self._waiting, self._at_once))}
            for key, error in zip(writes, each(tuple(writes.values()), _try, self._at_once), strict=True):
                failed = key in self.failures
                if failed != bool(error):
                    changed.append(key)
                if error:
                    self.failures.setdefault(key, Failure(now, error.message))
                    self._delayed[key] = writes[key]
                    self._retries.set(key, now + (_LATER if failed else _SOON))
                else:
                    self.failures.pop(key, None)
        return changed


def _try(write: Callable[[], None]) -> HastewardError | None:
    try:
        write()
    except HastewardError as error:
        return error
    return None
