"""Schedules: the five fields of cron, in a time zone.

Days are selected as by a Kubernetes CronJob: ``?`` is ``*``, and if neither the day of the month nor that of
the week is ``*``, it is enough that one of them matches.

A field may contain ``H``, as in Jenkins: a value that is derived from a name. With ``H 2 * * *``, a thousand
clusters are spread over the hour, and each has the same minute every night. If the minute is derived, so is
the second; otherwise all runs of a minute would start at the same time.

When clocks change, times are interpreted as in RFC 5545: a time that is skipped is shifted by the length of
the gap, and a time that occurs twice counts only the first time. Only a schedule for every hour also runs in
the repeated hour.
"""

from __future__ import annotations

import hashlib
import re
from bisect import bisect_right
from dataclasses import dataclass
from datetime import UTC, date, datetime, time, timedelta, tzinfo
from functools import cache, lru_cache
from typing import TYPE_CHECKING
from zoneinfo import ZoneInfo, available_timezones

from hasteward.domain.errors import InvalidInput

if TYPE_CHECKING:
    from cronsim import CronSim

#: the fields, and the range of ``H`` in each; every month has a day 28
_FIELDS = {
    "minute": range(60),
    "hour": range(24),
    "day of the month": range(1, 29),
    "month": range(1, 13),
    "day of the week": range(7),
}
_NICKNAMES = {
    "@hourly": "0 * * * *",
    "@daily": "0 0 * * *",
    "@midnight": "0 0 * * *",
    "@weekly": "0 0 * * 0",
    "@monthly": "0 0 1 * *",
    "@yearly": "0 0 1 1 *",
    "@annually": "0 0 1 1 *",
}
_SPREAD = re.compile(r"H(?:\((\d{1,2}-\d{1,2})\))?(?:/(\d{1,2}))?")
#: the maximum length of a value in a message
_SHOWN = 60
_DAY = timedelta(days=1)
#: works without a time zone database, which small images lack
UTC_ZONE = "Etc/UTC"
#: CronSim needs a start time, also to validate a schedule
_ANY_TIME = datetime(2000, 1, 1, tzinfo=UTC)


@dataclass(frozen=True, slots=True)
class Schedule:
    """Use `parse` to create one. In `text`, each ``H`` is replaced by numbers. All runs are at `second`."""

    text: str
    zone: str = UTC_ZONE
    second: int = 0

    @classmethod
    def parse(cls, text: str, zone: str = UTC_ZONE, name: str = "") -> Schedule:
        """Parse a schedule. Each ``H`` is derived from `name`. Raises InvalidInput."""
        typed = " ".join(text.split())
        fields = _NICKNAMES.get(typed.lower(), typed).upper().replace("?", "*").split()
        if len(fields) != len(_FIELDS):
            raise _invalid(typed, f"it needs {len(_FIELDS)} fields, not {len(fields)}", fields)
        resolved = [
            _resolve(fields[place], f"{title} {name}", usual)
            for place, (title, usual) in enumerate(_FIELDS.items())
        ]
        if _is_valid(f"* * {resolved[2]} * *") and _is_valid(f"* * * * {resolved[4]}"):
            resolved[2], resolved[4] = _days(resolved[2], resolved[4])
        if not _is_valid(" ".join(resolved)):
            raise _invalid(typed, _why(fields, resolved), fields)
        second = _number(f"second {name}") % 60 if "H" in fields[0] else 0
        return cls(" ".join(resolved), time_zone(zone), second)

    def next(self, after: datetime) -> datetime:
        """The first time after `after`, in UTC."""
        seconds = timedelta(seconds=self.second)
        after -= seconds
        day = after.astimezone(UTC).date()
        while True:
            times = self._times(day)
            place = bisect_right(times, after)
            if place < len(times):
                return times[place] + seconds
            day += _DAY

    def latest(self, until: datetime) -> datetime:
        """The last time that is not after `until`, in UTC."""
        seconds = timedelta(seconds=self.second)
        until -= seconds
        day = until.astimezone(UTC).date()
        while True:
            times = self._times(day)
            place = bisect_right(times, until)
            if place:
                return times[place - 1] + seconds
            day -= _DAY

    def _times(self, day: date) -> tuple[datetime, ...]:
        """All times on a day in UTC. The days are checked first, because most schedules have few."""
        return _times(self.text, self.zone, day) if any(_named_around(self.text, day)) else ()


