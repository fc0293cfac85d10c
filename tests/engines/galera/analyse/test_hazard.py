"""The operator is held back whenever it may start from a member that lacks data, and only then."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

import pytest

from hasteward import Known
from hasteward_galera.analyse.authority import decide_authority
from hasteward_galera.analyse.hazard import can_halt, hazard_of, unread_flags
from hasteward_galera.evidence import Evidence, OperatorState, SetFacts
from hasteward_galera.resources import ZERO

from tests.engines.galera.support.galera_evidence import (
    FAILED,
    NOTHING,
    member,
    pod,
    recovering,
    seen,
    serving,
    stopped,
    waiting,
)

STALE_FLAG = (stopped(0, 9, safe=True), stopped(1, 10))
READ, UNREAD = (stopped(0, 9), stopped(1, 10)), (member(0), member(1))
LACKS = "it would start from db-0, which has safe_to_bootstrap but lacks data"
MAY_LACK = "it would start from db-0, which has safe_to_bootstrap but may lack data"
HISTORIES = "it would compare the seqnos of different histories"
FLAGGED = {"db-0": OperatorState("U", 9, safe=True)}
APART = {"db-0": OperatorState("U", 9), "db-1": OperatorState("V", 0)}


def hazard(evidence: Evidence) -> str:
    verdict = decide_authority(evidence)
    return hazard_of(evidence, verdict, down=not verdict.components)


def scaled(evidence: Evidence, replicas: int, *, deletes_claims: bool = False) -> Evidence:
    return replace(evidence, stateful_set=Known(SetFacts(replicas, 0, deletes_claims), "api"))


@pytest.mark.parametrize(
    ("evidence", "why"),
    [
        (seen(*READ), ""),
        (seen(*STALE_FLAG), LACKS),
        (seen(stopped(0, 9), stopped(1, 10, safe=True)), ""),
        (seen(*STALE_FLAG, forced_pod="db-1"), ""),
        (
            seen(*READ, forced_pod="db-0"),
            "it would start from db-0 without a check (forceClusterBootstrapInPod)",
        ),
        (seen(stopped(0, 9), stopped(1, 10, uuid="V")), HISTORIES),
        (seen(STALE_FLAG[0], member(1)), MAY_LACK),
        (
            seen(READ[0], member(1)),
            "it follows safe_to_bootstrap without a check, and that of db-1 was not read",
        ),
    ],
)
def test_the_choice_of_the_operator_is_judged_before_its_recovery_begins(
    evidence: Evidence, why: str
) -> None:
    assert hazard(evidence) == why


@pytest.mark.parametrize(
    "facts", [{"creating": True}, {"replicas": 0}, {"suspended": True}, {"recovery_enabled": False}]
)
def test_an_operator_that_will_not_recover_is_no_hazard(facts: dict[str, Any]) -> None:
    assert hazard(seen(*STALE_FLAG, **facts)) == ""


def test_no_recovery_is_expected_while_a_server_serves_or_may() -> None:
    assert hazard(seen(STALE_FLAG[0], serving(1, 10, "b"))) == ""
    assert hazard(seen(STALE_FLAG[0], member(1, pod=pod()))) == ""


def test_a_suspension_does_not_end_a_recovery_that_has_chosen_its_member() -> None:
    begun = recovering(*STALE_FLAG, suspended=True, bootstrap_pod="db-0")

    assert hazard(scaled(begun, 1)) == LACKS
    assert hazard(scaled(begun, 0)) == ""
    assert hazard(recovering(*STALE_FLAG, suspended=True)) == ""
    assert hazard(recovering(*STALE_FLAG, suspended=True, bootstrap_pod="db-0", reason="Suspended")) == ""


@pytest.mark.parametrize(
    ("uuid", "seqno", "why"),
    [
        ("U", 9, ""),
        ("U", 0, ""),
        ("U", 10, MAY_LACK),
        ("U", -1, MAY_LACK),
        ("V", 1, MAY_LACK),
        (ZERO, 0, MAY_LACK),
    ],
)
def test_a_flag_is_trusted_only_if_all_stopped_cleanly_and_its_member_last(
    uuid: str, seqno: int, why: str
) -> None:
    assert hazard(recovering(*UNREAD, state=FLAGGED | {"db-1": OperatorState(uuid, seqno)})) == why


def test_what_the_operator_has_noted_counts_only_where_we_know_no_better() -> None:
    assert hazard(recovering(*UNREAD, recovered=APART)) == HISTORIES
    assert hazard(recovering(*READ, recovered=APART)) == ""


def test_what_an_earlier_recovery_has_noted_does_not_count() -> None:
    clean = FLAGGED | {"db-1": OperatorState("U", 8)}

    assert hazard(seen(*READ, state=FLAGGED)) == ""
    assert hazard(seen(waiting(0, -1), waiting(1, -1), recovered=APART)) == ""
    assert hazard(seen(*STALE_FLAG, bootstrap_pod="db-1")) == LACKS
    assert hazard(seen(STALE_FLAG[0], member(1), state=clean)) == MAY_LACK


def test_a_flag_that_the_operator_has_set_itself_or_passed_over_is_no_hazard() -> None:
    members, unflagged = (STALE_FLAG[0], member(1)), {"db-0": OperatorState("U", -1)}

    assert hazard(recovering(*members, state=unflagged)) == MAY_LACK
    assert hazard(recovering(*members, state=unflagged, bootstrap_pod="db-0")) == ""
    assert hazard(recovering(*members, bootstrap_pod="db-1")) == ""


def test_after_a_doubtful_start_the_hazard_lasts_while_another_member_has_data_to_lose() -> None:
    first, facts = serving(0, 12, "AB"), {"state": FLAGGED, "bootstrap_pod": "db-0"}

    assert hazard(recovering(first, serving(1, 12, "AB"), stopped(2, 10), **facts)) == MAY_LACK
    assert hazard(recovering(first, serving(1, 12, "AB"), **facts)) == ""


@pytest.mark.parametrize(
    ("evidence", "names"),
    [
        (seen(*UNREAD, state=FLAGGED), ["db-0", "db-1"]),
        (seen(*UNREAD, replicas=1), ["db-0"]),
        (seen(serving(0, 9, primary=False), stopped(1, 9)), []),
        (recovering(*UNREAD, state=FLAGGED), ["db-1"]),
        (recovering(*UNREAD, recovered=APART), []),
        (recovering(*UNREAD, bootstrap_pod="db-0"), []),
        (scaled(recovering(*UNREAD), 0), []),
    ],
)
def test_an_unread_flag_matters_while_the_operator_may_still_find_it(
    evidence: Evidence, names: list[str]
) -> None:
    assert unread_flags(evidence) == names


def test_nothing_is_scaled_down_unless_the_volumes_are_known_to_stay() -> None:
    assert can_halt(seen(*READ))
    assert not can_halt(scaled(seen(*READ), 2, deletes_claims=True))
    assert not can_halt(replace(seen(*READ), stateful_set=FAILED))


def test_the_gate_ends_the_hazard_once_no_pod_is_left_from_before_it() -> None:
    gate = Known(SetFacts(2, 0, deletes_claims=False, gated=True), "api")
    gone = [replace(one, pod=NOTHING) for one in STALE_FLAG]

    assert hazard(replace(recovering(*gone), stateful_set=gate)) == ""
    assert hazard(replace(recovering(STALE_FLAG[0], gone[1]), stateful_set=gate)) == LACKS
    assert hazard(recovering(*gone)) == LACKS


@pytest.mark.parametrize(
    ("chosen", "why"), [("db-0", "it would start from db-0, which lacks data"), ("db-1", "")]
)
def test_a_choice_without_a_flag_must_be_the_most_advanced_member(chosen: str, why: str) -> None:
    recovered = {"db-0": OperatorState("U", 9), "db-1": OperatorState("U", 10)}

    assert hazard(recovering(*READ, bootstrap_pod=chosen)) == why
    assert hazard(recovering(*UNREAD, bootstrap_pod=chosen, recovered=recovered)) == why


def test_the_log_of_a_waiting_server_shows_its_flag() -> None:
    assert hazard(seen(waiting(0, -1), waiting(1, -1))) == ""
    assert hazard(seen(waiting(0, 10, safe=True), waiting(1, 9))) == ""
    assert hazard(seen(waiting(0, 9, safe=True), waiting(1, 10))) == MAY_LACK


@pytest.mark.parametrize("unknown", [OperatorState(ZERO, 0), OperatorState("V", -1)])
def test_a_placeholder_is_no_other_history(unknown: OperatorState) -> None:
    assert hazard(recovering(*UNREAD, recovered=APART | {"db-1": unknown})) == ""


def test_members_that_serve_are_not_stopped_for_a_bootstrapped_member_that_cannot_rejoin() -> None:
    stranded, facts = member(0, stale_bootstrap=True), {"state": FLAGGED, "bootstrap_pod": "db-0"}

    assert hazard(recovering(stranded, serving(1, 12, "B"), **facts)) == ""
    assert hazard(recovering(stranded, serving(1, 12, "B"), member(2), **facts)) == MAY_LACK
