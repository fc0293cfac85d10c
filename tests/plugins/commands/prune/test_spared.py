"""What a prune keeps beyond its policy: for gaps, for pins, and because a clock may be wrong."""

from __future__ import annotations

from dataclasses import replace
from datetime import timedelta

import pytest
from made_snapshots import acceptance, at, backup, data, gap, pin_record, record, with_manifest

from hasteward.domain.backups.retention_policy import Policy
from hasteward.domain.snapshots.gaps import LASTING
from hasteward.domain.snapshots.listing import Snapshot, SnapshotType, entries
from hasteward.domain.snapshots.order import MAX_CLOCK_SKEW
from hasteward.domain.snapshots.pins import Pin
from hasteward_commands.prune.leftovers import leftovers, spent_pins
from hasteward_commands.prune.rules import decide

LAST = Policy(last=1, daily=0, weekly=0, monthly=0)
JUMPED = ("the clock may have jumped",)


def kept(listed: list[Snapshot], today: float, policy: Policy = LAST) -> dict[str, tuple[str, ...]]:
    """Return the reasons to keep each backup that stays."""
    decisions = decide(entries(listed), policy, at(today))
    return {decision.entries[0].snapshot.id: decision.reasons for decision in decisions if decision.kept}


def test_the_last_backup_without_a_gap_is_kept_for_that_reason() -> None:
    listed = backup(1) + backup(2, gap("shop", good_day=1))

    assert kept(listed, 2)["day1"] == ("last without gap shop",)
    assert kept(listed, 2, replace(LAST, last=2))["day1"] == ("last", "last without gap shop")


def test_a_backup_is_kept_until_its_last_pin_expires() -> None:
    listed = [*backup(1), *backup(3), pin_record(data(1), 2), pin_record(data(1), 3)]

    assert kept(listed, 3)["day1"] == ("pinned until 2026-02-02: shop has gone",)
    assert "day1" not in kept(listed, 33)


@pytest.mark.parametrize(
    ("others", "today", "expected"),
    [
        pytest.param(backup(2), 6, set(), id="in force"),
        pytest.param(backup(2), 7, {"pin"}, id="expired"),
        pytest.param(backup(1), 7, set(), id="its backup is still there"),
        pytest.param([*backup(1), acceptance("shop")], 3, {"pin"}, id="released"),
        pytest.param(backup(2, cluster="other"), 7, set(), id="its cluster is not pruned"),
    ],
)
def test_the_record_of_a_pin_is_removed_when_nothing_needs_it(
    others: list[Snapshot], today: int, expected: set[str]
) -> None:
    periods = {"db/box": 5}
    listed = [*others, pin_record(data(1), 2, "shop")]

    assert spent_pins(listed, lambda snapshot: periods[snapshot.cluster], at(today)) == expected


@pytest.mark.parametrize(
    ("backups", "expected"),
    [
        pytest.param(backup(1, gap("shop")), set(), id="a backup has the gap"),
        pytest.param(backup(1, gap("wiki")), {"accepted"}, id="no backup has the gap"),
        pytest.param(backup(1, cluster="other"), set(), id="its cluster is not pruned"),
    ],
)
def test_an_acceptance_is_removed_with_the_last_backup_that_has_its_gap(
    backups: list[Snapshot], expected: set[str]
) -> None:
    assert leftovers([*backups, acceptance("shop")]) == expected


def test_a_lasting_acceptance_stays_and_spares_no_other() -> None:
    lasting = replace(record(SnapshotType.ACCEPTED, 9, settles="torn", reason=LASTING), id="lasting")

    assert leftovers([*backup(1), lasting, acceptance("shop")]) == {"accepted"}


def test_an_empty_backup_does_not_displace_the_backup_with_the_data() -> None:
    listed = backup(1) + backup(2, data="none") + backup(3, data="none")

    assert kept(listed, 3) == {"day3": ("last",), "day1": ("last", "newest proven")}


@pytest.mark.parametrize(("today", "days"), [(6, {2, 3, 5, 6}), (40, {5, 6})])
def test_what_was_kept_before_a_total_loss_stays_as_long_as_its_pin(today: int, days: set[int]) -> None:
    pin = replace(Pin.on(data(3), at(4), "all has gone"), is_total=True)
    listed = [snapshot for day in range(1, 7) for snapshot in backup(day)]
    listed.append(record(SnapshotType.PIN, 4, pin=pin.tag))

    assert set(kept(listed, today, replace(LAST, last=2))) == {f"day{day}" for day in days}


def test_a_day_ends_at_midnight_in_the_zone_of_the_backup() -> None:
    listed = [snapshot for day in (1.1, 1.5, 1.9) for snapshot in backup(day, zone="+0900")]

    assert set(kept(listed, 3, replace(LAST, daily=2))) == {"day1.5", "day1.9"}


@pytest.mark.parametrize(
    ("ahead", "expected"),
    [(MAX_CLOCK_SKEW, {"day2"}), (MAX_CLOCK_SKEW + timedelta(seconds=1), {"day1", "day2"})],
)
def test_a_backup_that_is_dated_after_it_was_written_displaces_no_other(
    ahead: timedelta, expected: set[str]
) -> None:
    misdated = replace(data(2), made=at(2) - ahead)

    assert set(kept(backup(1) + with_manifest(misdated), 3)) == expected


@pytest.mark.parametrize(
    ("days", "today", "expected"),
    [
        pytest.param([1, 2, 10, 11], 11, {"day2", "day10"}, id="a pause of eight days"),
        pytest.param([1, 2, 10, 11], 17, set(), id="believed after a week"),
        pytest.param([1, 2, 9], 9, set(), id="a pause of a week"),
        pytest.param([1, 11, 31], 31, set(), id="twice the usual pause"),
        pytest.param([1, 11, 32], 32, {"day11"}, id="more than twice the usual pause"),
    ],
)
def test_backups_on_both_sides_of_an_unusual_pause_are_kept(
    days: list[int], today: int, expected: set[str]
) -> None:
    listed = [snapshot for day in days for snapshot in backup(day)]

    assert {name for name, reasons in kept(listed, today).items() if reasons == JUMPED} == expected


def test_an_unproven_snapshot_does_not_hide_a_pause() -> None:
    assert kept([*backup(1), *backup(2), data(6), *backup(10)], 10)["day2"] == JUMPED


def test_a_backup_without_identifiers_displaces_none_of_a_cluster_that_goes_on_beside_it() -> None:
    listed = backup(1, identity="uid=a") + backup(2) + backup(3, identity="uid=a")

    assert set(kept(listed, 3, replace(LAST, last=2))) == {"day1", "day2", "day3"}
