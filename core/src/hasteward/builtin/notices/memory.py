"""What the readers of a URL know, kept on this machine."""

from __future__ import annotations

import zlib
from collections.abc import Collection, Iterator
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
    """Its `news` are written back. A full disk takes only empty files: then the `receipt` for a message that
    was sent becomes the name of one, and is among the `receipts` of the next runs.
    """

    news: News
    receipts: Collection[str] = ()
    receipt: str = ""


def receipt_for(news: News, now: datetime) -> str:
    """It is the same for the same news on the same day."""
    untold = sorted((part.key, part.error) for part in news.untold)
    return f".sent-{zlib.crc32(ascii((now.date(), untold)).encode())}"


@contextmanager
def remembered(url: str, now: datetime) -> Iterator[NewsMemory]:
    """One run at a time is in this block. Without a folder for state, every failure is news."""
    file = StateFile("messages", url)
    with ExitStack() as stack:
        receipts = {}
        with suppress(DependencyError):
            stack.enter_context(file.locked())
            receipts = {path.suffix: path for path in file.path().parent.glob(f"{file.path().name}.sent-*")}
        memory = NewsMemory(before := _news(file.read(), now), receipts)
        try:
            yield memory
        finally:
            with suppress(DependencyError, OSError):
                try:
                    if memory.news != before:
                        file.write(memory.news)
                        for path in receipts.values():
                            path.unlink()
                except DependencyError:
                    if memory.receipt:
                        file.path().with_suffix(memory.receipt).touch()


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
