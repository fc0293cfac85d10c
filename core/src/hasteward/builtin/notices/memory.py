"""What the readers of a URL know, kept on this machine."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import dataclass
from datetime import datetime
from typing import Any

from hasteward.app.news import News
from hasteward.app.state import StateFile
from hasteward.domain.errors import DependencyError
from hasteward.domain.run import RunPart


@dataclass(slots=True)
class NewsMemory:
    """Its `news` are written back."""

    news: News


@contextmanager
def remembered(url: str, now: datetime) -> Iterator[NewsMemory]:
    """One run at a time is in this block. Without a folder for state, every failure is news."""
    file = StateFile("messages", url)
    with ExitStack() as stack:
        with suppress(DependencyError):
            stack.enter_context(file.locked())
        memory = NewsMemory(before := _news(file.read(), now))
        try:
            yield memory
        finally:
            with suppress(DependencyError):
                if memory.news != before:
                    file.write(memory.news)


def _news(stored: dict[str, Any], now: datetime) -> News:
    """Earlier releases have stored only `told` and `untold`."""
    try:
        times = {key: datetime.fromisoformat(time) for key, time in dict(stored.get("times", {})).items()}
        return News(
            dict(stored["told"]),
            tuple(map(_part, stored["untold"])),
            {key: _part(part) for key, part in dict(stored.get("found", {})).items()},
            dict.fromkeys(stored["told"], now) | times,
        )
    except (KeyError, TypeError, ValueError):
        return News()


def _part(stored: dict[str, Any]) -> RunPart:
    return RunPart(**stored | {"text": tuple(stored["text"]), "covers": tuple(stored.get("covers", ()))})
