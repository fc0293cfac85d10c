"""What a host remembers between two checks of its own status."""

from __future__ import annotations

import zlib
from contextlib import suppress
from dataclasses import dataclass, field
from datetime import datetime, timedelta

from hasteward.app.state import StateFile
from hasteward.domain.errors import DependencyError
from hasteward.domain.run import STATUS_SCOPE

_INTERVAL = timedelta(hours=1)
#: a little less than the time between two starts of the timer
NEXT_START = timedelta(minutes=4)


def watch_key(file: str) -> str:
    """Return the key under which the status check of a configuration `file` owns its alarms.

    Every alarm names, in `RunPart.job`, the work that will look at it again. The check is not a real job, so
    it gets this key.
    """
    return f"{STATUS_SCOPE}{file}"


def configuration_digest(text: str, reload_error: str) -> int:
    """Return a number that changes with the configuration file's `text`, and with the error of reading it."""
    return zlib.crc32(ascii((text, reload_error)).encode())


@dataclass(frozen=True, slots=True)
class WatchState:
    """The last check was at `checked`. `since` has the time when each of its reasons was first seen, by key.

    `scopes` are the scopes of all parts so far: an alarm must also end if its repository has left the file.
    `configuration` is the `configuration_digest` of the file that was checked. `archivers` has the full name
    of each cluster with a WAL archive, and whether its archiver was failing.
    """

    checked: datetime | None = None
    since: dict[str, datetime] = field(default_factory=dict)
    scopes: tuple[str, ...] = ()
    configuration: int | None = None
    archivers: dict[str, bool] = field(default_factory=dict)

    @classmethod
    def load(cls, file: str) -> WatchState:
        """Return the state for a configuration file; an empty state if it is missing or damaged."""
        stored = StateFile("status", file).read()
        try:
            since = {key: datetime.fromisoformat(time) for key, time in dict(stored["since"]).items()}
            checked = datetime.fromisoformat(stored["checked"])
            archivers = dict(stored.get("archivers", {}))
            return cls(checked, since, tuple(stored["scopes"]), stored.get("configuration"), archivers)
        except KeyError, TypeError, ValueError:
            return cls()

    def save(self, file: str) -> None:
        """Store the state for a configuration file. If that fails, the next check just comes earlier."""
        with suppress(DependencyError):
            StateFile("status", file).write(self)

    def is_due(self, now: datetime, configuration: int | None = None, *, is_urgent: bool = False) -> bool:
        """Return whether it is time for the hourly status check, also if the clock was set back that far.

        A changed `configuration` is checked at once, while the person who has edited it is still there. If
        it `is_urgent`, every start of the timer checks.
        """
        if configuration not in {None, self.configuration}:
            return True
        interval = NEXT_START if is_urgent else _INTERVAL
        return self.checked is None or abs(now - self.checked) >= interval
