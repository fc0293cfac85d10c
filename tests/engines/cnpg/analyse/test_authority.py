"""Commits decide who has the latest data, and whatever is unknown leaves it open."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

import pytest

from hasteward import Authority, Branch, Known, Unread
from hasteward_cnpg.analyse.authority import (
    AuthorityDecision,
    OpenQuestion,
    Standing,
    Uncertainty,
    decide_authority,
    fork_to_compare,
    leader_of,
)
from hasteward_cnpg.evidence.cluster import Evidence, MemberEvidence, Standby, Tally, Trouble
from hasteward_cnpg.evidence.lsn import Lsn
from hasteward_cnpg.facts.lineage import Order, Relation

from tests.engines.cnpg.support.evidence_kit import UP
from tests.engines.cnpg.support.wal_evidence import (
    DIFFERENT,
    FAILED,
    FORMER,
    NOTHING,
    PRIMARY,
    RECYCLED,
    compared,
    down,
    seen,
    standby,
    stopped,
    writer,
)

PROVEN = "the Cluster names pg-1, and no other member has a commit that it lacks"
BEHIND = stopped("pg-2", 0x70, 0x50)
ONE_COMMIT = Branch("timeline 1: 1 commit in 16 B of WAL after 0/50", 1)
MAY_HAVE = "it may have commits that the primary lacks"


def beside_the_primary(standing: Standing) -> dict[str, Standing]:
    return {"pg-1": Standing.REFERENCE, "pg-2": standing}


def left_open(question: OpenQuestion, **branches: Branch) -> AuthorityDecision:
    """Only if reading pg-2 again cannot help, a person may go on with the others."""
    newest, illegible = (("pg-1",), ("pg-2",)) if question.illegible else ((), ())
    standing = beside_the_primary(Standing.UNKNOWN)
    return AuthorityDecision(
        Authority.UNDETERMINABLE, question.text, (question,), standing, branches, newest, illegible
    )


@pytest.mark.parametrize(
    ("member", "standing"),
    [
        (standby("pg-2", 0x80, 0x50), Standing.COMPLETE),
        (standby("pg-2", 0x7F, 0x50), Standing.BEHIND),
        (standby("pg-2", 0x70, 0x50, ancestors=None), Standing.BEHIND),
        (compared(stopped("pg-2", 0x80, 0x50), 0x80), Standing.COMPLETE),
        (compared(BEHIND, 0x70, lacks=0), Standing.COMPLETE),
        (compared(BEHIND, 0x70, lacks=1), Standing.BEHIND),
        (compared(BEHIND, 0x70, lacks=FAILED, alike=FAILED), Standing.BEHIND),
        (down("pg-2", NOTHING), Standing.NOTHING),
        (replace(down("pg-2", FAILED), seeding="a Job"), Standing.SEEDING),
    ],
)
def test_a_replica_is_among_the_newest_only_with_every_commit(
    member: MemberEvidence, standing: Standing
) -> None:
    newest = ("pg-1", "pg-2") if standing is Standing.COMPLETE else ("pg-1",)

    assert decide_authority(seen(PRIMARY, member)) == AuthorityDecision(
        Authority.PROVABLE, PROVEN, (), beside_the_primary(standing), {}, newest
    )


def test_a_replica_that_refuses_logins_is_behind_if_the_primary_streams_to_it() -> None:
    primary = writer("pg-1", 0x80, standbys=(Standby("pg-2", "streaming", "async", *[None] * 5),))
    closed = replace(down("pg-2", FAILED), troubles=frozenset({Trouble.NO_LOGIN}))

    assert decide_authority(seen(primary, closed)).standing == beside_the_primary(Standing.BEHIND)
    assert decide_authority(seen(PRIMARY, closed)).standing == beside_the_primary(Standing.UNKNOWN)


def test_wal_without_commits_does_not_speak_against_the_primary() -> None:
    branches = {"pg-2": Branch("timeline 1: 0 commits in 16 B of WAL after 0/50", 0)}

    assert decide_authority(seen(PRIMARY, compared(FORMER, 0x50, own=0, lacks=FAILED))) == AuthorityDecision(
        Authority.PROVABLE, PROVEN, (), beside_the_primary(Standing.WITHOUT_COMMITS), branches, ("pg-1",)
    )


@pytest.mark.parametrize(("end", "lacks"), [(0x80, 0), (0x50, NOTHING), (0x50, FAILED)])
def test_one_commit_outweighs_a_higher_timeline_and_more_wal(end: int, lacks: Any) -> None:
    text = f"pg-2 has 1 commit that pg-1 lacks ({ONE_COMMIT.text})"

    assert decide_authority(
        seen(writer("pg-1", end, 0x50), compared(FORMER, 0x50, own=1, lacks=lacks))
    ) == AuthorityDecision(
        Authority.LEADER_NOT_PRIMARY,
        text,
        (OpenQuestion(Uncertainty.AHEAD, text, "pg-2"),),
        beside_the_primary(Standing.AHEAD),
        {"pg-2": ONE_COMMIT},
        ("pg-2",),
    )


def test_a_person_may_give_up_a_member_that_is_ahead_but_finds_no_checkpoint() -> None:
    """It cannot be promoted, so as the member with the latest data it would block every repair."""
    member = replace(compared(FORMER, 0x50, own=1), troubles=frozenset({Trouble.NO_CHECKPOINT}))

    decision = decide_authority(seen(writer("pg-1", 0x50), member))

    assert (decision.authority, decision.illegible) == (Authority.UNDETERMINABLE, ("pg-2",))
    assert decision.branches == {"pg-2": ONE_COMMIT}


def test_with_one_commit_on_each_side_nobody_is_newest_and_both_branches_are_named() -> None:
    member = compared(FORMER, 0x50, own=1, lacks=Known(Tally(1, "03:12"), "WAL"))
    text = f"pg-2 has 1 commit that pg-1 lacks ({ONE_COMMIT.text}), and lacks 1 commit that pg-1 has"
    lacked = Branch("timeline 2: 1 commit in 1 B of WAL after 0/50, the last at 03:12", 1)

    assert decide_authority(seen(writer("pg-1", 0x51, 0x50), member)) == AuthorityDecision(
        Authority.DIVERGED,
        text,
        (OpenQuestion(Uncertainty.DIVERGED, text, "pg-2"),),
        beside_the_primary(Standing.DIVERGED),
        {"pg-1": lacked, "pg-2": ONE_COMMIT},
        (),
    )


def test_the_branch_of_the_primary_is_the_most_that_a_promotion_can_cost() -> None:
    earlier = compared(stopped("pg-3", 0x60, 0x40), 0x40, own=1, lacks=5)

    verdict = decide_authority(seen(PRIMARY, compared(FORMER, 0x50, own=1, lacks=2), earlier))

    assert verdict.branches["pg-1"] == Branch("timeline 2: 5 commits in 64 B of WAL after 0/40", 5)
    assert [part.split()[0] for part in verdict.reason.split("; ")] == ["pg-2", "pg-3"]


UNCOMPARED = "its WAL was not compared with that of pg-1"
UP_TO = "its WAL up to 0/50 could not be compared with that of pg-1"
PAST = "past 0/50, where its WAL diverges from that of pg-1"
UNLIKE = "it and pg-1 have the same timelines up to 0/70 but different WAL; where they diverged is unknown"


@pytest.mark.parametrize(
    ("member", "why", "for_good"),
    [
        (BEHIND, UNCOMPARED, False),
        (compared(BEHIND, 0x60), UNCOMPARED, False),
        (standby("pg-2", 0x81, 0x50), UNCOMPARED, False),
        (standby("pg-2", 0x60), UNCOMPARED, False),
        (compared(BEHIND, 0x70, alike=DIFFERENT), UNLIKE, True),
        (compared(stopped("pg-2", 0x51), 0x50, own=0, alike=FAILED), f"{UP_TO}: timed out", False),
        (
            compared(stopped("pg-2", 0x50, state="shut down"), 0x50, alike=NOTHING),
            f"{UP_TO}: nothing there",
            True,
        ),
        (compared(FORMER, 0x50, own=FAILED), f"its commits {PAST}: timed out", False),
        (compared(FORMER, 0x50, own=RECYCLED), f"its commits {PAST}: WAL is recycled", True),
        (compared(FORMER, 0x50, own=RECYCLED, lacks=FAILED), f"its commits {PAST}: WAL is recycled", False),
    ],
)
def test_positions_prove_nothing_without_the_wal(member: MemberEvidence, why: str, for_good: bool) -> None:
    question = OpenQuestion(Uncertainty.NOT_COMPARED, f"unknown for pg-2: {why}", "pg-2", for_good)

    assert decide_authority(seen(PRIMARY, member)) == left_open(question)


@pytest.mark.parametrize("lacks", [FAILED, RECYCLED])
def test_a_member_is_not_ahead_while_the_commits_of_the_primary_are_not_counted(lacks: Unread) -> None:
    text = f"unknown for pg-2: the commits of pg-1 {PAST}: {lacks.reason}"
    question = OpenQuestion(Uncertainty.NOT_COMPARED, text, "pg-2", lacks is RECYCLED)

    verdict = decide_authority(seen(writer("pg-1", 0x51, 0x50), compared(FORMER, 0x50, own=1, lacks=lacks)))

    assert verdict == left_open(question, **{"pg-2": ONE_COMMIT})


def test_a_standby_of_another_cluster_is_not_taken_for_a_replica() -> None:
    text = "pg-2 has another system identifier (8, the primary 7)"

    assert decide_authority(seen(PRIMARY, standby("pg-2", 0x80, 0x50, system_id="8"))) == left_open(
        OpenQuestion(Uncertainty.OTHER_SYSTEM, text, "pg-2", illegible=True)
    )


@pytest.mark.parametrize(
    ("facts", "kind", "why"),
    [
        ({}, Uncertainty.MEMBER_DOWN, "timed out"),
        ({"pod": Known(replace(UP, ready=False), "pods")}, Uncertainty.MEMBER_DOWN, "timed out"),
        ({"pod": FAILED, "server": FAILED}, Uncertainty.MEMBER_UNREAD, "timed out"),
        ({"pod": Known(UP, "pods"), "server": Unread("403")}, Uncertainty.MEMBER_UNREAD, "403; timed out"),
    ],
)
def test_an_unread_member_counts_as_down_only_by_its_pod(
    facts: dict[str, Any], kind: Uncertainty, why: str
) -> None:
    """A restore can be forced past members that are down, and past no others."""
    question = OpenQuestion(kind, f"pg-2 could not be read ({why}); {MAY_HAVE}", "pg-2")

    assert decide_authority(seen(PRIMARY, replace(down("pg-2", FAILED), **facts))) == left_open(question)


def test_one_failed_read_keeps_a_person_from_going_on_without_an_illegible_member() -> None:
    illegible = standby("pg-2", 0, 0x50, received=None)

    assert decide_authority(seen(PRIMARY, illegible)).illegible == ("pg-2",)
    verdict = decide_authority(seen(PRIMARY, illegible, down("pg-3", FAILED)))
    assert (verdict.illegible, verdict.newest) == ((), ())


@pytest.mark.parametrize(
    ("counts", "authority", "newest"),
    [
        ({"own": 0, "lacks": 1}, Authority.LEADER_NOT_PRIMARY, ("pg-3",)),
        ({"own": 1, "lacks": 2}, Authority.DIVERGED, ()),
        ({"own": 1, "lacks": 0}, Authority.DIVERGED, ()),
        ({"own": FAILED}, Authority.UNDETERMINABLE, ()),
    ],
)
def test_of_two_members_that_are_ahead_one_must_have_all_commits_of_the_other(
    counts: dict[str, Any], authority: Authority, newest: tuple[str, ...]
) -> None:
    more_wal = compared(compared(stopped("pg-2", 0xF0), 0x50, own=2), 0x60, to="pg-3", **counts)
    more_commits = compared(stopped("pg-3", 0x70, 0x60), 0x50, own=3)
    evidence = seen(writer("pg-1", 0x50), more_wal, more_commits)

    verdict = decide_authority(evidence)

    assert (verdict.authority, verdict.newest, leader_of(evidence)) == (authority, newest, more_commits)


def test_members_that_are_ahead_by_the_same_commits_are_both_newest() -> None:
    twin = compared(compared(stopped("pg-3", 0x60), 0x50, own=1), 0x60, to="pg-2")

    assert decide_authority(seen(writer("pg-1", 0x50), compared(FORMER, 0x50, own=1), twin)).newest == (
        "pg-2",
        "pg-3",
    )


@pytest.mark.parametrize(
    ("count", "text"),
    [(2, "two members accept writes: pg-1, pg-2"), (3, "3 members accept writes: pg-1, pg-2, pg-3")],
)
def test_several_writers_are_named_first_even_before_they_commit(count: int, text: str) -> None:
    others = [compared(writer(f"pg-{number}", 0x60), 0x50, own=0) for number in range(2, count + 1)]
    question = OpenQuestion(Uncertainty.TWO_PRIMARIES, text)

    verdict = decide_authority(seen(PRIMARY, *others))

    assert (verdict.authority, verdict.questions) == (Authority.PROVABLE, (question,))
    assert decide_authority(seen(PRIMARY, *others, down("pg-4", FAILED))).reason.startswith(f"{text}; pg-4")


SWITCHING = "a switchover is in progress: currentPrimary is pg-1, targetPrimary"
NO_DATA = "the data of pg-1, which the Cluster names as its primary, could not be read"


@pytest.mark.parametrize(
    ("evidence", "kind", "text", "member"),
    [
        (
            replace(seen(PRIMARY), cluster=FAILED),
            "inventory",
            "the Cluster could not be read (timed out)",
            "",
        ),
        (
            replace(seen(PRIMARY), inventory=FAILED),
            "inventory",
            "the members could not be listed (timed out)",
            "",
        ),
        (seen(PRIMARY, instance_names=()), "inventory", "the Cluster's status names no instance", ""),
        (seen(PRIMARY, target_primary="pg-2"), "switchover", f"{SWITCHING} pg-2", ""),
        (seen(PRIMARY, target_primary=""), "switchover", f"{SWITCHING} not set", ""),
        (seen(current_primary=""), "no_primary", "the cluster is being created and has no primary yet", ""),
        (seen(BEHIND), "no_primary", "the Cluster names pg-1 as its primary, which does not exist", "pg-1"),
        (seen(down("pg-1", NOTHING), BEHIND), "no_primary", NO_DATA, "pg-1"),
    ],
)
def test_nobody_is_newest_unless_the_members_and_their_primary_are_known(
    evidence: Evidence, kind: str, text: str, member: str
) -> None:
    verdict = decide_authority(evidence)

    assert verdict.questions == (OpenQuestion(Uncertainty(kind), text, member),)
    assert (verdict.authority, verdict.newest, verdict.branches) == (Authority.UNDETERMINABLE, (), {})
    assert leader_of(evidence) is None


def test_beside_an_illegible_primary_all_data_of_a_member_may_be_its_own() -> None:
    others = (BEHIND, down("pg-3", NOTHING), replace(down("pg-4", FAILED), seeding="a Job"))

    verdict = decide_authority(seen(down("pg-1", RECYCLED), *others))

    assert (verdict.authority, verdict.illegible, verdict.newest) == (Authority.UNDETERMINABLE, ("pg-1",), ())
    assert verdict.reason == "pg-1 could not be read (WAL is recycled)"
    assert verdict.branches == {"pg-2": Branch("timeline 2 up to 0/70", None)}
    assert [*verdict.standing.values()] == [
        Standing.UNKNOWN,
        Standing.UNKNOWN,
        Standing.NOTHING,
        Standing.SEEDING,
    ]


def test_wal_is_read_only_where_it_can_decide() -> None:
    foreign, unread = writer("pg-2", 0x60, system_id="8"), writer("pg-3", 0x60, ancestors=None)

    assert fork_to_compare(FORMER, PRIMARY) == Relation(Order.DIVERGED, Lsn(0x50), 0x10, 0x30)
    assert fork_to_compare(FORMER, unread) is None
    for member in (PRIMARY, standby("pg-2", 0x70, 0x50), foreign, unread):
        assert fork_to_compare(member, PRIMARY) is None


def test_a_missing_primary_is_given_as_the_reason() -> None:
    assert "names pg-1 as its primary, which does not exist" in decide_authority(seen(BEHIND)).reason
