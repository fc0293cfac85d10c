"""Choose the part of a repository's data that a check reads, so that everything is read within some days.

Restic can check one of N equal parts. The calendar assigns a part to each day, so that all machines agree. A
check reads the parts of all days since the last check without findings, and so makes up for missed days.
"""

from __future__ import annotations

from collections.abc import Collection
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta

#: restic assigns files to parts by the first byte of their names
_MAX_PARTS = 256
#: with more parts to read again than this, all data is read
_MAX_REREAD_PARTS = 16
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
        """Return ``all``, ``part 7 of 30`` or ``parts 7, 8 of 30``."""
        if self.whole:
            return "all"
        return f"part{'s' if len(self.parts) > 1 else ''} {', '.join(map(str, self.parts))} of {self.of}"


EVERYTHING = Share((1,), 1)
NOTHING = Share((), 0)


def share_due(now: datetime, last: datetime | None, days: int) -> Share:
    """Return the parts of the data to read `now`, so that everything is read within `days`.

    These are the parts of all days since `last`, the last check without findings. If there was no such check,
    or `last` is in the future because a clock was wrong, only today's part is read.
    """
    if days < 1:
        return NOTHING
    part_count = min(days, _MAX_PARTS)
    # a "day" is the time for one part; it exceeds 24 hours only if there are more days than parts
    day_length = timedelta(days=days) / part_count
    today = (now - _EPOCH) // day_length
    last_read_day = today - 1 if last is None or last > now else (last - _EPOCH) // day_length
    # restic checks the structure again for each part, so reading everything is cheaper than many parts
    if 2 * (today - last_read_day) > part_count:
        return EVERYTHING
    return Share(
        tuple(sorted(number % part_count + 1 for number in range(last_read_day + 1, today + 1))), part_count
    )


def share_to_reread(packs: Collection[str], due: Share) -> Share:
    """Return the parts to read in addition to `due`, so that earlier damage is checked again.

    `packs` are the first bytes, in hex, of the names of the suspect files. Of N parts, restic puts a file
    into part ``first byte % N + 1``, so with 256 parts each byte has its own. If too many parts are needed,
    everything is read.
    """

    def is_due(first_byte: int) -> bool:
        return bool(due.parts) and first_byte % due.of + 1 in due.parts

    first_bytes = sorted(int(prefix, 16) for prefix in packs)
    parts = tuple(first_byte + 1 for first_byte in first_bytes if not is_due(first_byte))
    return EVERYTHING if len(parts) > _MAX_REREAD_PARTS else Share(parts, _MAX_PARTS)
