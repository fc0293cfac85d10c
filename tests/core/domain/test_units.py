"""Sizes as people read them."""

from __future__ import annotations

import pytest

from hasteward.domain.units import age, counted, duration, rounded_size, short_age, size, some_of


@pytest.mark.parametrize(
    ("count", "said"),
    [
        (None, "?"),
        (0, "0 B"),
        (1023, "1023 B"),
        (1024, "1.0 KiB"),
        (1024**2, "1.0 MiB"),
        (1536 * 1024**2, "1.5 GiB"),
        (3 * 1024**4, "3.0 TiB"),
    ],
)
def test_a_size_is_said_in_the_largest_unit_that_it_fills(count: int | None, said: str) -> None:
    assert size(count) == said


@pytest.mark.parametrize(
    ("seconds", "said"),
    [
        (1.26, "1.3 s"),
        (60, "1 min 00 s"),
        (245, "4 min 05 s"),
        (3600, "1 h 00 min"),
        (3600 * 2 + 245, "2 h 04 min"),
    ],
)
def test_a_duration_is_said_in_two_units_at_most(seconds: float, said: str) -> None:
    assert duration(seconds) == said


def test_one_is_singular_and_all_other_numbers_are_plural() -> None:
    assert [counted(number, "backup") for number in range(3)] == ["0 backups", "1 backup", "2 backups"]


def test_a_long_list_is_cut_after_five_names() -> None:
    assert some_of(list("abcde")) == "a, b, c, d, e"
    assert some_of(list("abcdef"), "; ") == "a; b; c; d; e and 1 more"


def test_an_age_of_two_days_or_more_is_in_days() -> None:
    assert [age(seconds) for seconds in (-5, 47 * 3600, 48 * 3600)] == ["0.0 s", "47 h 00 min", "2 days"]


@pytest.mark.parametrize(
    ("count", "text"),
    [(5, "5 B"), (1024, "1.0 KiB"), (10 << 10, "10 KiB"), (3 << 19, "1.5 MiB"), (2 << 40, "2048 GiB")],
)
def test_a_rounded_size_has_a_decimal_only_below_ten(count: int, text: str) -> None:
    assert rounded_size(count) == text


@pytest.mark.parametrize(
    ("seconds", "text"),
    [(-5, "0s"), (59, "59s"), (60, "1m"), (7199, "119m"), (7200, "2h"), (172799, "47h"), (172800, "2d")],
)
def test_a_short_age_has_one_unit(seconds: int, text: str) -> None:
    assert short_age(seconds) == text


def test_a_short_age_counts_only_whole_days() -> None:
    assert short_age(2.9 * 86400) == "2d"
