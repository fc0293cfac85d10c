from __future__ import annotations

from datetime import UTC, datetime, timedelta

from hasteward.domain.snapshots.listing import Snapshot, SnapshotTags
from hasteward_commands.stats.rules import MONTH, Size, daily_sizes, growth

FIRST = datetime(2026, 1, 2, tzinfo=UTC)
TAGS = SnapshotTags("toy", "box", "db", "backup")


def _made(days: int) -> list[Snapshot]:
    return [
        Snapshot(str(day), FIRST + timedelta(days=day), "p", TAGS, "", 100 + 10 * day) for day in range(days)
    ]


def test_growth_is_told_for_a_month_and_not_from_a_few_days() -> None:
    assert [growth(daily_sizes(_made(days))) for days in (0, 7, 8, 60)] == [None, None, 300, 300]


def test_a_month_of_sizes_has_one_for_each_day() -> None:
    later = Snapshot("later", FIRST + timedelta(days=59, hours=3), "p", TAGS, "", 7)
    unknown = Snapshot("unknown", FIRST + timedelta(days=59, hours=4), "p", TAGS, "")
    found = daily_sizes([*_made(60), later, unknown])

    assert len(found) == 30
    assert found[-1].size == 7


def test_what_is_a_whole_month_older_than_the_newest_does_not_count() -> None:
    assert daily_sizes(_made(31))[0].time == FIRST + timedelta(days=1)


def test_growth_is_from_the_first_size_to_the_last_whatever_lies_between() -> None:
    found = [Size(FIRST + MONTH * number / 3, size) for number, size in enumerate((10, 500, 7, 40))]

    assert growth(found) == 30
