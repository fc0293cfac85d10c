"""Schedules: the accepted syntax, daylight saving changes, and how ``H`` spreads times."""

from __future__ import annotations

import time
from collections import Counter
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from functools import cache
from itertools import pairwise
from zoneinfo import ZoneInfo

import pytest
from cronsim import CronSim
from hypothesis import given, settings
from hypothesis import strategies as st

from hasteward.domain.errors import InvalidInput
from hasteward_monitoring.scheduling.schedule import LOCAL_ZONE, Schedule

MINUTE, DAY = timedelta(minutes=1), timedelta(days=1)
#: Zones that shift by an hour, half an hour or a day: at noon UTC, at midnight, and across midnight.
ZONES = (
    "Etc/UTC",
    "Europe/Berlin",
    "America/New_York",
    "Australia/Lord_Howe",
    "America/Nuuk",
    "America/Havana",
    "Pacific/Apia",
    "Africa/Casablanca",
    "Asia/Kathmandu",
)
quick = settings(max_examples=80, deadline=None, derandomize=True)


def at(text: str) -> datetime:
    return datetime.fromisoformat(text)


def runs(schedule: Schedule, since: str, count: int) -> list[str]:
    """The first times after `since`, as clocks in the schedule's zone show them."""
    moment, found = at(since), []
    for _ in range(count):
        moment = schedule.next(moment)
        found.append(f"{moment.astimezone(ZoneInfo(schedule.zone)):%d. %H:%M%z}")
    return found


# --- syntax ---


@pytest.mark.parametrize(
    ("typed", "meant"),
    [
        ("0 2 * * *", "0 2 * * *"),
        ("  0\t2  * * * ", "0 2 * * *"),
        ("0 2 * * mon-Fri", "0 2 * * MON-FRI"),
        ("@hourly", "0 * * * *"),
        (" @Daily", "0 0 * * *"),
        ("@midnight", "0 0 * * *"),
        ("@weekly", "0 0 * * 0"),
        ("@monthly", "0 0 1 * *"),
        ("@yearly", "0 0 1 1 *"),
        ("@ANNUALLY", "0 0 1 1 *"),
    ],
)
def test_a_schedule_may_be_typed_in_many_ways(typed: str, meant: str) -> None:
    assert Schedule.parse(typed) == Schedule(meant, "Etc/UTC")


FIELDS = 'write minute, hour, day of the month, month and day of the week, as in "0 2 * * *"'


@pytest.mark.parametrize(
    ("typed", "message", "hint"),
    [
        ("61 2 * * *", "'61 2 * * *' is not a schedule: the minute '61' is not valid", FIELDS),
        ("0 24 * * *", "'0 24 * * *' is not a schedule: the hour '24' is not valid", FIELDS),
        ("0 2 0 * *", "'0 2 0 * *' is not a schedule: the day of the month '0' is not valid", FIELDS),
        ("0 2 * XII *", "'0 2 * XII *' is not a schedule: the month 'XII' is not valid", FIELDS),
        ("0 2 * * 8", "'0 2 * * 8' is not a schedule: the day of the week '8' is not valid", FIELDS),
        ("0 2 31 2,4 *", "'0 2 31 2,4 *' is not a schedule: there is no such day", FIELDS),
        ("", "'' is not a schedule: it needs 5 fields, not 0", FIELDS),
        ("@every 5m", "'@every 5m' is not a schedule: it needs 5 fields, not 2", FIELDS),
        (
            "0 0 2 * * *",
            "'0 0 2 * * *' is not a schedule: it needs 5 fields, not 6",
            'there are no seconds; write "0 2 * * *"',
        ),
        (
            "cron_tz=Asia/Tokyo 0 2 * * *",
            "'cron_tz=Asia/Tokyo 0 2 * * *' is not a schedule: it needs 5 fields, not 6",
            "set the time zone in timeZone",
        ),
        ("H/0 2 * * *", "'H/0 2 * * *' is not a schedule: the minute 'H/0' is not valid", FIELDS),
        ("H(5-2) 2 * * *", "'H(5-2) 2 * * *' is not a schedule: the minute 'H(5-2)' is not valid", FIELDS),
        ("H(9-60) 2 * * *", "'H(9-60) 2 * * *' is not a schedule: the minute 'H(9-60)' is not valid", FIELDS),
        (
            "0 0 H(0-9) * *",
            "'0 0 H(0-9) * *' is not a schedule: the day of the month 'H(0-9)' is not valid",
            FIELDS,
        ),
        pytest.param(
            f"{'9' * 5000} 2 * * *",
            f"'{'9' * 60}' is not a schedule: the minute '{'9' * 60}' is not valid",
            FIELDS,
            id="endless number",
        ),
        ("x" * 99, f"'{'x' * 60}' is not a schedule: it needs 5 fields, not 1", FIELDS),
        (
            f"{'x' * 99} 2 * * *",
            f"'{'x' * 60}' is not a schedule: the minute '{'X' * 60}' is not valid",
            FIELDS,
        ),
    ],
)
def test_one_error_names_the_field(typed: str, message: str, hint: str) -> None:
    with pytest.raises(InvalidInput) as refused:
        Schedule.parse(typed)

    error = refused.value
    assert (error.message, error.hint, error.code) == (message, hint, "schedule.invalid")


