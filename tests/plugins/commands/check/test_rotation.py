from __future__ import annotations

from datetime import UTC, datetime, timedelta

import pytest

from hasteward_commands.check.rotation import EVERYTHING, NOTHING, Share, share_due, share_to_reread

START = datetime(2026, 3, 4, 2, 0, tzinfo=UTC)
DAY = timedelta(days=1)


def _bytes_read(share: Share) -> set[int]:
    """What restic reads of all packs, by the first byte of their names."""
    return {byte for byte in range(256) if byte % (share.of or 1) + 1 in share.parts}


@pytest.mark.parametrize("every", [timedelta(hours=6), DAY, 2 * DAY, 3.4 * DAY, 7 * DAY, 40 * DAY])
@pytest.mark.parametrize("days", [1, 7, 30, 365])
def test_everything_is_read_within_the_days_that_were_named(days: int, every: timedelta) -> None:
    read: dict[int, datetime] = {}
    last, now = None, START
    while now < START + 2 * timedelta(days=days) + 5 * every:
        share = share_due(now, last, days)
        read.update(dict.fromkeys(_bytes_read(share), now))
        if share.parts:
            last = now
        now += every
    # the first check at or after the last of the days
    assert len(read) == 256
    assert min(read.values()) >= now - timedelta(days=days + 2) - every


def test_a_check_a_day_reads_one_part_a_day() -> None:
    shares = [share_due(START + number * DAY, START + (number - 1) * DAY, 30) for number in range(30)]

    assert {len(one.parts) for one in shares} == {1}
    assert {one.parts[0] for one in shares} == set(range(1, 31))


def test_days_without_a_check_are_made_up_for() -> None:
    assert len(share_due(START, START - 3 * DAY, 30).parts) == 3
    assert share_due(START, START - 16 * DAY, 30) == EVERYTHING


def test_nothing_is_read_twice_on_a_day_and_nothing_at_all_in_no_days() -> None:
    assert share_due(START + timedelta(hours=3), START, 30).parts == ()
    assert share_due(START, None, 0) == NOTHING


def test_a_check_from_the_future_counts_for_nothing() -> None:
    assert share_due(START, START + 400 * DAY, 30) == share_due(START, None, 30)


def test_a_share_describes_itself() -> None:
    assert [str(one) for one in (EVERYTHING, Share((7,), 30), Share((7, 8), 30))] == [
        "all",
        "part 7 of 30",
        "parts 7, 8 of 30",
    ]


def test_the_first_check_reads_the_part_of_the_day_and_one_at_the_same_moment_nothing() -> None:
    assert share_due(START, None, 30) == Share((27,), 30)
    assert share_due(START, START, 30) == Share((), 30)


def test_up_to_half_of_the_parts_are_read_one_by_one() -> None:
    assert len(share_due(START, START - 15 * DAY, 30).parts) == 15


def test_damaged_files_are_read_again_unless_they_are_due() -> None:
    assert share_to_reread(["00", "ff"], NOTHING) == Share((1, 256), 256)
    assert share_to_reread(["00", "1e", "1f"], Share((1,), 30)) == Share((32,), 256)
    assert share_to_reread(["00", "ff"], EVERYTHING).parts == ()
    assert share_to_reread([f"{first:02x}" for first in range(17)], NOTHING) == EVERYTHING
    assert share_to_reread([f"{first:02x}" for first in range(16)], NOTHING) == Share(
        tuple(range(1, 17)), 256
    )
