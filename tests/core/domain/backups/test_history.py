"""The series in a listing, their open gaps, and the backups that these gaps need."""

from __future__ import annotations

import pytest
from made_snapshots import acceptance, backup, data, gap, with_manifest

from hasteward.domain.backups.history import by_series, last_compared, needed_for_gaps, open_gaps, own_backups
from hasteward.domain.snapshots.gaps import NOT_COMPARED
from hasteward.domain.snapshots.listing import Snapshot, SnapshotEntry, entries

SHOP = gap("shop", good_day=1)
BLIND = gap("blind", code=NOT_COMPARED)


def ids(backups: list[SnapshotEntry]) -> list[str]:
    return [entry.snapshot.id for entry in backups]


@pytest.mark.parametrize(
    ("identity", "expected"), [("uid=a", ["day3", "day1"]), ("uid=b", ["day2"]), ("uid=c", [])]
)
def test_a_cluster_does_not_own_the_backups_of_a_namesake(identity: str, expected: list[str]) -> None:
    listed = backup(1, identity="uid=a") + backup(2, identity="uid=b") + backup(3, identity="uid=a")

    assert ids(own_backups(entries(listed), identity)) == expected


def test_each_cluster_and_selection_is_a_series_and_the_last_continued_comes_first() -> None:
    listed = backup(1) + backup(2, selection="/srv") + backup(3, engine="other") + backup(4)

    assert [ids(series) for series in by_series(entries(listed))] == [["day4", "day1"], ["day3"], ["day2"]]


@pytest.mark.parametrize(
    ("later", "expected"),
    [
        pytest.param([], ["shop"], id="nothing"),
        pytest.param(backup(3), [], id="a backup without the gap"),
        pytest.param([acceptance("shop")], [], id="an acceptance"),
        pytest.param([data(3, selection="/srv", schedule_name="nightly")], ["shop"], id="an unproven backup"),
        pytest.param(backup(3, gap("wiki"), type="diverged"), ["shop"], id="a capture"),
        pytest.param(with_manifest(data(3), None), ["shop"], id="a backup of an earlier release"),
        pytest.param(backup(3, BLIND), ["blind", "shop"], id="a backup that was not compared"),
        pytest.param(backup(3, selection="/srv", schedule_name="other"), ["shop"], id="another job"),
        pytest.param(
            backup(3, selection="/srv", schedule_name="nightly"), [], id="the job selects other data"
        ),
    ],
)
def test_what_closes_a_gap(later: list[Snapshot], expected: list[str]) -> None:
    listed = backup(1) + backup(2, SHOP, schedule_name="nightly") + later

    assert [open_gap.id for open_gap in open_gaps(entries(listed))] == expected


@pytest.mark.parametrize(
    ("later", "expected"),
    [
        (backup(2, SHOP), {"day1": "last without gap shop"}),
        ([*backup(2, SHOP), acceptance("shop")], {}),
        (backup(2, BLIND), {"day1": "last without gap blind"}),
        (
            backup(2, SHOP) + with_manifest(data(3), None),
            {"day1": "last without gap shop", "day2": "records gap shop"},
        ),
    ],
)
def test_an_open_gap_needs_its_last_good_backup_and_its_record(
    later: list[Snapshot], expected: dict[str, str]
) -> None:
    assert needed_for_gaps(entries(backup(1) + later)) == expected


def test_the_newest_backup_stands_in_if_none_was_checked_for_gaps() -> None:
    series = entries(backup(1, BLIND) + backup(2, BLIND))

    assert last_compared(series).snapshot.id == "day2"
