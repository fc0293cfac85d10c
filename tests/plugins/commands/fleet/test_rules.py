"""When the backups of a cluster are late."""

from __future__ import annotations

from dataclasses import replace
from datetime import UTC, datetime, timedelta
from typing import Any

import pytest

from hasteward.domain.backups.history import retirements
from hasteward.domain.backups.naming import name_of
from hasteward.domain.snapshots.listing import Snapshot, SnapshotEntry, SnapshotTags
from hasteward.domain.snapshots.tags import text_tag
from hasteward.domain.snapshots.verdict import DrillVerdict, VerdictResult
from hasteward_commands.fleet.rules import BackupState, assess_backups

NIGHTLY = "0 2 * * *"


def at(day: int, hour: float = 2) -> datetime:
    return datetime(2026, 3, day, tzinfo=UTC) + timedelta(hours=hour)


def backup(day: int, hour: float = 2, schedule: str = NIGHTLY, **tags: str) -> SnapshotEntry:
    named = SnapshotTags("toy", "box", "db", "backup", schedule=text_tag(schedule), **tags)
    return SnapshotEntry(Snapshot(f"{day:08}", at(day, hour), "db/box/toy.txt", named, "tree"), proven=True)


def changed(entry: SnapshotEntry, **fields: Any) -> SnapshotEntry:
    return replace(entry, snapshot=replace(entry.snapshot, **fields))


def drilled(entry: SnapshotEntry, result: VerdictResult) -> SnapshotEntry:
    return replace(entry, verdict=DrillVerdict(result, entry.snapshot.time, 1))


def judged(
    now: datetime, *backups: SnapshotEntry, retired: dict[str, datetime] | None = None, max_age: str = ""
) -> list[tuple[str, str]]:
    newest_first = sorted(backups, key=lambda one: one.snapshot.time, reverse=True)
    return [(one.state, one.reason) for one in assess_backups(newest_first, retired or {}, now, max_age)]


def late(day: int, time: str = "02:00") -> tuple[str, str]:
    return "late", f"a backup was due at 2026-03-{day:02} {time} UTC"


WELL = ("on-time", "")
SECOND = timedelta(seconds=1)


@pytest.mark.parametrize(
    ("backups", "due", "deadline"),
    [
        pytest.param([changed(backup(1), made=at(1))], at(2), at(2, 3), id="an hour after it was due"),
        pytest.param(
            [changed(backup(1), made=at(1), ended=at(1, 4))], at(2), at(2, 6), id="longer if it takes long"
        ),
        pytest.param([backup(2, 6), backup(1, 5)], at(3), at(3, 6), id="longer if it always waits"),
        pytest.param([backup(1, 16), backup(1, 15)], at(2), at(2, 3), id="not for one day's runs by hand"),
        pytest.param([*(backup(day, 4) for day in range(6, 1, -1)), backup(1)], at(7), at(7, 5), id="of 5"),
        pytest.param([*(backup(day, 4) for day in range(5, 1, -1)), backup(1)], at(6), at(6, 3), id="in 5"),
        pytest.param([backup(3, 9, ""), backup(1)], at(4), at(4, 3), id="one by hand counts"),
        pytest.param([backup(2, 2, "0 2 * * 1"), backup(1)], at(9), at(9, 3), id="the newest schedule"),
        pytest.param([backup(1, 2, "0 2,14 * * *")], at(1, 14), at(1, 15), id="with a comma"),
        pytest.param(
            [backup(29, 3, "0 5 * * *", zone="+0200[Europe/Berlin]"), backup(28, 4, "0 5 * * *")],
            at(30, 3),
            at(30, 4),
            id="in its zone",
        ),
        pytest.param(
            [backup(2, 0, zone="+0300"), backup(1, 0, zone="+0300")], at(2, 23), at(3, 1), id="by its offset"
        ),
        pytest.param([backup(20), backup(1)], at(2), at(2, 3), id="not by a clock that ran ahead"),
    ],
)
def test_a_backup_is_late(backups: list[SnapshotEntry], due: datetime, deadline: datetime) -> None:
    (before,), (after,) = (assess_backups(backups, {}, now, "") for now in (deadline - SECOND, deadline))

    assert (before.state, after.state) == (BackupState.ON_TIME, BackupState.LATE)
    assert before.due == after.due == due
    assert before.schedule == after.schedule
    assert text_tag(after.schedule) in {one.snapshot.tags.schedule for one in backups}
    assert after.reason == f"a backup was due at {due:%Y-%m-%d %H:%M} UTC"


