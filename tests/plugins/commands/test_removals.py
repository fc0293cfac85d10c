"""A prune announces the backups that it removes, for as long as a check could miss them."""

from __future__ import annotations

from dataclasses import replace
from datetime import timedelta

import pytest
from made_snapshots import at, backup, data, record

from hasteward.domain.snapshots.listing import Snapshot, SnapshotTags, SnapshotType, entries
from hasteward_commands.removals import (
    RENEWAL,
    announced_removals,
    finished_removals,
    removal_deadline,
    removal_records,
)

CHECK = record(SnapshotType.CHECK, 9)
BACKUPS = [*backup(1), *backup(2), *backup(3)]


def removal(subject: str) -> Snapshot:
    return record(SnapshotType.REMOVAL, 9, subject=subject)


def test_the_record_names_the_manifests_of_the_removed_backups_or_else_their_data() -> None:
    listed = [*BACKUPS, data(4), removal("of day1")]

    assert removal_records(listed, {"day2", "day1", "day4"}) == [
        SnapshotTags("", "", "", SnapshotType.REMOVAL, subject="day4+of day1+of day2")
    ]
    assert removal_records(listed, set()) == []


def test_a_prune_may_remove_a_backup_for_half_an_hour_after_its_last_announcement() -> None:
    listed = [*BACKUPS, replace(removal("of day1"), time=at(10)), removal("of day1+of day2")]

    deadlines = [removal_deadline(listed, entry) for entry in entries(listed)]

    assert deadlines == [None, at(9) + timedelta(minutes=30), at(10) + timedelta(minutes=30)]
    assert at(9) + RENEWAL < at(9) + timedelta(minutes=15)


def test_thousands_of_backups_are_spread_over_records_that_fit_into_an_argument() -> None:
    listed = [snapshot for day in range(4001) for snapshot in backup(day)]

    records = removal_records([*listed, CHECK], {snapshot.id for snapshot in listed})

    assert [len(tags.subject.split("+")) for tags in records] == [4000, 1]
    saved = [replace(CHECK, tags=tags) for tags in records]
    assert announced_removals([CHECK, *saved]) == {f"of day{day}" for day in range(4001)}


@pytest.mark.parametrize(
    ("leaving", "finished"), [((), set()), (("of day1",), set()), (("of day1", "of day2"), {"removal"})]
)
def test_a_record_goes_with_the_last_of_its_manifests(leaving: tuple[str, ...], finished: set[str]) -> None:
    listed = [*BACKUPS, CHECK, removal("of day0+of day1+of day2")]

    assert finished_removals(listed, leaving) == finished