def test_a_time_zone_is_found_however_it_is_typed() -> None:
    zones = [Schedule.parse("@daily", typed).zone for typed in ("utc", " america/new york", "Europe/Berlin")]

    assert zones == ["Etc/UTC", "America/New_York", "Europe/Berlin"]


@pytest.mark.parametrize("zone", ["", "Mars/Olympus", "../../etc/passwd", "Europe"])
def test_an_unknown_time_zone_is_an_error(zone: str) -> None:
    with pytest.raises(InvalidInput) as refused:
        Schedule.parse("@daily", zone)

    assert (refused.value.message, refused.value.hint, refused.value.code) == (
        f"{zone!r} is not a time zone",
        'use a name of the IANA database, as in "Europe/Berlin"',
        "schedule.zone",
    )


# --- H ----------------------------------------------------------------------------------------------------


def test_the_times_of_a_name_stay_the_same_in_every_release() -> None:
    texts = ("H H * * *", "H/15 * * * *", "H(0-29)/10 H(0-5) * * H", "H,H(30-59) 2 * * *", "H H H H *")

    resolved = [Schedule.parse(text, name="cnpg/shop/pg backup").text for text in texts]

    assert resolved == [
        "20 8 * * *",
        "5,20,35,50 * * * *",
        "0,10,20 2 * * 2",
        "20,50 2 * * *",
        "20 8 9 7 *",
    ]


def test_a_thousand_names_are_spread_over_the_whole_hour_and_week() -> None:
    texts = [Schedule.parse("H 2 * * H", name=f"pg-{number}").text.split() for number in range(1000)]

    minutes, days = Counter(text[0] for text in texts), Counter(text[4] for text in texts)
    assert (len(minutes), len(days)) == (60, 7)
    assert max(minutes.values()) < 40
    assert len({(text[0], text[4]) for text in texts}) > 350  # minute and day are independent


def test_where_the_minute_is_spread_so_is_the_second() -> None:
    schedules = [Schedule.parse("H 2 * * *", name=f"pg-{number}") for number in range(1000)]
    noon = at("2026-03-01T12:00Z")

    times = {one.next(noon) for one in schedules}

    assert len({time.second for time in times}) == 60
    assert len(times) > 800
    assert all(one.latest(one.next(noon)) == one.next(noon) for one in schedules)
    assert Schedule.parse("7 H * * *", name="pg-1").next(noon).second == 0


@quick
@given(st.integers(), st.integers(0, 59), st.integers(0, 59), st.integers(1, 99))
def test_a_spread_field_names_what_was_allowed_and_no_more(
    name: str, one: int, other: int, step: int
) -> None:
    first, last = sorted((one, other))

    minutes = [int(m) for m in _minutes(f"H({first}-{last})/{step}", str(name))]

    assert first <= minutes[0] < first + step
    assert minutes[-1] <= last < minutes[-1] + min(step, last - first + 1)
    assert {after - before for before, after in pairwise(minutes)} <= {step}


def _minutes(field: str, name: str) -> list[str]:
    return Schedule.parse(f"{field} 2 * * *", name=name).text.split()[0].split(",")


def test_a_month_is_never_too_short_for_a_spread_day() -> None:
    days = {int(Schedule.parse("0 0 H H *", name=str(n)).text.split()[2]) for n in range(500)}

    assert days == set(range(1, 29))


