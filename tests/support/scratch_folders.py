"""A fake server and an engine context for the tests of scratch folders."""

from __future__ import annotations

import os
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any, cast

from hasteward.ports.context import EngineContext, Run, Tuning
from hasteward.testing import RecordingReporter, VirtualClock
from hasteward_via.processes import HostProcesses

#: A fake server that writes its PID file. In the background, it would ignore QUIT.
SERVER = 'setsid /usr/bin/env --default-signal /usr/bin/tail -F "$1/log" >/dev/null 2>&1 & echo $! >"$1/pid"'


def context(**environment: str) -> EngineContext:
    clock = VirtualClock()
    return EngineContext(
        kubernetes=cast("Any", None),
        clock=clock,
        reporter=RecordingReporter(),
        run=Run("1" * 16, clock.now()),
        approve=lambda _: True,
        tuning=Tuning(stall_seconds=30),
        host=HostProcesses(dict(os.environ) | environment, Path("/nonexistent")),
    )


def wait_for(condition: Callable[[], bool]) -> None:
    deadline = time.monotonic() + 20
    while not condition():
        assert time.monotonic() < deadline
        time.sleep(0.05)


def is_gone(pid: int) -> bool:
    """Return whether a process has exited or is a zombie."""
    try:
        return ") Z " in Path(f"/proc/{pid}/stat").read_text(encoding="utf-8")
    except OSError:
        return True
