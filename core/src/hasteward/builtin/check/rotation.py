"""Choose the part of a repository's data that a check reads, so that everything is read within some days.

Restic can check one of N equal parts. The calendar assigns a part to each day, so that all machines agree. A
check reads the parts of all days since the last check without findings, and so makes up for missed days.
"""

from __future__ import annotations

from collections.abc import Collection
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta

#: restic assigns files to parts by the first byte of their names
_MOST_PARTS = 256
#: with more parts to read again than this, all data is read
_MOST_AGAIN = 16
_EPOCH = datetime.fromtimestamp(0, UTC)


@dataclass(frozen=True, slots=True)
class Share:
    """The `parts` to read, counted from 1, out of `of`. If `parts` is empty, no data is read."""

    parts: tuple[int, ...]
    of: int

    @property
    def whole(self) -> bool:
        """Whether all data is read."""
        return len(self.parts) == self.of > 0

    def __str__(self) -> str:
        """``all``, ``part 7 of 30``, ``parts 7, 8 of 30``."""
        if self.whole:
            return "all"
        return f"part{'s' if len(self.parts) > 1 else ''} {', '.join(map(str, self.parts))} of {self.of}"


EVERYTHING = Share((1,), 1)
NOTHING = Share((), 0)


def share_due(now: datetime, last: datetime | None, days: int) -> Share:
    """The parts to read `now` so that everything is read within `days`. `last` is the last check without
    findings.

    If `last` is in the future, a clock was wrong, and only today's part is read.
    """
    if days < 1:
        return NOTHING
    of = min(days, _MOST_PARTS)
    day = timedelta(days=days) / of
    today = (now - _EPOCH) // day
    read = today - 1 if last is None or last > now else (last - _EPOCH) // day
    # restic checks the structure again for each part, so reading everything is cheaper than many parts
    if 2 * (today - read) > of:
        return EVERYTHING
    return Share(tuple(sorted(number % of + 1 for number in range(read + 1, today + 1))), of)


def share_again(packs: Collection[str], due: Share) -> Share:
    """The smallest parts that hold the files whose names begin with `packs`, unless they are in `due`."""
    firsts = sorted(int(one, 16) for one in packs)
    parts = tuple(first + 1 for first in firsts if not due.parts or first % due.of + 1 not in due.parts)
    return EVERYTHING if len(parts) > _MOST_AGAIN else Share(parts, _MOST_PARTS)
