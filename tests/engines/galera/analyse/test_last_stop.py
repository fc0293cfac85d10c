"""`safe_to_bootstrap` is believed only if another sign shows that its member stopped last."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

import pytest

from hasteward import Authority
from hasteward_galera.analyse.authority import decide_authority
from hasteward_galera.analyse.hazard import why_bootstrap_is_unsafe
from hasteward_galera.analyse.last_stop import (
    LastStopProof,
    flagged_member,
    former_history,
    may_lack_data,
    member_ahead_of,
    members_at_stake,
    stop_of,
    stopped_last,
)
from hasteward_galera.analyse.standing import Standing
from hasteward_galera.evidence import Evidence, LastStop, MemberEvidence, OperatorState, Position
from hasteward_galera.resources import ZERO

from tests.engines.galera.support.galera_evidence import (
    NOTHING,
    damaged,
    empty,
    files,
    member,
    pod,
    recovering,
    seen,
    serving,
    stopped,
    waiting,
)

LAST = waiting(0, 10, "a", safe=True)
RENUMBERED = serving(0, 1, "A", "V")
KILLED = replace(stopped(1, 9, "ab"), files=files(nodes="ab"))
ENDED = pod(running=False, ready=False)


def in_view_since(waiter: MemberEvidence, seqno: int) -> MemberEvidence:
    assert waiter.last_stop is not None
    return replace(waiter, last_stop=replace(waiter.last_stop, view_since=seqno))


def chose_db_0(*members: MemberEvidence, **facts: Any) -> Evidence:
    """The operator has read every grastate.dat after the restart, and found the flag on db-0."""
    state = {other.name: OperatorState("U", -1, safe=other.name == "db-0") for other in members}
    return recovering(*members, **{"state": state, "bootstrap_pod": "db-0", **facts})


@pytest.mark.parametrize(
    ("other", "proof"),
    [
        (waiting(1, 9, "ab"), LastStopProof.PROVEN),
        (waiting(1, 10), LastStopProof.PROVEN),
        (stopped(1, 9, "ab"), LastStopProof.PROVEN),
        (member(1), LastStopProof.MISSING),
        (waiting(1, -1), LastStopProof.MISSING),
        (waiting(1, 9, joined=True, safe=True), LastStopProof.MISSING),
        (waiting(1, 11, "ab"), LastStopProof.REFUTED),
        (waiting(1, 9, "bc"), LastStopProof.REFUTED),
        (waiting(1, 9, "Ab"), LastStopProof.REFUTED),
        (stopped(1, 9, "bc"), LastStopProof.REFUTED),
        (waiting(1, -1, uuid="V"), LastStopProof.REFUTED),
        (waiting(1, 9, "ab", safe=True), LastStopProof.REFUTED),
        (empty(1), LastStopProof.REFUTED),
    ],
)
def test_the_highest_position_is_a_sign_unless_the_members_were_apart(
    other: MemberEvidence, proof: LastStopProof
) -> None:
    assert stopped_last(seen(LAST, other), LAST) is proof


@pytest.mark.parametrize(
    ("other", "proof"),
    [
        (waiting(1, 9, "ab"), LastStopProof.PROVEN),
        (stopped(1, 9, "ab"), LastStopProof.PROVEN),
        (waiting(1, 9), LastStopProof.MISSING),
        (KILLED, LastStopProof.MISSING),
        (serving(1, 9, "ab", primary=False), LastStopProof.MISSING),
        (waiting(1, 9, "bc"), LastStopProof.REFUTED),
    ],
)
def test_without_its_position_the_others_must_have_left_it_cleanly(
    other: MemberEvidence, proof: LastStopProof
) -> None:
    first = member(0, pod=NOTHING)

    assert stopped_last(chose_db_0(first, other), first) is proof


def test_a_proof_of_this_run_replaces_lost_evidence_but_not_contrary_evidence() -> None:
    first = member(0)
    lost = replace(seen(first, member(1)), proven_last="db-0")
    contrary = replace(seen(LAST, member(1), waiting(2, 11)), proven_last="db-0")

    assert (flagged_member(lost), stopped_last(lost, first)) == (first, LastStopProof.PROVEN)
    assert stopped_last(contrary, LAST) is LastStopProof.REFUTED


def test_the_flag_of_the_chosen_member_counts_whichever_number_it_has() -> None:
    second = waiting(1, 9, safe=True)

    assert flagged_member(recovering(LAST, second, bootstrap_pod="db-1")) is second
    assert flagged_member(seen(member(0, files=files(grastate=None)))) is None


@pytest.mark.parametrize(
    ("first", "other", "at_stake"),
    [
        (RENUMBERED, waiting(1, 9), True),
        (RENUMBERED, member(1), True),
        (serving(0, 1, "AB", "V"), serving(1, 9, primary=False), True),
        (RENUMBERED, serving(1, 9, primary=False), True),
        (RENUMBERED, replace(waiting(1, 9, joined=True), pod=ENDED), True),
        (RENUMBERED, replace(waiting(1, 9, joined=True), pod=pod()), True),
        (RENUMBERED, waiting(1, 9, joined=True), False),
        (RENUMBERED, waiting(1, -1, uuid=ZERO), False),
        (RENUMBERED, member(1, transfer_failed=True), False),
        (serving(0, 1, "AB", "V"), waiting(1, 9), False),
        (waiting(0, 10, joined=True), waiting(1, 9, joined=True), False),
        (LAST, waiting(1, 9, joined=True), True),
    ],
)
def test_a_member_has_nothing_left_to_lose_once_its_transfer_has_begun(
    first: MemberEvidence, other: MemberEvidence, at_stake: bool
) -> None:
    assert members_at_stake(chose_db_0(first, other), first) == ([other] if at_stake else [])
    assert members_at_stake(seen(first, other), first) == [other]


@pytest.mark.parametrize("state", [{}, {"db-1": OperatorState(ZERO, -1)}])
def test_a_member_whose_uuid_the_operator_has_not_seen_is_at_stake(state: dict[str, OperatorState]) -> None:
    other = stopped(1, 9)

    assert members_at_stake(chose_db_0(RENUMBERED, other, state=state), RENUMBERED) == [other]


def test_the_chosen_member_is_judged_by_where_it_was_before_its_bootstrap() -> None:
    logged = LastStop("U", Position("U", 10), joined=True)
    served_on = replace(serving(0, 99, "A"), last_stop=logged)
    restarted = replace(stopped(0, 5, "A", "V"), last_stop=LastStop("V", Position("V", 5)))
    joined = waiting(0, 5, uuid="V", joined=True)

    assert stop_of(chose_db_0(served_on), served_on) == logged
    assert stop_of(chose_db_0(restarted), restarted) == LastStop("U", None)
    assert stop_of(chose_db_0(joined), joined) == LastStop("U", None)


@pytest.mark.parametrize(
    ("own", "noted", "position"),
    [("U", "U", Position("U", 0)), ("U", "V", None), (ZERO, ZERO, None)],
)
def test_the_operator_can_supply_the_position_in_a_members_own_history(
    own: str, noted: str, position: Position | None
) -> None:
    killed = waiting(0, -1, uuid=own)

    assert stop_of(recovering(killed, recovered={"db-0": OperatorState(noted, 0)}), killed) == LastStop(
        own, position
    )
    assert stop_of(seen(empty(0)), empty(0)) == LastStop(ZERO, None)


@pytest.mark.parametrize(
    ("evidence", "histories"),
    [
        (chose_db_0(RENUMBERED, stopped(1, 9), stopped(2, 1, uuid="V")), ["U", "", "U"]),
        (chose_db_0(serving(0, 11)), [""]),
        (chose_db_0(member(0)), [""]),
        (chose_db_0(serving(0, 1, "A", "V", empty=True)), [""]),
        (chose_db_0(member(0, files=files(1, uuid="V", schemas=()))), [""]),
        (chose_db_0(RENUMBERED, state={"db-0": OperatorState(ZERO, -1)}), [""]),
        (chose_db_0(RENUMBERED, state={}), [""]),
        (seen(RENUMBERED, bootstrap_pod="db-0", state={"db-0": OperatorState("U", -1)}), [""]),
    ],
)
def test_only_the_current_recovery_links_a_new_uuid_to_old_data(
    evidence: Evidence, histories: list[str]
) -> None:
    assert [former_history(evidence, other) for other in evidence.members] == histories


@pytest.mark.parametrize("first", [RENUMBERED, stopped(0, 1, "A", "V")])
def test_members_that_the_renumbered_member_outlived_are_behind_it_but_captured(
    first: MemberEvidence,
) -> None:
    verdict = decide_authority(chose_db_0(first, stopped(1, 559), stopped(2, 560)))

    assert (verdict.authority, verdict.newest) == (Authority.PROVABLE, ("db-0",))
    assert verdict.standings == {"db-0": Standing.IN, "db-1": Standing.PRESUMED, "db-2": Standing.PRESUMED}
    assert verdict.reason.endswith("; db-0 still has its data of U, but counts from 0 since its bootstrap")
    assert decide_authority(chose_db_0(first, KILLED)).authority is Authority.DIVERGED
    assert decide_authority(chose_db_0(first, waiting(1, 9, "ab"))).authority is Authority.UNDETERMINABLE


def test_a_component_of_the_old_history_does_not_contain_the_renumbered_member() -> None:
    verdict = decide_authority(chose_db_0(stopped(0, 1, "A", "V"), serving(1, 12, "B"), stopped(2, 20)))

    assert verdict.standings == {"db-0": Standing.OWN, "db-1": Standing.IN, "db-2": Standing.OWN}


@pytest.mark.parametrize(
    ("members", "ahead"),
    [
        ((stopped(0, 559), member(1), stopped(2, 564)), "db-2"),
        ((stopped(0, 559), waiting(1, 564)), "db-1"),
        ((stopped(0, 559), stopped(1, 559), waiting(2, -1)), ""),
        ((stopped(0, 559, "a"), stopped(1, 564, "bc")), ""),
        ((stopped(0, 559, ""), stopped(1, 564)), ""),
        ((stopped(0, 559), stopped(1, 564, uuid="V")), ""),
        ((stopped(0, 559), damaged(1, 564, "abc")), ""),
        ((waiting(0, -1), stopped(1, 564)), ""),
        ((member(0), stopped(1, 564)), ""),
    ],
)
def test_a_member_is_behind_another_that_has_gone_further_on_its_branch(
    members: tuple[MemberEvidence, ...], ahead: str
) -> None:
    assert member_ahead_of(seen(*members), members[0]) == ahead


def test_the_former_history_is_named_like_any_position() -> None:
    evidence = chose_db_0(RENUMBERED, state={"db-0": OperatorState("67a44ea9-63a8", -1)})

    assert "db-0 still has its data of 67a44ea9, but" in decide_authority(evidence).reason


@pytest.mark.parametrize(("view_since", "proof"), [(9, LastStopProof.PROVEN), (8, LastStopProof.REFUTED)])
def test_a_split_shows_although_a_killed_member_has_an_outdated_view(
    view_since: int, proof: LastStopProof
) -> None:
    first = in_view_since(LAST, view_since)

    assert stopped_last(seen(first, waiting(1, 9, "ab")), first) is proof


@pytest.mark.parametrize(
    ("chosen", "other", "is_wrong"),
    [
        (waiting(0, 10, "ab"), waiting(1, 11, "b", safe=True), True),
        (waiting(0, 10, "ac"), waiting(1, 9, "b", safe=True), True),
        (waiting(0, 10, "ab"), waiting(1, 10, "b", safe=True), False),
        (waiting(0, 10, "ab"), waiting(1, -1), False),
        (waiting(0, 10, "ab"), member(1), False),
        (member(0), waiting(1, 9), False),
    ],
)
def test_a_member_that_was_chosen_without_the_flag_is_compared_too(
    chosen: MemberEvidence, other: MemberEvidence, is_wrong: bool
) -> None:
    evidence = recovering(chosen, other, bootstrap_pod="db-0")

    assert bool(why_bootstrap_is_unsafe(evidence, decide_authority(evidence))) is is_wrong


@pytest.mark.parametrize(("seqno", "proof"), [(5, LastStopProof.PROVEN), (6, LastStopProof.REFUTED)])
def test_a_member_that_counted_on_after_the_others_gave_it_up_has_split(
    seqno: int, proof: LastStopProof
) -> None:
    witness = in_view_since(waiting(1, 9, "ab"), 5)
    cut_off = in_view_since(waiting(2, seqno, "abc"), 3)

    assert stopped_last(seen(LAST, witness, cut_off), LAST) is proof


def test_a_chosen_member_that_has_not_started_is_judged_by_its_files() -> None:
    first = stopped(0, 10, "")

    assert stop_of(chose_db_0(first), first) == LastStop("U", Position("U", 10))
    assert not may_lack_data(chose_db_0(first, waiting(1, 9, "ab")), first)
