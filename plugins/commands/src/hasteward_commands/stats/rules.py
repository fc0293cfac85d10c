"""How the backups of a cluster grow."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta

from hasteward.domain.snapshots.listing import Snapshot

#: the period that growth refers to, and how far back sizes are compared
MONTH = timedelta(days=30)
_WEEK = timedelta(days=7)


@dataclass(frozen=True, slots=True)
class Size:
    """The size of one backup."""

    time: datetime
    size: int


def daily_sizes(backups: Iterable[Snapshot]) -> list[Size]:
    """Return the size of each day's last backup, oldest first, for the month up to the newest backup."""
    last_of_day = {
        backup.time.date(): Size(backup.time, backup.size)
        for backup in sorted(backups, key=lambda backup: backup.time)
        if backup.size is not None
    }
    days = list(last_of_day.values())
    return [day for day in days if day.time > days[-1].time - MONTH]


def growth(days: Sequence[Size]) -> int | None:
    """Return the growth in bytes per month between the first and last size, or None for less than a week."""
    if not days or days[-1].time - days[0].time < _WEEK:
        return None
    first = days[0]
    last = days[-1]
    return round((last.size - first.size) * (MONTH / (last.time - first.time)))
