"""Backups are in the order in which they were made, whatever the clocks said."""

from __future__ import annotations

from dataclasses import replace
from datetime import UTC, datetime, timedelta

import pytest
from hypothesis import given
from hypothesis import strategies as st

from hasteward.domain.backups.retention_policy import Policy
from hasteward.domain.snapshots.listing import PROOF, Snapshot, SnapshotTags, entries, manifest_path
from hasteward.domain.snapshots.order import MAX_CLOCK_SKEW, follows_tag
from hasteward_commands.prune.rules import decide

TAGS = SnapshotTags("toy", "box", "db", "backup", proof=PROOF)


def at(day: float) -> datetime:
    return datetime(2026, 1, 1, tzinfo=UTC) + timedelta(days=day)


def history(*days: int, recorded: bool = True) -> list[Snapshot]:
    """A backup on each day, in this order, with the day as its id."""
    listed: list[Snapshot] = []
    for day in days:
        tags, time = replace(TAGS, run=f"run{day}"), at(day)
        beside = replace(tags, type="manifest", follows=follows_tag(listed, tags, "p", time) * recorded)
        listed += [
            Snapshot(f"of {day}", time, manifest_path("p"), beside, "t"),
            Snapshot(str(day), time, "p", tags, "t", made=time),
        ]
    return listed


def order(listed: list[Snapshot], now: float) -> list[int]:
    return [int(entry.snapshot.id) for entry in reversed(entries(listed, at(now)))]


def kept(listed: list[Snapshot], policy: Policy, now: float) -> list[int]:
    decisions = decide(entries(listed), policy, at(now))
    return sorted(int(decision.entries[0].snapshot.id) for decision in decisions if decision.kept)


@given(st.lists(st.integers(-20, 20), unique=True, max_size=8), st.integers(-30, 30))
def test_the_recorded_order_needs_no_clock(days: list[int], now: int) -> None:
    assert order(history(*days), now) == days


@pytest.mark.parametrize(("now", "expected"), [(3, [1, 365, 2]), (0, [1, 2, 365]), (364.999, [1, 2, 365])])
def test_without_a_record_a_future_date_is_not_the_newest(now: float, expected: list[int]) -> None:
    assert order(history(1, 365, 2, recorded=False), now) == expected


def test_a_tag_names_only_later_backups_of_the_cluster_and_not_too_many() -> None:
    many = [Snapshot("s", at(9), "p", replace(TAGS, run=str(run)), "t") for run in range(5001)]

    assert follows_tag(history(1, 2, 3, 4), TAGS, "p", at(2)) == "run3&run4"
    assert follows_tag(many, TAGS, "other", at(2)) == "none"
    assert follows_tag(many, TAGS, "p", at(2)) == ""
    assert len(follows_tag(many[:5000], TAGS, "p", at(2)).split("&")) == 5000


@pytest.mark.parametrize("now", [-400, 2.5, 365, 900])
@pytest.mark.parametrize("policy", [Policy(0, 0, 0, 0, within="3d"), Policy(1, 0, 0, 0, min_backups=3)])
def test_a_prune_with_a_wrong_clock_keeps_what_the_policy_keeps(policy: Policy, now: float) -> None:
    assert set(kept(history(1, 2, 3, 365, 4, 5), policy, now)) >= {3, 4, 5}


def test_the_newest_backup_stays_although_its_clock_was_behind() -> None:
    assert kept(history(1, 2, 3, -400), Policy(2, 0, 0, 0), 4) == [-400, 2, 3]


def test_a_jump_of_the_clock_is_believed_after_a_week() -> None:
    days, nights = [1, 2, 3], []
    for day in range(365, 373):
        days = kept(history(*days, day), Policy(0, 0, 0, 0, within="2d"), day)
        nights.append(days)

    assert [nights[0], *nights[-2:]] == [[2, 3, 365], [2, 3, 365, 370, 371], [371, 372]]


def test_monthly_backups_are_no_jumps() -> None:
    assert kept(history(0, 28, 59), Policy(1, 0, 0, 0), 59) == [59]


def test_a_tag_does_not_name_a_snapshot_without_a_run() -> None:
    without_run = Snapshot("s", at(9), "p", TAGS, "t")

    assert follows_tag([without_run, *history(3)], replace(TAGS, run="new"), "p", at(2)) == "run3"


def test_a_date_within_the_usual_skew_of_clocks_is_believed() -> None:
    newest, _ = entries(history(1, 2, recorded=False), at(2) - MAX_CLOCK_SKEW)

    assert newest.snapshot.id == "2"


def test_within_one_second_the_backup_that_was_written_last_is_the_newest() -> None:
    first = Snapshot("b", at(1), "p", TAGS, "t", made=at(1))
    second = replace(first, id="a", made=at(1) + timedelta(milliseconds=500))

    assert [entry.snapshot for entry in entries([first, second])] == [second, first]
