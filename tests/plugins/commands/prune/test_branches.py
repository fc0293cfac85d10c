"""After a fork, no branch displaces another until a person has given that one up."""

from __future__ import annotations

from made_snapshots import at, backup, data, record

from hasteward import BranchPosition
from hasteward.domain.backups.retention_policy import Policy
from hasteward.domain.snapshots.forks import branch_id
from hasteward.domain.snapshots.listing import Snapshot, SnapshotType, entries
from hasteward_commands.prune.leftovers import leftovers
from hasteward_commands.prune.rules import decide, snapshots_of

BEFORE = BranchPosition("h", {"line 1": 50}).tag
OLD = BranchPosition("h", {"line 1": 130}).tag
NEW = BranchPosition("h", {"line 2": 120}, {"line 1": 100}).tag
OLD_IS_GIVEN_UP = record(SnapshotType.ACCEPTED, 5, settles=branch_id(data(1, branch=OLD)))


def nightly(*tags: str) -> list[Snapshot]:
    return [snapshot for day, tag in enumerate(tags, start=1) for snapshot in backup(day, branch=tag)]


def kept(snapshots: list[Snapshot]) -> list[str]:
    decisions = decide(entries(snapshots), Policy(last=1, daily=0, weekly=0, monthly=0), at(9))
    return sorted(snapshot.id for snapshot in snapshots_of(decisions, kept=True))


def test_each_branch_keeps_its_own_backups() -> None:
    assert kept(nightly(BEFORE, NEW, NEW, OLD, OLD)) == ["day1", "day3", "day5"]


def test_a_branch_that_was_given_up_displaces_nothing_and_ages_out() -> None:
    assert kept([*nightly(BEFORE, NEW, NEW, OLD, OLD), OLD_IS_GIVEN_UP]) == ["day3", "day5"]
    assert kept([*nightly(BEFORE, NEW, NEW, OLD, OLD, NEW), OLD_IS_GIVEN_UP]) == ["day6"]


def test_backups_without_a_branch_count_together() -> None:
    assert kept(nightly("", "", "")) == ["day3"]


def test_the_choice_is_kept_as_long_as_the_branch_has_a_backup() -> None:
    assert leftovers([*nightly(NEW, OLD), OLD_IS_GIVEN_UP]) == set()
    assert leftovers([*nightly(NEW), OLD_IS_GIVEN_UP]) == {OLD_IS_GIVEN_UP.id}
