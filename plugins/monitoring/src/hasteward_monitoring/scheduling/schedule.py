"""Schedules: the five fields of cron, in a time zone.

Days are selected as by a Kubernetes CronJob: ``?`` is ``*``, and if neither the day of the month nor that of
the week is ``*``, it is enough that one of them matches.

A field may contain ``H``, as in Jenkins: a value that is derived from a name. With ``H 2 * * *``, a thousand
clusters are spread over the hour, and each has the same minute every night. If the minute is derived, so is
the second; otherwise all runs of a minute would start at the same time.

When clocks change, times are interpreted as in RFC 5545: a time that is skipped is shifted by the length of
the gap, and a time that occurs twice counts only the first time. Only a schedule for every hour also runs in
the repeated hour.

CronSim parses the fields and selects the days, but its iterator is not used. It follows Debian's cron when
clocks change, so it leaves out ``*/30 2 * * *`` on the day that has no 02:00. In the repeated hour it can
return a time that has passed.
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
#: ``H`` with an optional range and step, as in ``H(0-29)/10``
_HASH_TERM = re.compile(r"H(?:\((\d{1,2}-\d{1,2})\))?(?:/(\d{1,2}))?")
#: the maximum length of a value in a message
_MAX_QUOTED = 60
_DAY = timedelta(days=1)
#: works without a time zone database, which small images lack
UTC_ZONE = "Etc/UTC"
#: this machine's zone, if its name is unknown
LOCAL_ZONE = "Local"
#: CronSim needs a start time, also to validate a schedule
_ANY_TIME = datetime(2000, 1, 1, tzinfo=UTC)


@dataclass(frozen=True, slots=True)
class Schedule:
    """A cron schedule in a time zone. Use `parse` to create one.

    In `text`, each ``H`` has been replaced by numbers. Every run starts at `second` within its minute.
    """

    text: str
    zone: str = UTC_ZONE
    second: int = 0

    @classmethod
    def parse(cls, text: str, zone: str = UTC_ZONE, name: str = "") -> Schedule:
        """Parse a schedule such as ``H 2 * * *`` or ``@daily``, or raise InvalidInput.

        ``H`` stands for a value that is derived from a hash of `name`, as in Jenkins. It spreads the runs of
        many clusters over time, while each keeps its own fixed time.
        """
        typed = " ".join(text.split())
        expanded = _NICKNAMES.get(typed.lower(), typed)
        fields = expanded.upper().replace("?", "*").split()
        if len(fields) != len(_FIELDS):
            raise _invalid(typed, f"it needs {len(_FIELDS)} fields, not {len(fields)}", fields)
        minute, hour, day, month, weekday = (
            _resolve_field(field, f"{title} {name}", _FIELDS[title])
            for field, title in zip(fields, _FIELDS, strict=True)
        )
        if _is_valid(f"* * {day} * *") and _is_valid(f"* * * * {weekday}"):
            day, weekday = _day_fields_for_cronsim(day, weekday)
        resolved = [minute, hour, day, month, weekday]
        if not _is_valid(" ".join(resolved)):
            raise _invalid(typed, _why_invalid(fields, resolved), fields)
        is_minute_derived = "H" in fields[0]
        second = _stable_hash(f"second {name}") % 60 if is_minute_derived else 0
        return cls(" ".join(resolved), time_zone(zone), second)

    def next(self, after: datetime) -> datetime:
        """Return the first scheduled time after `after`, in UTC."""
        seconds = timedelta(seconds=self.second)
        after -= seconds
        day = after.astimezone(UTC).date()
        while True:
            times = self._times_on(day)
            index = bisect_right(times, after)
            if index < len(times):
                return times[index] + seconds
            day += _DAY

    def latest(self, until: datetime) -> datetime:
        """Return the last scheduled time that is not after `until`, in UTC."""
        seconds = timedelta(seconds=self.second)
        until -= seconds
        day = until.astimezone(UTC).date()
        while True:
            times = self._times_on(day)
            index = bisect_right(times, until)
            if index:
                return times[index - 1] + seconds
            day -= _DAY

    def deadline(self, start: datetime) -> datetime:
        """Return when a restore test that begins at `start` must have ended: when it is due again.

        One that begins nearer to its next time than to its last, as after a downtime, stands in for the next.
        """
        following = self.next(start)
        is_early = following - start < start - self.latest(start)
        return self.next(following) if is_early else following

    def _times_on(self, day: date) -> tuple[datetime, ...]:
        """Return the scheduled times on a UTC day. Days without runs are ruled out first, which is cheap."""
        if not _scheduled_days_around(self.text, day):
            return ()
        return _times_on(self.text, self.zone, day)


@cache
def time_zone(name: str) -> str:
    """Return the time zone's name as the IANA database spells it, or raise InvalidInput."""
    wanted = "_".join(name.split()).lower()
    if wanted in {"utc", "etc/utc"}:
        return UTC_ZONE
    for zone in available_timezones():
        if zone.lower() == wanted:
            return zone
    raise InvalidInput(
        f"{name!r} is not a time zone",
        hint='use a name of the IANA database, as in "Europe/Berlin"',
        code="schedule.zone",
    )


def names_time_zone(text: str) -> bool:
    """Return whether a schedule has ``TZ=`` or ``CRON_TZ=`` in it, which is not supported."""
    return "TZ=" in text.upper()


