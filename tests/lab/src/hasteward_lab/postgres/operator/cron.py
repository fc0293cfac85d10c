"""A schedule of six fields, seconds first, and when it is due next."""

from __future__ import annotations

import datetime as dt
import re
from dataclasses import dataclass

_NAMED = {
    "@yearly": "0 0 0 1 1 *",
    "@monthly": "0 0 0 1 * *",
    "@weekly": "0 0 0 * * 0",
    "@daily": "0 0 0 * * *",
    "@hourly": "0 0 * * * *",
}
_RANGES = ((0, 59), (0, 59), (0, 23), (1, 31), (1, 12), (0, 6))
_PART = re.compile(r"(\*|\?|\d+(?:-\d+)?)(?:/(\d+))?")
# Four years contain every date, including 29 February.
_DAYS = 4 * 366


@dataclass(frozen=True)
class Schedule:
    """The values that each cron field allows. If both day and weekday are restricted, either may match."""

    fields: tuple[frozenset[int], ...]
    open_day: bool
    open_weekday: bool

    @classmethod
    def parse(cls, text: str) -> Schedule:
        """Parse a schedule such as `0 30 2 * * *` or `@daily`; raise ValueError if it is invalid."""
        words = _NAMED.get(text.strip(), text).split()
        if len(words) != len(_RANGES):
            raise ValueError(f"expected exactly 6 fields, found {len(words)}: {words}")
        fields = tuple(_parse_field(word, *limits) for word, limits in zip(words, _RANGES, strict=True))
        day, _month, weekday = words[3:]
        return cls(fields, open_day=day.startswith(("*", "?")), open_weekday=weekday.startswith(("*", "?")))

    def after(self, moment: dt.datetime) -> dt.datetime | None:
        """Return the first scheduled time after `moment`, or None if the schedule never matches."""
        earliest = moment.replace(microsecond=0) + dt.timedelta(seconds=1)
        seconds, minutes, hours = (sorted(row) for row in self.fields[:3])
        for ahead in range(_DAYS):
            day = earliest.date() + dt.timedelta(days=ahead)
            if not self._matches_date(day):
                continue
            for hour in hours:
                for minute in minutes:
                    for second in seconds:
                        candidate = dt.datetime.combine(day, dt.time(hour, minute, second), earliest.tzinfo)
                        if candidate >= earliest:
                            return candidate
        return None

    def _matches_date(self, day: dt.date) -> bool:
        """Return whether the schedule runs on a date. If day and weekday are both set, one is enough."""
        days, months, weekdays = self.fields[3:]
        if day.month not in months:
            return False
        day_matches = day.day in days
        weekday_matches = day.isoweekday() % 7 in weekdays
        if self.open_day or self.open_weekday:
            return day_matches and weekday_matches
        return day_matches or weekday_matches


def _parse_field(word: str, least: int, most: int) -> frozenset[int]:
    """Return the values that a cron field allows, such as `*`, `1,5-7` or `10/15`."""
    values: set[int] = set()
    for part in word.split(","):
        match = _PART.fullmatch(part)
        if not match:
            raise ValueError(f"failed to parse {part!r}")
        span, step = match.groups()
        begin, _, end = span.partition("-")
        if begin in "*?":
            first, last = least, most
        elif step and not end:
            first, last = int(begin), most
        else:
            first, last = int(begin), int(end or begin)
        if not least <= first <= last <= most:
            raise ValueError(f"{part!r} is out of range: {least} to {most}")
        values.update(range(first, last + 1, int(step or 1)))
    return frozenset(values)
