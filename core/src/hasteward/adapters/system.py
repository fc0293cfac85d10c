"""The system clock and its time zone, and protection against core dumps."""

from __future__ import annotations

import contextlib
import os
import threading
import time
from collections.abc import Callable
from datetime import UTC, datetime
from pathlib import Path

from hasteward.domain import zone

#: from linux/prctl.h
_PR_SET_DUMPABLE = 4


class SystemClock:
    """Implements `hasteward.ports.context.Clock`."""

    def now(self) -> datetime:
        """Return the current time in UTC."""
        return datetime.now(UTC)

    def monotonic(self) -> float:
        """Return the seconds of a clock that never goes backwards."""
        return time.monotonic()

    def sleep(self, seconds: float) -> None:
        """Wait for `seconds`."""
        time.sleep(seconds)

    def every(self, seconds: float, act: Callable[[], None]) -> Callable[[], None]:
        """Call `act` every `seconds`, and return a function that stops the calls.

        The calls run in a daemon thread, which does not keep the process alive.
        """
        stop = threading.Event()

        def run() -> None:
            while not stop.wait(seconds):
                act()

        thread = threading.Thread(target=run, name="every", daemon=True)
        thread.start()

        def end() -> None:
            stop.set()
            thread.join()

        return end


def zone_tag(moment: datetime, name: str = "") -> str:
    """Return the tag that records the time zone of a backup taken at `moment`.

    The zone is `name`, or this machine's zone if `name` is empty.
    """
    zone_name = name or local_zone()
    time_zone = zone.zone_by_name(zone_name)
    return zone.to_tag(moment.astimezone(time_zone), zone_name if time_zone else "")


def local_zone() -> str:
    """Return the name of this machine's time zone, or "" if the name is unknown.

    tzlocal ignores a rule in TZ, such as ``EAST-9``, and then names a zone that the clock does not follow.
    """
    name = os.environ.get("TZ", "/etc/localtime").removeprefix(":")
    if name.startswith("/"):
        name = str(Path(name).resolve()).rpartition("/zoneinfo/")[2]
    if name.endswith("UTC"):
        # A container may have its host's zone file mounted over the UTC file, so this name is unreliable.
        return ""
    return name if zone.zone_by_name(name) else ""


def leave_no_core_dump() -> None:
    """Disable core dumps, because memory contains passwords and rows.

    Every program that we start inherits the limit. The kernel ignores it if core dumps are piped to a
    program, so the process is also marked as not dumpable. This also prevents other processes of the same
    user from reading our environment.
    """
    import resource

    with contextlib.suppress(OSError, ValueError):
        resource.setrlimit(resource.RLIMIT_CORE, (0, 0))
    with contextlib.suppress(OSError, AttributeError, ImportError):
        import ctypes  # missing in a Python that was built without libffi

        ctypes.CDLL(None).prctl(_PR_SET_DUMPABLE, 0, 0, 0, 0)