def test_without_a_name_the_times_are_those_of_an_empty_one() -> None:
    assert Schedule.parse("H H * * *") == Schedule.parse("H H * * *", name="")


# --- daylight saving time ---


def test_a_time_that_is_skipped_comes_an_hour_later_and_only_once() -> None:
    """On 29 March, clocks in Berlin jump from 02:00 to 03:00."""
    schedule = Schedule.parse("30 2 * * *", "Europe/Berlin")

    assert runs(schedule, "2026-03-28T00:00Z", 3) == ["28. 02:30+0100", "29. 03:30+0200", "30. 02:30+0200"]


def test_a_time_that_comes_twice_counts_the_first_time() -> None:
    """On 25 October, clocks in Berlin go back from 03:00 to 02:00."""
    schedule = Schedule.parse("30 2 * * *", "Europe/Berlin")

    assert runs(schedule, "2026-10-24T00:00Z", 3) == ["24. 02:30+0200", "25. 02:30+0200", "26. 02:30+0100"]


def test_what_runs_every_hour_runs_every_hour_also_when_clocks_change() -> None:
    schedule = Schedule.parse("15 * * * *", "Europe/Berlin")

    assert runs(schedule, "2026-10-24T23:30Z", 3) == ["25. 02:15+0200", "25. 02:15+0100", "25. 03:15+0100"]
    assert runs(schedule, "2026-03-28T23:30Z", 3) == ["29. 01:15+0100", "29. 03:15+0200", "29. 04:15+0200"]


@pytest.mark.parametrize("zone", ["Asia/Tokyo", "America/New_York"])
def test_the_hosts_time_zone_has_no_effect(monkeypatch: pytest.MonkeyPatch, zone: str) -> None:
    """Uses zones in which the date differs from UTC's."""
    schedule = Schedule.parse("30 * * * *")
    monkeypatch.setenv("TZ", zone)
    time.tzset()

    found = schedule.next(at("2026-03-01T23:00Z")), schedule.latest(at("2026-03-02T01:00Z"))

    monkeypatch.undo()
    time.tzset()
    assert found == (at("2026-03-01T23:30Z"), at("2026-03-02T00:30Z"))


def test_a_zone_without_a_name_follows_its_clock_changes(monkeypatch: pytest.MonkeyPatch) -> None:
    """The zone is Adelaide's, whose offsets have half an hour. 02:15 is skipped once, and repeated once."""
    days = [datetime(2026, 1, 1, tzinfo=UTC) + number * DAY for number in range(365)]
    named = Schedule("15 2 * * *", "Australia/Adelaide")
    monkeypatch.setenv("TZ", "ACST-9:30ACDT,M10.1.0,M4.1.0/3")
    time.tzset()

    found = list(map(replace(named, zone=LOCAL_ZONE).next, days))

    monkeypatch.undo()
    time.tzset()
    assert found == list(map(named.next, days))


@cache
def changes(zone: str, year: int) -> list[datetime]:
    """The days on which clocks change there, and one on which they do not."""
    days = [datetime(year, 1, 1, tzinfo=UTC) + number * DAY for number in range(365)]
    place = ZoneInfo(zone)
    offsets = [(day, day.astimezone(place).utcoffset()) for day in days]
    return [days[42], *(day for (day, old), (_, new) in pairwise(offsets) if old != new)]


@st.composite
def moments(draw: st.DrawFn) -> tuple[str, datetime]:
    zone = draw(st.sampled_from(ZONES))
    day = draw(st.sampled_from(changes(zone, draw(st.integers(1995, 2035)))))
    return zone, day + timedelta(seconds=draw(st.integers(-2 * 86_400, 2 * 86_400)), microseconds=draw(micro))


micro = st.sampled_from((0, 0, 1))
minutes = st.sampled_from(("0", "30", "*/15", "7,22,59", "H"))
hours = st.sampled_from(("*", "0", "1", "2", "23", "1-3", "*/2", "0-22", "H"))
days = st.sampled_from(("* * *", "* * *", "* * MON-FRI", "1 * *", "L * *", "29 2 *", "13 * FRI", "* * SUN#1"))
fields = st.builds("{} {} {}".format, minutes, hours, days)


