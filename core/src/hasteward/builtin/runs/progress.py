"""How far a run has come, by the lines that it has written."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from hasteward.app.output.document import Result


@dataclass(frozen=True, slots=True)
class RunProgress(Result):
    """The bytes that the current `phase` has transferred.

    `percent` is the engine's own estimate if it reports one, else the share of the expected `about` bytes.
    Both are null if there is no estimate, or it was exceeded.
    """

    phase: str
    done: int
    about: int | None
    percent: int | None


def progress_in(lines: Sequence[Mapping[str, Any]]) -> RunProgress | None:
    """Return the latest progress in a run's event lines, or None if its current phase has reported none."""
    for line in reversed(lines):
        if line.get("type") == "phase":
            break
        if line.get("type") == "progress":
            phase = line["phase"]
            done = line["done"]
            about = line["about"]
            if share := line.get("share"):
                return RunProgress(phase, done, None, int(100 * share))
            if about and done <= about:
                return RunProgress(phase, done, about, 100 * done // about)
            return RunProgress(phase, done, None, None)
    return None
