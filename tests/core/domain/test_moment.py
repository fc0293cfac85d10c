"""Times as people type them."""

from __future__ import annotations

import time
from collections.abc import Iterator
from datetime import UTC, datetime, tzinfo
from zoneinfo import ZoneInfo

import pytest

from hasteward import InvalidInput
from hasteward.domain.moment import format_moment, parse_moment

NOW = datetime(2026, 12, 29, 14, 0, 0, 500, tzinfo=UTC)


@pytest.fixture(params=["named", "of the machine"])
def berlin(request: pytest.FixtureRequest) -> Iterator[tzinfo | None]:
    named = request.param == "named"
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("TZ", "Asia/Tokyo" if named else "Europe/Berlin")
        time.tzset()
        yield ZoneInfo("Europe/Berlin") if named else None
    time.tzset()


@pytest.mark.parametrize(
    ("text", "utc"),
    [
        ("14:31", "12-29 13:31"),
        (" 9:05:07\r\n", "12-29 08:05:07"),
        ("2:31\u202fPM", "12-29 13:31"),
        ("12:05am", "12-28 23:05"),
        ("Yesterday 23:50", "12-28 22:50"),
        ("yesterday at 2pm", "12-28 13:00"),
        ("yesterday, 9 AM UTC", "12-28 09:00"),
        ("an hour ago", "12-29 13:00"),
        ("2026-12-29 14:31", "12-29 13:31"),
        ("2026-12-29T13:31:05z", "12-29 13:31:05"),
        ("2026-12-29 14:31:05.123456+01", "12-29 13:31:05.123456"),
        ("2026-12-29 08:31:05,5 -0500", "12-29 13:31:05.5"),
        ("13:31 utc", "12-29 13:31"),
        ("14:00:00.0005 GMT", "12-29 14:00:00.0005"),
        ("13:31 Europe/Isle_of_Man", "12-29 13:31"),
        ("08:31 america/new_york", "12-29 13:31"),
        ("02:31 Pacific/Auckland", "12-29 13:31"),
        ("2026-10-25 02:30 CEST", "10-25 00:30"),
        ("2026-10-25 02:30 CET", "10-25 01:30"),
        ("2026-10-25 02:30+01:00", "10-25 01:30"),
        ("10 Minutes ago", "12-29 13:50"),
        ("1h30m ago", "12-29 12:30"),
        ("10 weeks 5 sec ago", "10-20 13:59:55"),
    ],
)
def test_a_time_means_one_moment(berlin: tzinfo | None, text: str, utc: str) -> None:
    assert parse_moment(text, NOW, berlin, "--at") == datetime.fromisoformat(f"2026-{utc}Z")


@pytest.mark.parametrize(
    "text",
    [
        "yesterday 14",
        "last night",
        "01/02/2026 14:31",
        "25:00",
        "13:00 pm",
        "14:31 CST",
        "14:31 CEST",
        "14:31 UTC+1",
        "14:31 Europe/Nowhere",
        "10 months ago",
        "10 minutes",
        "99999999999 days ago",
        "0001-01-01 00:00",
    ],
)
def test_any_other_form_is_refused(berlin: tzinfo | None, text: str) -> None:
    with pytest.raises(InvalidInput, match="is not a time") as caught:
        parse_moment(text, NOW, berlin, "--at")

    assert caught.value.code == "time.invalid"
    assert "'10 minutes ago'" in caught.value.hint


TWICE = "write '2026-10-25 02:30:00+02:00' for the first, '2026-10-25 02:30:00+01:00' for the second"
DAY = "write '{0} 14:31', or '{0} 00:00' for the start of that day"
FUTURE = "add the day or the zone: 'yesterday 23:50', '14:31 Europe/Berlin'"


@pytest.mark.parametrize(
    ("text", "cause", "code", "hint"),
    [
        ("2026-10-25 02:30", "occurs twice", "time.ambiguous", TWICE),
        ("Yesterday", "is a whole day", "time.ambiguous", DAY.format("Yesterday")),
        ("2026-12-29", "is a whole day", "time.ambiguous", DAY.format("2026-12-29")),
        ("2026-03-29 02:30", "did not exist", "time.invalid", ""),
        ("15:01", "in the future", "time.future", FUTURE),
    ],
)
def test_a_time_that_is_not_one_past_moment_is_refused(
    berlin: tzinfo | None, text: str, cause: str, code: str, hint: str
) -> None:
    with pytest.raises(InvalidInput, match=cause) as caught:
        parse_moment(text, NOW, berlin, "--at")

    assert (caught.value.code, caught.value.hint) == (code, hint)


def test_it_is_shown_in_local_time_and_utc(berlin: tzinfo | None) -> None:
    both = "2026-12-29 14:31:00+01:00 (2026-12-29 13:31:00 UTC)"

    assert format_moment(parse_moment("13:31 UTC", NOW, berlin, "--at")) == both
    assert format_moment(parse_moment("14:31 Europe/Berlin", NOW, UTC, "--at")) == both
    assert format_moment(parse_moment("13:31", NOW, UTC, "--at")) == "2026-12-29 13:31:00 UTC"