@quick
@given(moments(), fields)
def test_forward_and_backward_agree(where: tuple[str, datetime], text: str) -> None:
    zone, now = where
    schedule = Schedule.parse(text, zone)

    before, after = schedule.latest(now), schedule.next(now)

    assert before <= now < after
    assert schedule.next(before) == after
    assert schedule.latest(after) == after
    assert schedule.latest(after - timedelta.resolution) == before
    assert schedule.next(before - timedelta.resolution) == before
    assert (before.tzinfo, after.tzinfo) == (UTC, UTC)


@quick
@given(moments(), minutes, st.sampled_from(("0", "1", "2", "23", "1-3", "*/2", "0-22", "H")))
def test_each_time_that_is_named_comes_exactly_once(
    where: tuple[str, datetime], minute: str, hour: str
) -> None:
    zone, day = where
    schedule = replace(Schedule.parse(f"{minute} {hour} * * *", zone), second=0)
    place = ZoneInfo(zone)
    ends = day + 4 * DAY
    moment, ran = day, []
    while (moment := schedule.next(moment)) < ends:
        ran.append(moment.astimezone(place).replace(tzinfo=None, fold=0))

    # In UTC there are no clock changes, so the schedule itself gives the expected times.
    begin, stop = (one.astimezone(place).replace(tzinfo=None, fold=0) for one in (day, ends))
    named = []
    for one in CronSim(schedule.text, begin - DAY):
        if one > stop + DAY:
            break
        named.append(one)
    exists = {
        one for one in named if one.replace(tzinfo=place).astimezone(UTC).astimezone(place).hour == one.hour
    }
    assert len(set(ran)) == len(ran)
    assert {one for one in exists if begin + DAY < one < stop - DAY} <= set(ran)
    assert len(set(ran) - set(named)) <= len(set(named) - exists)


@quick
@given(st.datetimes(datetime(1990, 1, 1), datetime(2090, 1, 1), timezones=st.just(UTC)), fields)  # noqa: DTZ001 (the zone is given beside it)
def test_in_utc_it_is_what_cron_does(now: datetime, text: str) -> None:
    schedule = replace(Schedule.parse(text), second=0)

    assert schedule.next(now) == next(CronSim(schedule.text, now))


def test_a_day_that_ends_after_midnight_of_utc_is_not_missed() -> None:
    mondays = Schedule.parse("0 23 * * mon", "America/New_York", "a")

    assert mondays.latest(at("2026-03-03T12:00Z")) == at("2026-03-03T04:00Z")


def test_the_second_of_a_spread_schedule_is_any_of_its_minute() -> None:
    assert {Schedule.parse("H 2 * * *", name=str(name)).second for name in range(600)} == set(range(60))


@pytest.mark.parametrize(
    ("text", "days"),
    [
        ("0 2 ? * MON", [2, 9]),
        ("0 2 5 * ?", [5]),
        ("0 2 5 * MON", [2, 5, 9]),
        ("0 2 */4 * MON", [1, 2, 5, 9]),
        ("0 2 5 * */3", [1, 4, 5, 7, 8]),
        ("0 2 */1 * MON", [2, 9]),
        ("0 2 5,* * MON", [2, 9]),
        ("0 2 */4 * *", [1, 5, 9]),
        ("0 2 5 * */1", [5]),
        ("0 2 * * */3", [1, 4, 7, 8]),
    ],
)
def test_days_are_selected_as_by_a_cronjob(text: str, days: list[int]) -> None:
    schedule, moment, found = Schedule.parse(text), at("2026-03-01T00:00Z"), []

    while (moment := schedule.next(moment)) < at("2026-03-11T00:00Z"):
        found.append(moment.day)

    assert found == days


@pytest.mark.parametrize("text", ["0 2 *,99 * MON", "0 2 5 * *,9"])
def test_a_star_does_not_hide_an_invalid_day_beside_it(text: str) -> None:
    with pytest.raises(InvalidInput, match="is not a schedule"):
        Schedule.parse(text)


@pytest.mark.parametrize(
    ("start", "deadline"), [("04:00", "05:00"), ("04:30", "05:00"), ("04:31", "06:00"), ("04:59", "06:00")]
)
def test_a_restore_test_has_until_it_is_due_again_but_at_least_half_a_period(
    start: str, deadline: str
) -> None:
    assert Schedule.parse("@hourly").deadline(at(f"2026-03-01T{start}Z")) == at(f"2026-03-01T{deadline}Z")