@cache
def time_zone(name: str) -> str:
    """The time zone's name as the IANA database spells it."""
    wanted = "_".join(name.split()).lower()
    if wanted in {"utc", "etc/utc"}:
        return UTC_ZONE
    found = next((zone for zone in available_timezones() if zone.lower() == wanted), None)
    if found is None:
        raise InvalidInput(
            f"{name!r} is not a time zone",
            hint='use a name of the IANA database, as in "Europe/Berlin"',
            code="schedule.zone",
        )
    return found


def _invalid(typed: str, why: str, fields: list[str]) -> InvalidInput:
    hint = 'write minute, hour, day of the month, month and day of the week, as in "0 2 * * *"'
    if len(fields) == len(_FIELDS) + 1:
        hint = f'there are no seconds; write "{" ".join(fields[1:])}"'
    if "TZ=" in typed.upper():
        hint = "set the time zone in timeZone"
    return InvalidInput(f"{typed[:_SHOWN]!r} is not a schedule: {why}", hint=hint, code="schedule.invalid")


def _why(fields: list[str], resolved: list[str]) -> str:
    """The reason why a schedule is invalid."""
    for place, title in enumerate(_FIELDS):
        if not _is_valid(" ".join(resolved[place] if place == one else "*" for one in range(len(_FIELDS)))):
            return f"the {title} {fields[place][:_SHOWN]!r} is not valid"
    return "there is no such day"


def _number(name: str) -> int:
    """A large number that is derived from a name."""
    return int.from_bytes(hashlib.sha256(name.encode()).digest()[:8])


def _resolve(field: str, name: str, usual: range) -> str:
    """Replace each ``H`` by numbers. An invalid one is left as it is, and makes the field invalid."""

    def values(term: str) -> str:
        found = _SPREAD.fullmatch(term)
        if found is None:
            return term
        span, step = usual, int(found[2] or len(usual))
        if found[1]:
            first, last = map(int, found[1].split("-"))
            span = range(first, last + 1)
        if step == 0 or not span or span[0] not in usual or span[-1] not in usual:
            return term
        every = min(step, len(span))
        return ",".join(map(str, span[_number(name) % every :: every]))

    return ",".join(values(term) for term in field.split(","))


def _days(of_month: str, of_week: str) -> tuple[str, str]:
    """Write the two fields so that CronSim reads them as a CronJob does. It follows Debian's cron, where both
    must match if one begins with a star, as ``*/2`` does.
    """
    month, week = ("*" if {"*", "*/1"} & set(one.split(",")) else one for one in (of_month, of_week))
    if "*" in {month, week}:
        return month, week
    return month.replace("*", "1-31"), week.replace("*", "0-6")


@lru_cache(maxsize=8192)
def _is_valid(text: str) -> bool:
    """Whether the schedule can be parsed, and is ever due."""
    from cronsim import CronSim, CronSimError  # only who has a schedule needs it

    try:
        return next(CronSim(text, _ANY_TIME), None) is not None
    except CronSimError:
        return False


@lru_cache(maxsize=1024)
def _rule(text: str) -> CronSim:
    from cronsim import CronSim

    return CronSim(text, _ANY_TIME)


@cache
def _zone(name: str) -> tzinfo:
    return UTC if name == UTC_ZONE else ZoneInfo(name)


def _named_around(text: str, day: date) -> list[date]:
    """The days of the schedule that can overlap with `day` in UTC, in whichever time zone."""
    rule = _rule(text)
    around = (day - _DAY, day, day + _DAY)
    return [one for one in around if one.month in rule.months and rule.match_day(one)]


@lru_cache(maxsize=4096)
def _times(text: str, zone: str, day: date) -> tuple[datetime, ...]:
    rule, place = _rule(text), _zone(zone)
    every_hour = len(rule.hours) == len(_FIELDS["hour"])
    found = set()
    for named in _named_around(text, day):
        for hour in rule.hours:
            for minute in rule.minutes:
                clock = datetime.combine(named, time(hour, minute), place)
                first = clock.astimezone(UTC)
                found.add(first)
                # for a skipped time, fold=1 gives an earlier time, which is ignored
                again = clock.replace(fold=1).astimezone(UTC)
                if every_hour and again > first:
                    found.add(again)
    return tuple(sorted(one for one in found if one.date() == day))
