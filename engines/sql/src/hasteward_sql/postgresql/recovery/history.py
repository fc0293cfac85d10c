"""The timelines that have led to a server, and the base backups on them. Positions are bytes of WAL. Pure."""

from __future__ import annotations

import re
from collections.abc import Iterable
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta

from hasteward import Refused


def parse_lsn(text: str) -> int:
    """The position that PostgreSQL writes as ``16/B374D848``."""
    high, low = text.split("/")
    return int(high, 16) << 32 | int(low, 16)


def format_lsn(position: int) -> str:
    """The reverse of `parse_lsn`."""
    return f"{position >> 32:X}/{position & 0xFFFFFFFF:X}"


def in_utc(time: datetime) -> str:
    """A time in a message, as ``--at`` takes it."""
    return f"{time.astimezone(UTC).replace(tzinfo=None)} UTC"


@dataclass(frozen=True, slots=True)
class BaseBackup:
    """A physical backup. It `ended` in that second, at position `stop` of `timeline`. `repository` is the
    number of the one that has it, if there can be several.
    """

    name: str
    ended: datetime
    timeline: int
    start: int
    stop: int
    size: int = 0
    repository: int = 1

    @property
    def earliest(self) -> datetime:
        """The first moment that surely follows it."""
        return self.ended + timedelta(seconds=1)


@dataclass(frozen=True, slots=True)
class WalHistory:
    """A server's `timeline`, and the `text` of its history file; "" if it has none."""

    timeline: int
    text: str
    segment_size: int

    @property
    def file(self) -> str:
        """The name of the history file."""
        return f"{self.timeline:08X}.history"

    @property
    def forks(self) -> list[tuple[int, int]]:
        """Each earlier timeline with the position at which it was left, oldest first."""
        return [(int(old), parse_lsn(at)) for old, at in re.findall(r"(?m)^(\d+)\s+(\w+/\w+)", self.text)]

    def timeline_at(self, position: int) -> int:
        """The timeline on which this byte was written."""
        timeline = self.timeline
        # newest first: after a recovery to an earlier time, a fork can precede that of its parent
        for parent, fork in reversed(self.forks):
            if position >= fork:
                break
            timeline = parent
        return timeline

    def segment(self, number: int) -> str:
        """The file with that segment. One with a fork is whole only on the later timeline."""
        high, low = divmod(number, 2**32 // self.segment_size)
        return f"{self.timeline_at((number + 1) * self.segment_size - 1):08X}{high:08X}{low:08X}"

    def usable(self, backups: Iterable[BaseBackup]) -> list[BaseBackup]:
        """Those that are not on an abandoned branch, oldest first."""
        ours = (backup for backup in backups if self.timeline_at(backup.stop - 1) == backup.timeline)
        return sorted(ours, key=lambda backup: backup.stop)


def choose_backup(usable: list[BaseBackup], time: datetime | None) -> BaseBackup:
    """The newest of `usable`, which is not empty, that ended before `time`."""
    if time is None:
        return usable[-1]
    if before := [backup for backup in usable if backup.earliest <= time]:
        return before[-1]
    named = f", {usable[0].name}" if usable[0].name else ""
    raise Refused(
        f"{in_utc(time)} is before the end of the oldest base backup{named}",
        hint=f"the earliest moment is --at '{in_utc(usable[0].earliest)}'",
        code="recovery.outside_window",
    )
