"""A retention policy: its validation, its text and its durations."""

from datetime import UTC, datetime

import pytest

from hasteward.domain.backups.retention_policy import Policy, subtract_duration, widen_policy
from hasteward.domain.errors import InvalidInput

NOW = datetime(2026, 3, 31, 12, tzinfo=UTC)


def test_the_text_names_each_rule_that_keeps_something() -> None:
    assert Policy().text == "the last 7, 30 daily, 12 weekly, 24 monthly"
    assert Policy(0, 0, 0, 0, 5, "2d", min_backups=3).text == "the last 3, 5 yearly, all within 2d"


def test_a_duration_with_an_unknown_unit_is_rejected() -> None:
    with pytest.raises(InvalidInput) as raised:
        Policy(within="2w")

    assert raised.value.message == "'2w' is not a duration"
    assert raised.value.hint == "use years, months, days and hours, as in 1y5m7d2h"
    assert raised.value.code == "retention.within"


@pytest.mark.parametrize("within", ["", "0d0h"])
def test_a_policy_that_keeps_nothing_is_rejected(within: str) -> None:
    with pytest.raises(InvalidInput) as raised:
        Policy(last=0, daily=0, weekly=0, monthly=0, within=within)

    assert raised.value.message == "the retention policy keeps nothing: every value is 0"
    assert raised.value.hint == "set at least one --keep option"
    assert raised.value.code == "retention.empty"


@pytest.mark.parametrize(
    ("span", "expected"),
    [
        ("", "2026-03-31T12:00Z"),
        ("13h", "2026-03-30T23:00Z"),
        ("1y5m7d2h", "2024-10-24T10:00Z"),
        pytest.param("1m", "2026-03-03T12:00Z", id="February has no 31st"),
        pytest.param("3000y", "0001-01-01T00:00Z", id="before the first year"),
    ],
)
def test_a_duration_counts_back_by_the_calendar(span: str, expected: str) -> None:
    assert subtract_duration(NOW, span) == datetime.fromisoformat(expected)


def test_widening_takes_the_named_rules_that_keep_more() -> None:
    own = Policy(last=2, daily=9, weekly=1, within="10d")
    other = Policy(last=5, daily=3, weekly=8, within="1m")

    assert widen_policy(own, other, ["last", "daily", "within"], NOW) == Policy(
        last=5, daily=9, weekly=1, within="1m"
    )
    assert widen_policy(own, Policy(within="9d"), ["within"], NOW) == own
