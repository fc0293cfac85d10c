"""A prune announces the backups that it removes, for as long as a check could miss them."""

from __future__ import annotations

from dataclasses import replace

import pytest
from made_snapshots import backup, data, record

from hasteward.domain.snapshots.listing import Snapshot, SnapshotTags, SnapshotType
from hasteward_commands.removals import announced_removals, finished_removals, removal_records

CHECK = record(SnapshotType.CHECK, 9)
BACKUPS = [*backup(1), *backup(2), *backup(3)]


def removal(subject: str) -> Snapshot:
    return record(SnapshotType.REMOVAL, 9, subject=subject)


@pytest.mark.parametrize("witness", [SnapshotType.CHECK, SnapshotType.DAMAGE, SnapshotType.VERDICT])
def test_the_record_names_the_manifests_of_the_removed_backups(witness: SnapshotType) -> None:
    listed = [*BACKUPS, data(4), record(witness, 9)]

    assert removal_records(listed, {"day2", "day1", "day4"}) == [
        SnapshotTags("", "", "", SnapshotType.REMOVAL, subject="of day1+of day2")
    ]


def test_no_record_is_needed_where_nothing_remembers_the_backups() -> None:
    assert removal_records(BACKUPS, {"day1"}) == []


def test_a_prune_that_keeps_failing_announces_each_backup_once() -> None:
    listed = [*BACKUPS, CHECK, removal("of day1")]

    assert removal_records(listed, {"day1"}) == []
    assert [tags.subject for tags in removal_records(listed, {"day1", "day2"})] == ["of day2"]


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
