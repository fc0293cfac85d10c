"""A backup records its time zone in a way that every machine can read."""

from __future__ import annotations

from datetime import UTC, datetime, timedelta
from zoneinfo import ZoneInfo

import pytest

from hasteward.domain.zone import from_tag, to_tag, zone_by_name

WINTER, SUMMER = datetime(2026, 1, 1, tzinfo=UTC), datetime(2026, 7, 1, tzinfo=UTC)


@pytest.mark.parametrize(
    ("zone", "name", "tag"),
    [
        ("Europe/Berlin", "Europe/Berlin", "+0100[Europe/Berlin]"),
        ("Europe/London", "Europe/London", "+0000[Europe/London]"),
        ("America/St_Johns", "", "-0330"),
        ("Etc/UTC", "Etc/UTC", ""),
        ("Etc/UTC", "", ""),
    ],
)
def test_the_tag_has_the_offset_and_the_name(zone: str, name: str, tag: str) -> None:
    assert to_tag(WINTER.astimezone(ZoneInfo(zone)), name) == tag


@pytest.mark.parametrize(
    ("tag", "hours"),
    [
        ("+0100[Europe/Berlin]", 2),
        ("+0100[Europe/Atlantis]", 1),
        ("+0100[../../etc/passwd]", 1),
        ("+0100[Europe]", 1),
        ("-0330", -3.5),
        ("", 0),
        ("noon", 0),
    ],
)
def test_the_name_counts_where_it_is_known_and_else_the_offset(tag: str, hours: float) -> None:
    assert SUMMER.astimezone(from_tag(tag)).utcoffset() == timedelta(hours=hours)


def test_only_a_name_of_the_database_is_a_zone() -> None:
    assert [zone_by_name(name) for name in ("Asia/Tokyo", "Atlantis", "")] == [
        ZoneInfo("Asia/Tokyo"),
        None,
        None,
    ]
