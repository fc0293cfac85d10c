"""A majority is lost only with its data, and the cluster goes on only from the latest log."""

from __future__ import annotations

from dataclasses import replace

import pytest

from hasteward import Absent, Known
from hasteward_vault.analyse.leadership import Question, Uncertainty
from hasteward_vault.analyse.survival import Survival, survival, total_loss
from hasteward_vault.evidence import Illegible, MemberEvidence, Peer, RaftLog

from tests.engines.vault.support.vault_evidence import FAILED, member, peer, pod, seen, server

NO_LEADER = Question(Uncertainty.NO_LEADER, "")
THREE = (peer(0), peer(1), peer(2))
NO_POD = Absent("no pod")


def survivor(number: int, term: int = 3, index: int = 50, peers: tuple[Peer, ...] = THREE) -> MemberEvidence:
    return replace(server(number), log=Known(RaftLog(peers, term, index), "files"))


def empty(number: int) -> MemberEvidence:
    return replace(server(number, initialized=False), log=Absent("no Raft data"))


def left(*members: MemberEvidence) -> Survival:
    found = survival(seen(*members), (NO_LEADER, Question(Uncertainty.STALE_LEADER, "")))
    assert found is not None
    return found


def test_a_voter_is_lost_if_it_runs_empty_or_has_no_volume() -> None:
    found = left(survivor(0), empty(1), member(2, pod=NO_POD, claim=Absent("it has no claim")))

    assert found.lost
    assert found.text == (
        "a majority of the 3 voters is lost for good: bao-1 is empty; bao-2 does not run, and it has"
        " no claim; remaining: bao-0 up to entry 50 of term 3"
    )


def test_beside_a_survivor_that_is_about_to_continue_alone_no_other_is_fit() -> None:
    five = tuple(map(peer, range(5)))
    sealed = replace(survivor(0, peers=five), status=server(0, sealed=True).status, has_peers_file=True)

    found = left(sealed, survivor(1, peers=five), empty(2), empty(3), empty(4))

    assert [one.name for one in found.fit] == ["bao-0"]


def test_the_loss_is_total_only_if_every_member_is_proven_lost_and_one_has_had_data() -> None:
    damaged = replace(server(0), log=Illegible("truncated"))

    assert total_loss(seen(damaged, empty(1))) == (
        "the files of bao-0 give no position (truncated)",
        "bao-1 is empty",
    )
    for members in ((damaged, survivor(1)), (damaged, member(1)), (empty(0), empty(1))):
        assert total_loss(seen(*members)) == ()


def test_files_that_give_no_position_count_as_lost_and_are_named_for_the_capture() -> None:
    crashed = member(1, pod=pod(running=False), log=Illegible("truncated"), claim=Known("pv-1", "api"))
    found = left(survivor(0), crashed, replace(empty(2), log=survivor(2).log))

    assert (found.lost, found.illegible) == (True, ("bao-1", "bao-2"))
    assert found.gone == (
        "the files of bao-1 give no position (truncated)",
        "bao-2 has a Raft log, but is not initialized",
    )


@pytest.mark.parametrize("peers", [THREE, THREE[:2]], ids=["peer", "removed"])
@pytest.mark.parametrize(
    ("third", "why"),
    [
        (replace(server(2), log=FAILED), "runs, but its data could not be read (timed out)"),
        (
            replace(survivor(2), status=FAILED),
            "runs, but its server did not answer",
        ),
        (member(2, log=Illegible("truncated")), "runs, but its server did not answer"),
        (
            replace(server(2, initialized=False), log=FAILED),
            "runs, but its data could not be read (timed out)",
        ),
        (member(2, pod=FAILED, claim=Absent("it has no claim")), "could not be read (timed out)"),
        (
            member(2, pod=NO_POD, claim=FAILED),
            "does not run, and whether its data still exists is unknown (timed out)",
        ),
        (
            member(2, pod=pod(running=False), claim=Known("pv-2", "api")),
            (
                "does not run, but its data still exists (volume pv-2); it may have the latest data:"
                " start it again; it counts as lost only without its PVC"
            ),
        ),
    ],
)
def test_nothing_is_lost_while_a_member_may_return_with_data(
    peers: tuple[Peer, ...], third: MemberEvidence, why: str
) -> None:
    found = left(survivor(0, peers=peers), empty(1), third)

    assert (found.short, found.lost) == (True, False)
    assert found.open == (Question(Uncertainty.MAY_RETURN, f"bao-2 {why}", "bao-2"),)


def test_a_peer_outside_the_stateful_set_is_not_given_up() -> None:
    text = "peer bao-2 at bao-2.bao:8201 is not a pod of the StatefulSet and may be healthy"

    assert left(survivor(0), empty(1)).open == (Question(Uncertainty.MAY_RETURN, text),)


@pytest.mark.parametrize(
    ("term", "index", "fit"),
    [(4, 10, ["bao-0"]), (3, 51, ["bao-0"]), (3, 50, ["bao-1", "bao-0"]), (2, 99, ["bao-1"])],
)
def test_the_later_term_wins_and_then_the_longer_log(term: int, index: int, fit: list[str]) -> None:
    assert [one.name for one in left(survivor(0, term, index), survivor(1), empty(2)).fit] == fit


@pytest.mark.parametrize(
    ("peers", "lost"),
    [
        (THREE, False),
        ((*THREE, peer(3)), True),
        ((peer(0, voter=False), *THREE[1:]), True),
        (THREE[1:], True),
    ],
)
def test_votes_are_counted_by_the_configuration_of_the_latest_log(
    peers: tuple[Peer, ...], lost: bool
) -> None:
    assert left(survivor(0), survivor(1, index=51, peers=peers), empty(2), empty(3)).lost is lost


def test_nobody_is_chosen_without_a_log_or_if_the_latest_is_of_a_removed_server() -> None:
    assert survival(seen(empty(0), server(1)), (NO_LEADER,)) is None
    assert survival(seen(survivor(0), survivor(3, index=51)), (NO_LEADER,)) is None


@pytest.mark.parametrize("questions", [(), (NO_LEADER, Question(Uncertainty.OTHER_CLUSTER, ""))])
def test_logs_are_compared_only_if_a_leader_is_all_that_is_missing(questions: tuple[Question, ...]) -> None:
    assert survival(seen(survivor(0), empty(1), empty(2)), questions) is None


def test_a_server_that_knows_of_its_removal_has_no_vote_although_the_log_lists_it() -> None:
    removed = replace(survivor(1), status=server(1, sealed=True, removed=True).status)

    found = left(survivor(0), removed, empty(2))

    assert (found.lost, [candidate.name for candidate in found.fit]) == (True, ["bao-0"])
