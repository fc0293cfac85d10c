"""Read a past moment as people type it, and show it so that its zone cannot be mistaken."""

from __future__ import annotations

import re
from datetime import UTC, date, datetime, time, timedelta, timezone, tzinfo

from hasteward.domain.errors import InvalidInput
from hasteward.domain.zone import named

_SPAN = r"(\d+) ?(s|secs?|seconds?|m|mins?|minutes?|h|hrs?|hours?|d|days?|w|weeks?) ?"
_SECONDS = {"s": 1, "m": 60, "h": 3600, "d": 86400, "w": 7 * 86400}
_CLOCK = re.compile(
    r"(?:(?P<day>\d{4}-\d\d-\d\d|today|yesterday)[ T])?(?P<hour>\d\d?)(?P<rest>:\d\d(?::\d\d(?:[.,]\d+)?)?)"
    r"(?: ?(?P<half>[ap])m\b)? ?(?P<zone>[a-z+-]\S*)?",
    re.IGNORECASE,
)
_FORMS = "write 14:31, '2026-12-29 14:31:05' or '10 minutes ago'; a zone is UTC, +01:00 or Europe/Berlin"
_NOON = 12


def parse_moment(text: str, now: datetime, zone: tzinfo | None, flag: str) -> datetime:
    """The moment that the value of `flag` means. `zone` is the local one, None for that of this machine.

    The result is in local time; where that is UTC, in the zone that was typed. Raises InvalidInput unless
    the text means exactly one moment, and that is not in the future.
    """
    text = " ".join(text.split())
    try:
        meanings = [_in_zone(moment, zone) for moment in _meanings(text, now, zone)]
    except (ValueError, OverflowError):
        raise InvalidInput(f"{flag}: {text!r} is not a time", hint=_FORMS, code="time.invalid") from None
    if not meanings:
        raise InvalidInput(
            f"{flag}: {text} did not exist, because the clocks were put forward", code="time.invalid"
        )
    if meanings[1:]:
        raise InvalidInput(
            f"{flag}: {text} occurs twice, because the clocks are put back",
            hint=f"write '{meanings[0]}' for the first, '{meanings[1]}' for the second",
            code="time.ambiguous",
        )
    if (moment := meanings[0]) > now:
        raise InvalidInput(
            f"{flag}: {shown(moment)} is in the future",
            hint="add the day or the zone: 'yesterday 23:50', '14:31 Europe/Berlin'",
            code="time.future",
        )
    return moment


def _meanings(text: str, now: datetime, local: tzinfo | None) -> list[datetime]:
    if re.fullmatch(f"(?:{_SPAN})+ago", text.lower()):
        seconds = sum(int(count) * _SECONDS[unit[0]] for count, unit in re.findall(_SPAN, text.lower()))
        return [now.replace(microsecond=0) - timedelta(seconds=seconds)]
    typed = _CLOCK.fullmatch(text)
    if typed is None or (typed["half"] and int(typed["hour"]) > _NOON):
        raise ValueError(text)
    hour, word, zone_name = int(typed["hour"]), (typed["day"] or "today").lower(), typed["zone"] or ""
    if typed["half"]:
        hour = hour % _NOON + _NOON * (typed["half"].lower() == "p")
    given = _zone(zone_name)
    zone = given or local
    today = now.astimezone(zone).date()
    day = {"today": today, "yesterday": today - timedelta(days=1)}.get(word) or date.fromisoformat(word)
    wall = datetime.combine(day, time.fromisoformat(f"{hour:02}{typed['rest']}"))
    instants = sorted({wall.replace(tzinfo=zone, fold=fold).astimezone(UTC) for fold in (0, 1)})
    moments = [instant.astimezone(zone) for instant in instants]
    moments = [moment for moment in moments if moment.replace(tzinfo=None) == wall]
    if zone_name and not given:
        # an abbreviation such as CST stands for several zones, so only those of the local one are known
        moments = [moment for moment in moments if moment.tzname() == zone_name.upper()]
        if not moments:
            raise ValueError(text)
    return moments


def _zone(name: str) -> tzinfo | None:
    if name.upper() in {"Z", "UTC", "GMT"}:
        return UTC
    if re.fullmatch(r"[+-]\d\d(:?[0-5]\d)?", name):
        return time.fromisoformat(f"00:00{name}").tzinfo
    return (named(name) or named(name.title())) if "/" in name else None


def _in_zone(moment: datetime, zone: tzinfo | None) -> datetime:
    """With a fixed offset: within one named zone, Python compares and subtracts by the wall clock."""
    offset = moment.astimezone(zone).utcoffset() or moment.utcoffset()
    return moment.astimezone(timezone(offset) if offset else UTC)


def shown(moment: datetime) -> str:
    """``2026-12-29 14:31:00+01:00 (2026-12-29 13:31:00 UTC)``. Either part can be typed again."""
    utc = f"{moment.astimezone(UTC).replace(tzinfo=None)} UTC"
    return f"{moment} ({utc})" if moment.utcoffset() else utc
