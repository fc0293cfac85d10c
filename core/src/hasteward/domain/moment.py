"""Read a past moment as people type it, and show it so that its zone cannot be mistaken."""

from __future__ import annotations

import re
from datetime import UTC, date, datetime, time, timedelta, timezone, tzinfo

from hasteward.domain.errors import InvalidInput
from hasteward.domain.zone import zone_by_name

_SPAN = r"(\d+) ?(s|secs?|seconds?|m|mins?|minutes?|h|hrs?|hours?|d|days?|w|weeks?) ?"
_SECONDS = {"s": 1, "m": 60, "h": 3600, "d": 86400, "w": 7 * 86400}
_DAY = r"\d{4}-\d\d-\d\d|today|yesterday"
#: The minutes may be left out only before am or pm.
_CLOCK = re.compile(
    rf"(?:(?P<day>{_DAY})(?:,? (?:at )?|T))?"
    r"(?P<hour>\d\d?)(?P<rest>:\d\d(?::\d\d(?:[.,]\d+)?)?|(?= ?[ap]m\b))"
    r"(?: ?(?P<half>[ap])m\b)? ?(?P<zone>[a-z+-]\S*)?",
    re.IGNORECASE,
)
_FORMS = (
    "write 14:31, 'yesterday 14:31', '2026-12-29 14:31:05' or '10 minutes ago';"
    " a zone is UTC, +01:00 or Europe/Berlin"
)
_NOON = 12


def parse_moment(text: str, now: datetime, zone: tzinfo | None, flag: str) -> datetime:
    """Parse a past time such as ``14:31`` or ``10 minutes ago``, given as the value of the option `flag`.

    `zone` is the local time zone; None means this machine's. The result is in local time or, if local time is
    UTC, in the zone that was typed. Raises InvalidInput if the text is invalid, ambiguous or in the future.
    """
    moment = parse_time(text, now, zone, flag, _FORMS)
    if moment > now:
        raise InvalidInput(
            f"{flag}: {format_moment(moment)} is in the future",
            hint="add the day or the zone: 'yesterday 23:50', '14:31 Europe/Berlin'",
            code="time.future",
        )
    return moment


def parse_time(text: str, now: datetime, zone: tzinfo | None, flag: str, forms: str) -> datetime:
    """Like `parse_moment`, but the time may be in the future. `forms` is the hint for an invalid text."""
    text = " ".join(text.split())
    if re.fullmatch(_DAY, text, re.IGNORECASE):
        raise InvalidInput(
            f"{flag}: {text} is a whole day, and needs a time of day",
            hint=f"write '{text} 14:31', or '{text} 00:00' for the start of that day",
            code="time.ambiguous",
        )
    try:
        meanings = [_with_fixed_offset(moment, zone) for moment in _possible_moments(text, now, zone)]
    except ValueError, OverflowError:
        raise InvalidInput(f"{flag}: {text!r} is not a time", hint=forms, code="time.invalid") from None
    if not meanings:
        raise InvalidInput(
            f"{flag}: {text} did not exist, because the clocks were put forward", code="time.invalid"
        )
    if len(meanings) > 1:
        raise InvalidInput(
            f"{flag}: {text} occurs twice, because the clocks are put back",
            hint=f"write '{meanings[0]}' for the first, '{meanings[1]}' for the second",
            code="time.ambiguous",
        )
    return meanings[0]


def _possible_moments(text: str, now: datetime, local: tzinfo | None) -> list[datetime]:
    """Return every moment that the text can mean: one, or none or two at a daylight saving change.

    The text is relative (``1h 5m ago``) or a clock time (``yesterday 2:31 pm CET``). Raises ValueError if
    it is neither.
    """
    spans = re.sub(r"^an? ", "1 ", text.lower())
    if re.fullmatch(f"(?:{_SPAN})+ago", spans):
        seconds = sum(int(count) * _SECONDS[unit[0]] for count, unit in re.findall(_SPAN, spans))
        return [now.replace(microsecond=0) - timedelta(seconds=seconds)]
    typed = _CLOCK.fullmatch(text)
    if typed is None or (typed["half"] and int(typed["hour"]) > _NOON):
        raise ValueError(text)
    zone_name = typed["zone"] or ""
    given_zone = _parse_zone(zone_name)
    zone = given_zone or local
    wall_time = _wall_time(typed, today=now.astimezone(zone).date())
    moments = _occurrences(wall_time, zone)
    if zone_name and not given_zone:
        # An abbreviation such as CST stands for several zones, so only the local zone's are accepted.
        moments = [moment for moment in moments if moment.tzname() == zone_name.upper()]
        if not moments:
            raise ValueError(text)
    return moments


def _wall_time(typed: re.Match[str], today: date) -> datetime:
    """Return the date and time, without a zone, of a clock time such as ``yesterday 2:31 pm``."""
    hour = int(typed["hour"])
    if typed["half"]:
        hour %= _NOON
        if typed["half"].lower() == "p":
            hour += _NOON
    day_text = (typed["day"] or "today").lower()
    named_days = {"today": today, "yesterday": today - timedelta(days=1)}
    day = named_days.get(day_text) or date.fromisoformat(day_text)
    return datetime.combine(day, time.fromisoformat(f"{hour:02}{typed['rest'] or ':00'}"))


def _occurrences(wall_time: datetime, zone: tzinfo | None) -> list[datetime]:
    """Return the moments at which the clocks of `zone` show `wall_time`, earliest first.

    There are two if the clocks are put back over that time, and none if they skip it.
    """
    instants = sorted({wall_time.replace(tzinfo=zone, fold=fold).astimezone(UTC) for fold in (0, 1)})
    moments = [instant.astimezone(zone) for instant in instants]
    return [moment for moment in moments if moment.replace(tzinfo=None) == wall_time]


def _parse_zone(name: str) -> tzinfo | None:
    """Parse ``UTC``, ``+01:00`` or ``Europe/Berlin``. Return None for anything else, such as ``CET``."""
    if name.upper() in {"Z", "UTC", "GMT"}:
        return UTC
    if re.fullmatch(r"[+-]\d\d(:?[0-5]\d)?", name):
        return time.fromisoformat(f"00:00{name}").tzinfo
    if "/" in name:
        return zone_by_name(name) or zone_by_name(name.title())
    return None


def _with_fixed_offset(moment: datetime, zone: tzinfo | None) -> datetime:
    """Convert a moment to the UTC offset of `zone`; if that offset is zero, keep the moment's own.

    The result has a fixed offset, because Python compares and subtracts times of one named zone by the wall
    clock, which is wrong across a daylight saving change.
    """
    offset = moment.astimezone(zone).utcoffset() or moment.utcoffset()
    return moment.astimezone(timezone(offset) if offset else UTC)


def format_moment(moment: datetime) -> str:
    """Format a moment as ``2026-12-29 14:31:00+01:00 (2026-12-29 13:31:00 UTC)``.

    Either part is valid input again. A moment in UTC is shown only once.
    """
    utc = f"{moment.astimezone(UTC).replace(tzinfo=None)} UTC"
    return f"{moment} ({utc})" if moment.utcoffset() else utc
