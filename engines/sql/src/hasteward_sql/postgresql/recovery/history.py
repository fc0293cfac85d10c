"""The timelines that have led to a server, and the base backups on them. Positions are bytes of WAL. Pure."""

from __future__ import annotations

import re
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from typing import NamedTuple

from hasteward import Refused


def parse_lsn(text: str) -> int:
    """Convert an LSN such as ``16/B374D848`` to a byte position in the WAL."""
    high, low = text.split("/")
    return int(high, 16) << 32 | int(low, 16)


def format_lsn(position: int) -> str:
    """Format a byte position in the WAL as an LSN, such as ``16/B374D848``."""
    return f"{position >> 32:X}/{position & 0xFFFFFFFF:X}"


def in_utc(time: datetime) -> str:
    """Format a time for a message, in a form that ``--at`` accepts."""
    return f"{time.astimezone(UTC).replace(tzinfo=None)} UTC"


@dataclass(frozen=True, slots=True)
class BaseBackup:
    """A physical backup that covers the WAL positions from `start` to `stop`, ending on `timeline`.

    `ended` is precise to the second. `repository` is the number of the repository that holds the backup.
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
        """The first moment that is certainly after the backup, whose end is only known to the second."""
        return self.ended + timedelta(seconds=1)


class Stretch(NamedTuple):
    """The positions that a history has on `timeline`. The first stretch has the `parent` 0."""

    timeline: int
    parent: int
    start: int
    end: int


@dataclass(frozen=True, slots=True)
class WalHistory:
    """A server's `timeline`, and the `text` of its history file; "" if it has none."""

    timeline: int
    text: str
    segment_size: int

    @classmethod
    def of_stretches(cls, stretches: Sequence[Stretch], segment_size: int) -> WalHistory:
        """Return the history that consists of these stretches, oldest first."""
        lines = (f"{each.timeline}\t{format_lsn(each.end)}\tsaved by hasteward\n" for each in stretches[:-1])
        return cls(stretches[-1].timeline, "".join(lines), segment_size)

    @property
    def file(self) -> str:
        """The name of the history file."""
        return f"{self.timeline:08X}.history"

    @property
    def forks(self) -> list[tuple[int, int]]:
        """Each earlier timeline with the position at which it was left, oldest first."""
        # A line reads: "1  0/3000158  no recovery target specified"
        entries = re.findall(r"(?m)^(\d+)\s+(\w+/\w+)", self.text)
        return [(int(timeline), parse_lsn(lsn)) for timeline, lsn in entries]

    def stretches(self, end: int) -> list[Stretch]:
        """Return the timelines on which the WAL up to `end` was written, oldest first."""
        spans = []
        timeline = self.timeline
        for parent, fork in reversed(self.forks):
            if fork < end:
                spans.append((timeline, fork, end))
                end = fork
            timeline = parent
        stretches = [Stretch(timeline, 0, 0, end)]
        for child, start, stop in reversed(spans):
            stretches.append(Stretch(child, stretches[-1].timeline, start, stop))
        return stretches

    def timeline_at(self, position: int) -> int:
        """Return the timeline on which the WAL byte at `position` was written."""
        timeline = self.timeline
        # newest first: after a recovery to an earlier time, a fork can precede that of its parent
        for parent, fork in reversed(self.forks):
            if position >= fork:
                break
            timeline = parent
        return timeline

    def segment(self, number: int) -> str:
        """Return the file name of the WAL segment with this `number`.

        A segment that contains a fork is complete only on the later timeline, so its last byte decides.
        """
        high, low = divmod(number, 2**32 // self.segment_size)
        last_byte = (number + 1) * self.segment_size - 1
        return f"{self.timeline_at(last_byte):08X}{high:08X}{low:08X}"

    def usable(self, backups: Iterable[BaseBackup]) -> list[BaseBackup]:
        """Return the backups that lie on this history and not on an abandoned timeline, oldest first."""
        on_history = (backup for backup in backups if self.timeline_at(backup.stop - 1) == backup.timeline)
        return sorted(on_history, key=lambda backup: backup.stop)


def choose_backup(usable: list[BaseBackup], time: datetime | None) -> BaseBackup:
    """Return the newest backup that ended before `time`, or raise Refused. None means the present.

    `usable` is sorted oldest first, and is not empty.
    """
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
