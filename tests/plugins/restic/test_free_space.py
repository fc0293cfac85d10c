"""When a repository counts as nearly full."""

from __future__ import annotations

from dataclasses import replace
from datetime import UTC, datetime, timedelta

import pytest

from hasteward.domain.snapshots.listing import Snapshot, SnapshotTags
from hasteward_restic.free_space import Space, expected_growth, shortage

NOW = datetime(2026, 3, 1, tzinfo=UTC)
MIB, GIB = 2**20, 2**30


def series(*stored: int | None, hours: int = 24, cluster: str = "pg", kind: str = "backup") -> list[Snapshot]:
    """`stored` is oldest first; the newest is `hours` old."""
    tags = SnapshotTags(engine="toy", cluster=cluster, namespace="shop", type=kind)
    return [
        Snapshot(str(place), NOW - timedelta(hours=hours * place), "dump", tags, "", stored=added)
        for place, added in enumerate(reversed(stored), 1)
    ]


@pytest.mark.parametrize(
    ("snapshots", "growth"),
    [
        pytest.param(series(900), 0, id="the first stores everything"),
        pytest.param(series(900, 10), 30, id="three backups"),
        pytest.param(series(900, 10, 800), 30, id="one large backup"),
        pytest.param(series(900, 1, 1, 1, 1, 50, 60, 70), 150, id="a new rate"),
        pytest.param(series(900, 90, 1, 1, 50, 60, 2), 6, id="five count"),
        pytest.param(series(*[10] * 100, hours=1), 470, id="two days of hourly backups"),
        pytest.param(series(900, 10, hours=34 * 24), 30, id="monthly"),
        pytest.param(series(900, 10, hours=35 * 24), 0, id="no longer backed up"),
        pytest.param(series(900, 10) + series(900, 5, cluster="other"), 45, id="two clusters"),
        pytest.param(series(900, 900, kind="diverged"), 0, id="captures do not recur"),
        pytest.param(series(900, 10, None, None), 30, id="not recorded"),
    ],
)
def test_growth_is_what_the_next_backups_usually_add(snapshots: list[Snapshot], growth: int) -> None:
    assert expected_growth(snapshots, NOW) == growth


@pytest.mark.parametrize(
    ("space", "growth", "reason"),
    [
        (Space(1000 * GIB, 10 * MIB), 9 * MIB, ""),
        (
            Space(GIB, 10 * MIB - 1),
            9 * MIB,
            "10.0 MiB of 1.0 GiB free, and the next backups need about 10.0 MiB",
        ),
        (Space(GIB, 0), 0, "0 B of 1.0 GiB free, and the next backups need about 1.0 MiB"),
        (Space(2 * GIB, GIB), 5 * GIB, ""),
        (Space(2 * GIB + 1, GIB), 5 * GIB, ""),
        (Space(3 * GIB, GIB), 5 * GIB, "1.0 GiB of 3.0 GiB free, and the next backups need about 5.0 GiB"),
        (Space(GIB, GIB, 74), 159 * MIB, ""),
        (Space(GIB, GIB, 74), 160 * MIB, ""),
        (Space(GIB, GIB, 73), 159 * MIB, "73 inodes free"),
        (Space(GIB, GIB, 0), 0, "0 inodes free"),
    ],
)
def test_space_is_short_only_if_that_growth_does_not_fit(space: Space, growth: int, reason: str) -> None:
    assert shortage(space, growth) == reason


def test_it_is_full_without_a_byte_or_an_inode() -> None:
    spaces = Space(9, 0, 1), Space(9, 1, 0), Space(9, 1, 1), Space(9, 1)

    assert [space.is_full for space in spaces] == [True, True, False, False]


def test_of_two_backups_with_the_same_time_the_one_made_earlier_is_the_first() -> None:
    (first,) = series(900, hours=0)
    second = replace(first, stored=10, made=NOW + timedelta(seconds=1))

    assert expected_growth([second, first], NOW) == 30
