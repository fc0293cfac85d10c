"""Timers expire once, in order; delays grow after failures."""

from __future__ import annotations

from datetime import UTC, datetime, timedelta

from hypothesis import given, settings
from hypothesis import strategies as st

from hasteward_monitoring.scheduling.backoff import backoff
from hasteward_monitoring.scheduling.timers import Timers

NOW = datetime(2026, 1, 1, tzinfo=UTC)
MINUTE = timedelta(minutes=1)


def test_a_timer_expires_once_and_at_the_last_time_that_was_set() -> None:
    timers: Timers[str] = Timers()
    timers.set("moved", NOW + MINUTE)
    timers.set("late", NOW + 3 * MINUTE)
    timers.set("early", NOW + 2 * MINUTE)
    timers.set("cancelled", NOW + 2 * MINUTE)
    timers.set("moved", NOW + 9 * MINUTE)
    timers.cancel("cancelled")
    timers.cancel("unknown")

    assert ("moved" in timers, "cancelled" in timers) == (True, False)
    assert timers.expired(NOW + MINUTE) == []
    assert timers.expired(NOW + 5 * MINUTE) == ["early", "late"]
    assert timers.expired(NOW + 5 * MINUTE) == []
    assert timers.expired(NOW + 9 * MINUTE) == ["moved"]
    assert "moved" not in timers


def test_all_timers_expire_when_the_clock_is_set_back() -> None:
    """They may have been set for next year while the clock was a year ahead."""
    timers: Timers[str] = Timers()
    timers.expired(NOW)
    timers.set("far", NOW + timedelta(days=365))

    assert timers.expired(NOW - MINUTE / 2) == []
    assert timers.expired(NOW - 2 * MINUTE) == ["far"]


def test_replaced_timers_do_not_accumulate() -> None:
    timers: Timers[int] = Timers()
    for turn in range(1000):
        timers.set(turn % 3, NOW + turn * MINUTE)

    assert len(timers._heap) <= 107
    assert timers.expired(NOW + 1000 * MINUTE) == [1, 2, 0]


@settings(max_examples=100, deadline=None, derandomize=True)
@given(st.lists(st.tuples(st.integers(0, 9), st.integers(0, 50), st.booleans()), max_size=60))
def test_timers_behave_like_a_table_of_times(steps: list[tuple[int, int, bool]]) -> None:
    timers: Timers[int] = Timers()
    table: dict[int, int] = {}
    now = 0
    for key, minutes, waits in steps:
        if waits:
            now += minutes
            expired = timers.expired(NOW + now * MINUTE)
            expected = {one for one, time in table.items() if time <= now}
            assert (set(expired), len(expired)) == (expected, len(expected))
            assert [table[one] for one in expired] == sorted(table[one] for one in expired)
            table = {one: time for one, time in table.items() if time > now}
        else:
            timers.set(key, NOW + minutes * MINUTE)
            table[key] = minutes


def test_each_delay_is_twice_as_long_up_to_a_day() -> None:
    hours = [backoff(failures).total_seconds() / 3600 for failures in (1, 2, 3, 8, 9, 10**9)]

    assert hours == [1 / 6, 1 / 3, 2 / 3, 64 / 3, 24, 24]