def _invalid(typed: str, why: str, fields: list[str]) -> InvalidInput:
    """Return the error for an invalid schedule, with a special hint if it has seconds or a time zone."""
    hint = 'write minute, hour, day of the month, month and day of the week, as in "0 2 * * *"'
    if len(fields) == len(_FIELDS) + 1:
        hint = f'there are no seconds; write "{" ".join(fields[1:])}"'
    if names_time_zone(typed):
        hint = "set the time zone in timeZone"
    return InvalidInput(
        f"{typed[:_MAX_QUOTED]!r} is not a schedule: {why}", hint=hint, code="schedule.invalid"
    )


def _why_invalid(fields: list[str], resolved: list[str]) -> str:
    """Return why a schedule is invalid, by trying each field alone.

    `fields` are as the user wrote them. In `resolved`, each ``H`` has been replaced.
    """
    for index, title in enumerate(_FIELDS):
        field_alone = ["*"] * len(_FIELDS)
        field_alone[index] = resolved[index]
        if not _is_valid(" ".join(field_alone)):
            return f"the {title} {fields[index][:_MAX_QUOTED]!r} is not valid"
    return "there is no such day"


def _stable_hash(name: str) -> int:
    """Return a large number that is derived from a name, and is the same in every process."""
    return int.from_bytes(hashlib.sha256(name.encode()).digest()[:8])


def _resolve_field(field: str, name: str, allowed: range) -> str:
    """Replace each ``H`` in a cron field by numbers from `allowed` that are derived from `name`."""
    return ",".join(_resolve_term(term, name, allowed) for term in field.split(","))


def _resolve_term(term: str, name: str, allowed: range) -> str:
    """Turn a term such as ``H/15`` into numbers such as ``7,22,37,52``, offset by a hash of `name`.

    Other terms are returned unchanged. So is an invalid ``H``, which then makes the field invalid.
    """
    match = _HASH_TERM.fullmatch(term)
    if match is None:
        return term
    range_text, step_text = match.groups()
    step = int(step_text or len(allowed))
    span = allowed
    if range_text:
        first, last = map(int, range_text.split("-"))
        span = range(first, last + 1)
    if step == 0 or not span or span[0] not in allowed or span[-1] not in allowed:
        return term
    step = min(step, len(span))
    offset = _stable_hash(name) % step
    return ",".join(map(str, span[offset::step]))


def _day_fields_for_cronsim(of_month: str, of_week: str) -> tuple[str, str]:
    """Rewrite the day of the month and the day of the week so that CronSim reads them as a CronJob does.

    If both are restricted, a CronJob runs when either matches. CronSim follows Debian's cron, where both must
    match if one begins with a star, as ``*/2`` does. So such stars are written as ranges.
    """
    of_month = _star_if_unrestricted(of_month)
    of_week = _star_if_unrestricted(of_week)
    if "*" in {of_month, of_week}:
        return of_month, of_week
    return of_month.replace("*", "1-31"), of_week.replace("*", "0-6")


def _star_if_unrestricted(field: str) -> str:
    """Return ``*`` if a term of the cron field matches every value, otherwise the field."""
    terms = field.split(",")
    return "*" if "*" in terms or "*/1" in terms else field


@lru_cache(maxsize=8192)
def _is_valid(text: str) -> bool:
    """Return whether the schedule can be parsed and is ever due."""
    from cronsim import CronSim, CronSimError  # imported late, because most commands have no schedule

    try:
        return next(CronSim(text, _ANY_TIME), None) is not None
    except CronSimError, ValueError:  # Python converts no number with thousands of digits
        return False


@lru_cache(maxsize=1024)
def _parse_cron(text: str) -> CronSim:
    from cronsim import CronSim

    return CronSim(text, _ANY_TIME)


@cache
def _zone(name: str) -> tzinfo | None:
    """Return the time zone with this name. UTC needs no time zone database, which small images lack.

    This machine's zone is None, for which `datetime` asks the C library.
    """
    if name == LOCAL_ZONE:
        return None
    return UTC if name == UTC_ZONE else ZoneInfo(name)


def _scheduled_days_around(text: str, day: date) -> list[date]:
    """Return the local days on which the schedule runs and which can overlap the UTC `day`, in any zone."""
    rule = _parse_cron(text)
    around = (day - _DAY, day, day + _DAY)
    return [local_day for local_day in around if local_day.month in rule.months and rule.match_day(local_day)]


@lru_cache(maxsize=4096)
def _times_on(text: str, zone: str, day: date) -> tuple[datetime, ...]:
    """Return the sorted UTC times at which the schedule, read in `zone`, runs on the UTC `day`.

    When clocks go back, only a schedule for every hour also runs in the repeated hour.
    """
    rule = _parse_cron(text)
    local_zone = _zone(zone)
    runs_every_hour = len(rule.hours) == len(_FIELDS["hour"])
    times = set()
    for local_day in _scheduled_days_around(text, day):
        for hour in rule.hours:
            for minute in rule.minutes:
                local_time = datetime.combine(local_day, time(hour, minute), local_zone)
                first = local_time.astimezone(UTC)
                times.add(first)
                # For a skipped time, fold=1 gives an earlier time, which is ignored.
                repeated = local_time.replace(fold=1).astimezone(UTC)
                if runs_every_hour and repeated > first:
                    times.add(repeated)
    return tuple(sorted(moment for moment in times if moment.date() == day))