@pytest.mark.parametrize(
    ("entry", "why"),
    [
        (backup(1, schedule=""), "no schedule is recorded"),
        (backup(1, schedule="every full moon"), "no schedule is recorded"),
        (changed(backup(1, schedule=""), copied=True), "these are copies, which have no schedule"),
    ],
)
def test_without_a_schedule_only_a_maximum_age_tells(entry: SnapshotEntry, why: str) -> None:
    assert judged(at(1), entry) == judged(at(20), entry) == [("unknown", why)]
    assert judged(at(2, 4), entry, max_age="26h") == [WELL]
    assert judged(at(2, 4) + SECOND, entry, max_age="26h") == [("late", "the last backup is older than 26h")]


def test_copies_of_scheduled_backups_are_expected_within_eight_days() -> None:
    copy = changed(backup(1), copied=True)

    assert judged(at(10) - SECOND, copy) == [("unknown", "these are copies, which have no schedule")]
    assert judged(at(10), copy)[0][0] == "late"
    assert judged(at(20), copy, max_age="30d") == [WELL]


def test_backups_that_cannot_count_are_named() -> None:
    assert judged(at(1, 1), backup(1)) == [WELL]
    assert judged(at(1, 1) - SECOND, backup(1)) == [("unknown", "its backups are dated in the future")]
    assert judged(at(1), replace(backup(1), proven=False)) == [("missing", "none of its snapshots is proven")]
    assert judged(at(3), backup(1), replace(backup(3), proven=False)) == [late(2)]


def test_a_job_that_goes_on_with_another_selection_is_not_late() -> None:
    whole, part = {"schedule_name": "night"}, {"schedule_name": "night", "selection": "database:a"}

    assert judged(at(5), backup(1, **whole), backup(5, 2, "0 2 * * 4", **part)) == [WELL]
    assert judged(at(5), backup(1, **whole), backup(2, **part), backup(5, **whole)) == [WELL]
    assert judged(at(5), backup(1), backup(5, selection="database:a")) == [WELL]


def test_a_partial_backup_does_not_hide_that_the_whole_one_is_late() -> None:
    whole, part = backup(1, schedule_name="all"), {"selection": "database:a"}

    assert judged(at(5), whole, backup(5, schedule_name="some", **part)) == [late(2), WELL]
    assert judged(at(5), whole, backup(5, schedule="", **part)) == [late(2)]
    assert judged(at(5), backup(1, schedule="", **part), backup(5)) == [WELL]
    assert len(judged(at(5), backup(1, schedule="", **part), backup(5, schedule=""))) == 1


def test_a_namesake_does_not_hide_a_cluster_but_a_successor_replaces_it() -> None:
    old, new = {"identity": "id=1"}, {"identity": "id=2"}

    assert judged(at(5), backup(2, **old), backup(2, **new), backup(5, **new)) == [late(3), WELL]
    assert judged(at(5), backup(2, **old), backup(5, **new)) == [WELL]
    assert judged(at(5), backup(2, **old), backup(5, schedule_name="renamed", **new)) == [WELL]
    assert judged(at(5), backup(2, **old), backup(5, selection="a", **new)) == [WELL]
    assert judged(at(5), backup(2, **old), backup(5, selection="a", schedule_name="b", **new)) == [
        late(3),
        WELL,
    ]
    assert judged(at(5), backup(2, identity="id=1&uid=1"), backup(5, 2, "", identity="id=1&uid=2")) == [WELL]


def test_damage_counts_until_a_better_backup_is_known() -> None:
    hurt, wrong = replace(backup(1), damaged=True), drilled(backup(1), VerdictResult.DIFFERS)

    assert judged(at(9), hurt) == [("damaged", "a check has found snapshot 00000001 to be damaged")]
    assert judged(at(2), hurt, backup(2)) == [WELL]
    assert judged(at(2), wrong, backup(2)) == [("damaged", "snapshot 00000001 differs from what was dumped")]
    assert judged(at(2), wrong, drilled(backup(2), VerdictResult.VERIFIED)) == [WELL]


def test_a_retired_series_is_back_with_its_next_backup_and_without_its_old_schedule() -> None:
    retired = {"": at(1)}

    assert judged(at(9), backup(1), retired=retired) == [("retired", "")]
    assert judged(at(9), backup(1), backup(2), retired=retired) == [late(3)]
    assert judged(at(9), backup(1), backup(2, schedule=""), retired=retired)[0][0] == "unknown"
    assert judged(at(9), backup(1, selection="a"), retired=retired) == [late(2)]


def test_the_newest_retirement_of_a_series_counts() -> None:
    last = backup(3).snapshot
    tags = SnapshotTags("", "", "", "retired", subject=name_of(last), selection="a")
    records = [replace(last, time=at(day), tags=tags) for day in (2, 1)]

    assert retirements([*records, last]) == {"toy/db/box": {"a": at(2)}}


def test_a_clone_does_not_hide_that_the_backups_of_its_original_have_stopped() -> None:
    original = [backup(day, identity="system=1&uid=1") for day in (1, 3)]
    clone = [backup(day, identity="system=1&uid=2") for day in (2, 9)]
    assert judged(at(9, 12), *original, *clone) == [late(4), WELL]
