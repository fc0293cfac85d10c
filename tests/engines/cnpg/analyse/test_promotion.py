"""A promotion loses no commit that was not captured, and a rewind mixes no histories."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

import pytest

from hasteward_cnpg.analyse.authority import decide_authority
from hasteward_cnpg.analyse.promotion import (
    better_candidate,
    highest_timeline,
    rewind_point,
    why_not_promotable,
)
from hasteward_cnpg.evidence.cluster import MemberEvidence, Trouble
from hasteward_cnpg.evidence.lsn import Lsn

from tests.engines.cnpg.support.wal_evidence import (
    DIFFERENT,
    FAILED,
    FORMER,
    PRIMARY,
    RECYCLED,
    compared,
    down,
    seen,
    standby,
    stopped,
    writer,
)

REPLICA = standby("pg-3", 0x70, 0x50)
DIVERGED = compared(FORMER, 0x50, own=1, lacks=2)


def test_no_capture_makes_up_for_a_failed_read() -> None:
    verdict = decide_authority(seen(PRIMARY, down("pg-2", FAILED)))

    assert why_not_promotable(verdict, "pg-1", ["pg-2"]) == verdict.reason


def test_where_one_member_has_every_commit_no_other_is_promoted() -> None:
    verdict = decide_authority(seen(PRIMARY, compared(FORMER, 0x50, own=1, lacks=0)))

    assert why_not_promotable(verdict, "pg-2", []) == ""
    assert (
        why_not_promotable(verdict, "pg-1", ["pg-2"]) == f"it does not have the latest data: {verdict.reason}"
    )


def test_after_a_split_every_other_branch_with_commits_is_captured() -> None:
    verdict = decide_authority(seen(PRIMARY, DIVERGED, REPLICA, compared(stopped("pg-4", 0x58), 0x50, own=0)))
    first, second = (
        f"{name} has commits that would be lost ({verdict.branches[name].text})" for name in ("pg-1", "pg-2")
    )

    assert why_not_promotable(verdict, "pg-2", ["pg-1"]) == ""
    assert why_not_promotable(verdict, "pg-2", []) == first
    assert why_not_promotable(verdict, "pg-3", []) == f"{second}; {first}"


@pytest.mark.parametrize(("member", "at_stake"), [("pg-1", "pg-2"), ("pg-2", "pg-1"), ("pg-3", "pg-1, pg-2")])
def test_beside_an_illegible_member_all_are_captured_who_may_have_more(member: str, at_stake: str) -> None:
    verdict = decide_authority(seen(PRIMARY, down("pg-2", RECYCLED), REPLICA))

    assert (
        why_not_promotable(verdict, member, [])
        == f"{at_stake} may have commits that would be lost: {verdict.reason}"
    )
    assert why_not_promotable(verdict, member, at_stake.split(", ")) == ""


def test_the_new_timeline_is_above_that_of_every_member() -> None:
    assert highest_timeline(seen(PRIMARY, stopped("pg-2", 0x60, 0x10, 0x20))) == 3
    assert highest_timeline(seen(PRIMARY, writer("pg-2", 0x60, timeline=5, ancestors=None))) == 5
    assert highest_timeline(seen(down("pg-1", RECYCLED))) == 1


def test_a_member_is_rewound_to_a_fork_up_to_which_the_wal_is_the_same() -> None:
    evidence = seen(PRIMARY, DIVERGED, REPLICA)
    direct = compared(stopped("pg-4", 0x70, 0x58), 0x58, own=1, lacks=1, to="pg-2")

    assert [rewind_point(evidence, one, DIVERGED) for one in (PRIMARY, REPLICA, direct)] == [
        Lsn(0x50),
        Lsn(0x50),
        Lsn(0x58),
    ]


@pytest.mark.parametrize(
    "doubt",
    [
        {"alike": DIFFERENT},
        {"alike": FAILED},
        {"own": RECYCLED},
        {"lacks": RECYCLED},
        {"fork": 0x4F},
        {"to": "pg-3"},
    ],
)
def test_a_member_is_not_rewound_by_the_history_files_alone(doubt: dict[str, Any]) -> None:
    member = compared(FORMER, **{"fork": 0x50} | doubt)

    assert rewind_point(seen(PRIMARY, member), member, PRIMARY) is None


def test_nothing_is_rewound_without_both_positions_and_the_primary() -> None:
    illegible = down("pg-2", RECYCLED)

    assert rewind_point(seen(PRIMARY, illegible), illegible, PRIMARY) is None
    assert rewind_point(seen(PRIMARY, illegible), PRIMARY, illegible) is None
    assert rewind_point(seen(DIVERGED, REPLICA), REPLICA, DIVERGED) is None


SHORTER, LONGER = stopped("pg-2", 0x60), stopped("pg-3", 0x61)


@pytest.mark.parametrize(
    ("member", "other", "better"),
    [
        (SHORTER, LONGER, "pg-3"),
        (compared(SHORTER, 0x60, to="pg-3"), LONGER, "pg-3"),
        (compared(SHORTER, 0x60, to="pg-3", alike=FAILED), LONGER, "pg-3"),
        (compared(SHORTER, 0x60, to="pg-3", alike=DIFFERENT), LONGER, ""),
        (LONGER, SHORTER, ""),
        (FORMER, LONGER, ""),
        (down("pg-2", RECYCLED), LONGER, ""),
        (SHORTER, stopped("pg-3", 0x60), ""),
        (SHORTER, stopped("pg-3", 0x70, 0x50), ""),
        (SHORTER, standby("pg-3", 0x70, system_id="8"), ""),
        (SHORTER, replace(LONGER, troubles=frozenset({Trouble.NO_CONTROL})), ""),
    ],
)
def test_a_standby_is_behind_a_sound_member_whose_wal_continues_its_own(
    member: MemberEvidence, other: MemberEvidence, better: str
) -> None:
    evidence = seen(down("pg-1", RECYCLED), member, other)

    assert better_candidate(evidence, decide_authority(evidence), member) == better


def test_a_standby_with_every_commit_is_behind_nobody() -> None:
    complete = compared(stopped("pg-2", 0x70, 0x50), 0x70, lacks=0)
    evidence = seen(PRIMARY, complete)

    assert better_candidate(evidence, decide_authority(evidence), complete) == ""


def test_a_member_with_other_wal_does_not_hide_a_better_candidate() -> None:
    member = compared(SHORTER, 0x60, to="pg-3", alike=DIFFERENT)
    evidence = seen(down("pg-1", RECYCLED), member, LONGER, stopped("pg-4", 0x61))

    assert better_candidate(evidence, decide_authority(evidence), member) == "pg-4"
