"""How the backups of a cluster grow."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta

from hasteward.domain.snapshot import Snapshot

#: the period that growth refers to, and how far back sizes are compared
MONTH = timedelta(days=30)
_WEEK = timedelta(days=7)


@dataclass(frozen=True, slots=True)
class Size:
    """The size of one backup."""

    time: datetime
    size: int


def sizes(backups: Iterable[Snapshot]) -> list[Size]:
    """The last backup of each day, oldest first, for the month before the newest one."""
    days = {
        one.time.date(): Size(one.time, one.size)
        for one in sorted(backups, key=lambda one: one.time)
        if one.size is not None
    }
    found = list(days.values())
    return [one for one in found if one.time > found[-1].time - MONTH]


def growth(found: Sequence[Size]) -> int | None:
    """The growth in bytes per month, from the first to the last size; None for less than a week."""
    if not found or found[-1].time - found[0].time < _WEEK:
        return None
    first, last = found[0], found[-1]
    return round((last.size - first.size) * (MONTH / (last.time - first.time)))
