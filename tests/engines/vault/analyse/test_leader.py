"""A leader is proven by a majority that follows it, and a peer is dead only if nobody hears from it."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

import pytest

from hasteward import Absent, Authority, Health, Known, Remediation
from hasteward_vault.analyse.analysis import analyse
from hasteward_vault.analyse.leadership import Question, Quorum, Uncertainty
from hasteward_vault.evidence import AutopilotPeer, Evidence, MemberEvidence, Peer, RaftLog

from tests.engines.vault.support.vault_evidence import FAILED, claimant, member, peer, pod, seen, server

LED, UNLED = (peer(0, leader=True), peer(1), peer(2)), (peer(0), peer(1), peer(2))
LEADER = claimant(0, *LED)


def heard(name: str, **facts: Any) -> tuple[AutopilotPeer]:
    return (
        replace(
            AutopilotPeer(name, healthy=True, alive=True, contact=30, term=3, index=50, version="2"), **facts
        ),
    )


def test_the_leader_is_the_one_that_a_majority_of_the_voters_follows() -> None:
    stale = replace(claimant(2, *UNLED), status=server(2, active=True, leader_cluster_address="bao-2").status)
    leader = claimant(0, LED[0], peer(1, id="4f2a"), peer(2), peer(3, voter=False))

    found = analyse(seen(stale, leader, server(1), server(3)))

    assert (found.authority, found.leader, found.claimant) == (Authority.PROVABLE, "bao-0", "bao-0")
    assert found.reason == f"bao-0 leads, and a majority follows it ({Quorum(3, 2)})"
    assert (found.reached, found.following) == ({"bao-0", "bao-1"}, {"bao-0", "bao-1", "bao-3"})
    assert [one.member for one in found.peers] == ["bao-0", "bao-1", "bao-2", "bao-3"]
    assert [one.role for one in found.assessments] == ["claims to lead", "leader", "standby", "non-voter"]
    assert found.reached_without("bao-1") == 1


@pytest.mark.parametrize(
    ("second", "watched", "follows"),
    [
        (member(1), heard("bao-1"), True),
        (member(1, pod=FAILED), heard("bao-1"), True),
        (member(1), (), False),
        (member(1), heard("bao-1", contact=31), False),
        (member(1), heard("bao-1", contact=None), False),
        (member(1), heard("bao-1", healthy=False), False),
        (member(1), heard("bao-1", alive=False), False),
        (member(1, pod=Absent("no pod")), heard("bao-1"), False),
        (member(1, pod=pod(terminating=True)), heard("bao-1"), False),
        (server(1, sealed=True), heard("bao-1"), False),
    ],
)
def test_autopilot_vouches_for_a_voter_unless_we_know_better(
    second: MemberEvidence, watched: tuple[AutopilotPeer, ...], follows: bool
) -> None:
    assert analyse(seen(claimant(0, *LED, watched=watched), second)).leader == ("bao-0" if follows else "")


def test_the_autopilot_of_a_stale_leader_vouches_for_nobody() -> None:
    assert analyse(seen(claimant(0, *UNLED, watched=heard("bao-1")), member(1))).quorum == Quorum(3, 1)


CLAIMS = "bao-0 claims to lead, but"
NOBODY = "no member that could be read"


@pytest.mark.parametrize(
    ("evidence", "kind", "text", "name"),
    [
        (
            replace(seen(LEADER, server(1)), inventory=FAILED),
            "inventory",
            "the pods could not be listed (timed out)",
            "",
        ),
        (
            seen(LEADER, member(1), server(2, storage="file")),
            "other_storage",
            "bao-2 stores its data in file, not in Raft",
            "bao-2",
        ),
        (seen(LEADER), "no_quorum", f"{CLAIMS} no majority is proven to follow it ({Quorum(3, 1)})", "bao-0"),
        (
            seen(claimant(0, *UNLED)),
            "stale_leader",
            f"{CLAIMS} its Raft configuration names no leader: it has lost its majority",
            "bao-0",
        ),
        (
            seen(claimant(0, peer(1, leader=True))),
            "stale_leader",
            f"{CLAIMS} its Raft configuration names bao-1 as the leader: it has lost its majority",
            "bao-0",
        ),
        (
            seen(replace(LEADER, raft=FAILED)),
            "leader_unread",
            f"{CLAIMS} its Raft configuration could not be read (timed out)",
            "bao-0",
        ),
        (seen(member(0)), "no_leader", f"{NOBODY} claims to lead", ""),
        (
            seen(server(0), server(1, sealed=True)),
            "no_leader",
            f"{NOBODY} claims to lead (1 of 2 members sealed)",
            "",
        ),
        (seen(server(0, initialized=False)), "not_initialized", f"{NOBODY} is initialized", ""),
    ],
)
def test_any_doubt_leaves_the_cluster_without_a_leader_and_a_remedy(
    evidence: Evidence, kind: str, text: str, name: str
) -> None:
    found = analyse(evidence)

    assert (found.authority, found.leader, found.reason) == (Authority.UNDETERMINABLE, "", text)
    assert found.questions == (Question(Uncertainty(kind), text, name),)
    assert {(one.remediation, one.branch is None) for one in found.assessments} == {(Remediation.NONE, False)}


def test_servers_that_were_initialized_separately_have_diverged() -> None:
    other = replace(claimant(2, peer(2, leader=True)), status=server(2, active=True, cluster_id="d").status)

    found = analyse(seen(LEADER, server(1), other))

    assert (found.authority, found.claimant, found.quorum) == (Authority.DIVERGED, "", None)
    assert {kind for kind in Uncertainty if found.has(kind)} == {
        Uncertainty.OTHER_CLUSTER,
        Uncertainty.TWO_LEADERS,
    }
    assert found.reason == (
        "the members belong to different clusters (bao-0, bao-1: c; bao-2: d); 2 members claim to lead:"
        " bao-0, bao-2; an election is in progress, or the members cannot reach each other"
    )


@pytest.mark.parametrize(
    ("third", "facts", "dead"),
    [
        (peer(8, address="10.0.0.8:8201"), {}, True),
        (peer(8, id="4f2a"), {"contact": None}, True),
        (peer(8, id="4f2a", address="bao-8:8201"), {}, True),
        (peer(8), {"contact": 30}, False),
        (peer(8), {"healthy": True}, False),
        (peer(8), {"id": "another"}, False),
        (peer(2), {}, False),
        (peer(8, id="outside", address="outside:8201"), {}, False),
    ],
)
def test_a_peer_is_dead_if_it_was_one_of_our_pods_and_a_proven_leader_misses_it(
    third: Peer, facts: dict[str, Any], dead: bool
) -> None:
    leader = claimant(
        0, *LED[:2], third, watched=heard(third.id, **{"healthy": False, "contact": 31} | facts)
    )

    found = analyse(seen(leader, server(1), member(2)))

    assert [(one.peer, one.member) for one in found.dead] == ([(third, "")] if dead else [])
    assert analyse(seen(leader, member(1), member(2))).dead == ()


def test_a_survivor_is_offered_only_once_nobody_else_can_return() -> None:
    empty = [replace(server(number, initialized=False), log=Absent("no Raft data")) for number in (1, 2)]
    left = (replace(server(0), log=Known(RaftLog(UNLED, 3, 50), "files")), empty[0])

    lost, unsure = analyse(seen(*left, empty[1])), analyse(seen(*left, member(2)))

    assert (lost.authority, lost.reason) == (Authority.MAJORITY_LOST, lost.survival.text)
    assert [one.kind for one in unsure.questions] == [Uncertainty.NO_LEADER, Uncertainty.MAY_RETURN]
    assert [one.assessment("bao-0").remediation for one in (lost, unsure)] == [
        Remediation.BOOTSTRAP,
        Remediation.NONE,
    ]
    assert lost.assessment("bao-9") is None


@pytest.mark.parametrize("third", [member(2, pod=FAILED), server(2, applied=None)])
def test_a_member_in_an_unknown_state_is_left_alone_and_may_have_data_of_its_own(
    third: MemberEvidence,
) -> None:
    found = analyse(seen(LEADER, server(1), third)).assessments[2]

    assert (found.health, found.remediation, found.branch.empty) == (
        Health.UNDETERMINABLE,
        Remediation.WAIT,
        False,
    )


def test_an_empty_member_joins_by_itself_and_has_nothing_to_lose() -> None:
    found = analyse(seen(LEADER, server(1), server(2, initialized=False))).assessments[2]

    assert (found.health, found.remediation, found.branch) == (Health.DOWN, Remediation.WAIT, None)


@pytest.mark.parametrize(("restarts", "remediation"), [(2, Remediation.WAIT), (3, Remediation.NONE)])
def test_nobody_waits_for_a_server_that_keeps_crashing(restarts: int, remediation: Remediation) -> None:
    crashed = member(2, pod=pod(running=False, restarts=restarts))

    assert analyse(seen(LEADER, server(1), crashed)).assessments[2].remediation is remediation
