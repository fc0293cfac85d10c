"""Which acceptances, retirements and pins are copied with a backup."""

from __future__ import annotations

from typing import Any

import pytest
from made_snapshots import acceptance, at, backup, data, gap, hold_record, pin_record, record, release_record

from hasteward.domain.recovery.timeline import doubt_id
from hasteward.domain.snapshots.listing import Snapshot, SnapshotFilter, SnapshotType
from hasteward_commands.copy.rules import held_backups, missing_backups, missing_holds


def copied(source: list[Snapshot], target: list[Snapshot], since: float = 0) -> list[str]:
    missing, _ = missing_backups(source, target, SnapshotFilter(), at(since))
    return [part.id for missing_backup in missing for part in missing_backup.parts]


def test_an_acceptance_is_copied_once_and_before_the_newest_backup_with_its_gap() -> None:
    source = [*backup(1, gap("shop")), *backup(2, gap("shop")), *backup(3, gap("wiki")), acceptance("shop")]

    assert copied(source, []) == ["of day3", "day3", "accepted", "of day2", "day2", "of day1", "day1"]


def test_a_new_record_follows_an_old_backup_only_if_the_target_has_that_backup() -> None:
    old = backup(1, gap("shop"))
    source = [*old, acceptance("shop")]

    assert copied(source, old, since=5) == ["accepted"]
    assert copied(source, [], since=5) == []
    assert missing_backups(source, source, SnapshotFilter(), at(5)) == ([], 0)


@pytest.mark.parametrize(
    ("day", "selection", "expected"), [(2, "", ["retired"]), (1, "", []), (2, "/srv", [])]
)
def test_a_retirement_is_copied_with_a_backup_that_it_retires(
    day: int, selection: str, expected: list[str]
) -> None:
    retirement = record(SnapshotType.RETIRED, day, selection=selection)

    assert copied([*backup(2), retirement], backup(2)) == expected


def test_a_pin_follows_its_backup_unless_it_is_released() -> None:
    source = [*backup(1), pin_record(data(1), 2, "shop")]

    assert copied(source, backup(1), since=5) == ["pin"]
    assert copied([*source, acceptance("shop")], backup(1)) == []


def test_a_pin_that_has_gone_with_a_new_backup_is_no_news_for_an_old_backup() -> None:
    source = [*backup(1), *backup(2), pin_record(data(1), 2)]

    missing, complete = missing_backups(source, backup(1), SnapshotFilter(), at(2))

    assert (len(missing), complete) == (1, 0)


@pytest.mark.parametrize(("day", "with_pin"), [(1.5, False), (2, True), (31, True), (32, False)])
def test_a_pin_goes_with_a_backup_that_could_displace_the_lost_data(day: float, with_pin: bool) -> None:
    source = [*backup(day), pin_record(data(1), 2)]

    assert ("pin" in copied(source, [])) is with_pin
    assert copied(source, backup(day)) == []


def copied_with_holds(source: list[Snapshot], target: list[Snapshot], **wanted: Any) -> list[str]:
    """Return what a copy of the backups since day 5 transfers on day 60."""
    criteria = SnapshotFilter(**wanted)
    missing, _ = missing_backups(source, target, criteria, at(5), held=held_backups(source, target, at(60)))
    records = missing_holds(source, target, criteria, [each.backup for each in missing])
    return [record.id for record in records] + [part.id for each in missing for part in each.parts]


@pytest.mark.parametrize("kind", ["backup", "recovered", "imported"])
def test_a_held_snapshot_is_copied_at_any_age_and_as_a_backup(kind: str) -> None:
    source = [*backup(1, type=kind), *backup(2), hold_record("hold", data(1, type=kind))]

    for wanted in ("", "backup", kind):
        assert copied_with_holds(source, [], type=wanted) == ["hold", "of day1", "day1"]
    assert copied_with_holds(source, [], type="diverged") == []
    assert copied_with_holds(source, source[:2], type="backup", cluster="other") == []
    assert copied_with_holds(source, source) == []


def test_a_held_capture_is_no_backup() -> None:
    source = [*backup(1, type="diverged"), hold_record("hold", data(1))]

    assert copied_with_holds(source, [], type="backup") == []


def test_an_import_is_copied_only_while_it_is_held() -> None:
    imported = backup(6, type="imported")
    release = release_record("release", imported[0])

    assert copied_with_holds(imported, []) == ["of day6", "day6"]
    assert copied_with_holds([*imported, release], []) == []
    assert copied_with_holds(imported, [release]) == []


def test_a_release_is_copied_although_the_source_has_pruned_the_backup() -> None:
    hold = hold_record("hold", data(1))
    release = release_record("release", data(1), [hold])

    assert copied_with_holds([release], [*backup(1), hold]) == ["release"]
    assert copied_with_holds([release], []) == []
    assert copied_with_holds([*backup(1), hold], [*backup(1), release]) == []


def test_a_hold_that_has_ended_brings_no_old_backup() -> None:
    assert copied_with_holds([*backup(1), hold_record("hold", data(1), until=59)], []) == []


def test_a_base_backup_is_copied_only_for_its_logs() -> None:
    source = [*backup(1, type="base"), *backup(2, type="base")]

    missing, _ = missing_backups(source, [], SnapshotFilter(), bases={"day1"})

    assert [each.backup.id for each in missing] == ["day1"]


def test_the_acceptance_of_a_rollback_follows_its_backup() -> None:
    assert copied([*backup(1), acceptance(doubt_id("day1"))], backup(1)) == ["accepted"]
