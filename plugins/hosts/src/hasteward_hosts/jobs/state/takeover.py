"""When this machine has taken a configuration over from the backups of a host."""

from __future__ import annotations

import os
from contextlib import suppress
from datetime import datetime
from pathlib import Path

from hasteward.app.state import StateFile
from hasteward.domain.errors import DependencyError


def record_takeover(file: Path, time: datetime) -> None:
    """Remember that the backups up to `time` were not made by this machine's jobs of `file`."""
    with suppress(DependencyError):  # It only makes the advice of ``get status`` shorter.
        _state_of(file).write({"time": time.isoformat()})


def takeover_time(file: Path | str) -> datetime | None:
    """Return when the configuration `file` was taken over, or None if it never was."""
    with suppress(KeyError, TypeError, ValueError):
        return datetime.fromisoformat(_state_of(file).read()["time"])
    return None


def _state_of(file: Path | str) -> StateFile:
    return StateFile("takeover", os.path.realpath(file))
