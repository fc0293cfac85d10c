"""Store on this machine which failures each notification URL has been notified of."""

from __future__ import annotations

import zlib
from collections.abc import Collection, Iterable, Iterator
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import dataclass
from datetime import datetime
from pathlib import Path
from typing import Any

from hasteward.app.state import StateFile
from hasteward.domain.errors import DependencyError
from hasteward.domain.run import RunPart
from hasteward_monitoring.notifications import NotificationState


@dataclass(slots=True)
class NewsMemory:
    """The notification state of one URL. Changes to `news` are written back to the state file.

    On a full disk only empty files can be created. The `receipt` of a sent message then becomes the name of
    such a file. Later runs find it in `receipts`, and do not send the message again.
    """

    news: NotificationState
    receipts: Collection[str] = ()
    receipt: str = ""


def receipt_for(news: NotificationState, now: datetime) -> str:
    """Return the suffix of the empty file that marks the queued message as sent.

    On a full disk the state cannot be saved, and every run would send the message again. An empty file can
    still be created. The suffix depends on the news and the date, so the message is repeated once a day.
    """
    untold = sorted((part.key, part.error) for part in news.untold)
    return f".sent-{zlib.crc32(ascii((now.date(), untold)).encode())}"


@contextmanager
def notification_state(url: str, now: datetime) -> Iterator[NewsMemory]:
    """Lock and load the notification state of a URL, and save its changes after the block.

    Without a state folder nothing is remembered, so every failure is reported as new.
    """
    file = StateFile("messages", url)
    with ExitStack() as stack:
        receipts = {}
        with suppress(DependencyError):
            stack.enter_context(file.locked())
            receipts = {path.suffix: path for path in file.path().parent.glob(f"{file.path().name}.sent-*")}
        stored_news = _parse_news(file.read(), now)
        memory = NewsMemory(stored_news, receipts)
        try:
            yield memory
        finally:
            if memory.news != stored_news:
                with suppress(DependencyError, OSError):
                    _save(file, memory, receipts.values())


def _save(file: StateFile, memory: NewsMemory, old_receipts: Iterable[Path]) -> None:
    """Write the notification state, and remove the receipts that it makes unnecessary.

    If the disk is full, leave a receipt instead: an empty file whose name says which message was sent, so
    that the next run does not send it again.
    """
    try:
        file.write(memory.news)
    except DependencyError:
        if memory.receipt:
            file.path().with_suffix(memory.receipt).touch()
        return
    for path in old_receipts:
        path.unlink()


def _parse_news(stored: dict[str, Any], now: datetime) -> NotificationState:
    """Parse the content of a state file. A missing or damaged state gives an empty `NotificationState`.

    Earlier releases stored only `told` and `untold`, so a missing time of notification is taken as `now`.
    """
    try:
        times = {key: datetime.fromisoformat(time) for key, time in dict(stored.get("times", {})).items()}
        return NotificationState(
            dict(stored["told"]),
            tuple(map(_parse_part, stored["untold"])),
            {key: _parse_part(part) for key, part in dict(stored.get("found", {})).items()},
            dict.fromkeys(stored["told"], now) | times,
        )
    except KeyError, TypeError, ValueError:
        return NotificationState()


def _parse_part(stored: dict[str, Any]) -> RunPart:
    """Rebuild a `RunPart` from the state file, in whose JSON its tuples have become lists."""
    fields = {**stored, "text": tuple(stored["text"]), "covers": tuple(stored.get("covers", ()))}
    return RunPart(**fields)
