"""When a cluster is down, and for how long the operator's own recovery is waited for."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

import pytest

from hasteward import Known
from hasteward_galera.analyse.analysis import analyse
from hasteward_galera.analyse.authority import decide_authority
from hasteward_galera.analyse.bootstrap import BootstrapChoice
from hasteward_galera.analyse.outage import Outage, Recovery, RecoveryStatus, outage_of, threat
from hasteward_galera.evidence import (
    ClaimFacts,
    Condition,
    Evidence,
    MemberEvidence,
    OperatorState,
    Position,
    RecoveryJob,
)
from hasteward_galera.resources import ZERO

from tests.engines.galera.support.galera_evidence import (
    NOTHING,
    damaged,
    member,
    pod,
    recovering,
    seen,
    serving,
    stopped,
    waiting,
)

DOWN = stopped(0, 10)
NOTED = {"db-0": OperatorState("U", -1)}
JOB_FAILED = "error performing recovery"


def recovery(evidence: Evidence) -> Recovery:
    outage = outage_of(evidence, decide_authority(evidence))
    assert outage is not None
    return outage.recovery


def with_job(restarts: int) -> MemberEvidence:
    return replace(
        DOWN,
        claim=Known(ClaimFacts("Bound", "c", job=RecoveryJob("job", pod(restarts=restarts).value)), "api"),
    )


@pytest.mark.parametrize(
    "other", [serving(1, 10, "b"), serving(1, 1, "b", ZERO), member(1, pod=pod(), view_only=True)]
)
def test_a_cluster_is_not_down_while_any_server_is_primary(other: MemberEvidence) -> None:
    assert outage_of(seen(DOWN, other), decide_authority(seen(DOWN, other))) is None


@pytest.mark.parametrize(
    ("other", "partitioned"),
    [
        (serving(1, 9, primary=False, size=1), True),
        (serving(1, 9, primary=False, size=2), False),
        (stopped(1, 9), False),
    ],
)
def test_it_is_a_partition_if_all_run_and_none_sees_all(other: MemberEvidence, partitioned: bool) -> None:
    evidence = seen(serving(0, 10, primary=False, size=1), other)
    start = BootstrapChoice("db-0", Position("U", 10), (), "db-0 is the most advanced (U:10)")

    assert outage_of(evidence, decide_authority(evidence)) == Outage(
        start, Recovery(RecoveryStatus.IDLE), partitioned
    )


@pytest.mark.parametrize(
    "evidence",
    [
        seen(DOWN, creating=True),
        recovering(DOWN, seconds=120),
        recovering(DOWN, seconds=360, state=NOTED),
        recovering(DOWN, bootstrap_pod="db-0", bootstrap_seconds=120),
        recovering(with_job(restarts=1)),
    ],
)
def test_an_operator_that_makes_progress_is_left_alone(evidence: Evidence) -> None:
    assert recovery(evidence) == Recovery(RecoveryStatus.UNDER_WAY)


@pytest.mark.parametrize(
    ("evidence", "why"),
    [
        (recovering(DOWN, recovery_enabled=False), "its recovery is disabled (spec.galera.recovery)"),
        (
            recovering(with_job(restarts=2)),
            "it waits for the position of db-0, which its Job fails to recover",
        ),
        (recovering(DOWN, message=JOB_FAILED), f"its recovery has failed: {JOB_FAILED}"),
        (recovering(member(0, pod=pod(scheduled=False))), "it waits for db-0, whose pod cannot be scheduled"),
        (recovering(DOWN, seconds=3640), "it has not read grastate.dat of all members in 60 minutes"),
        (recovering(DOWN, seconds=3640, state=NOTED), "it has been recovering for 60 minutes"),
        (
            recovering(DOWN, bootstrap_pod="db-0", bootstrap_seconds=3640),
            "db-0 has not started the cluster in 60 minutes",
        ),
    ],
)
def test_a_recovery_that_will_not_end_is_not_waited_for(evidence: Evidence, why: str) -> None:
    assert recovery(evidence) == Recovery(RecoveryStatus.STUCK, why)


@pytest.mark.parametrize(
    "passing",
    [
        {"found_nobody": True},
        {"cause": "WSREP: 131: A node with the same UUID already exists in the cluster."},
        {"pod": NOTHING},
        {"pod": pod(terminating=True)},
        {"server": serving(0, 10, primary=False).server},
    ],
)
def test_an_error_of_the_chosen_server_counts_unless_it_is_from_before_the_bootstrap(
    passing: dict[str, Any],
) -> None:
    ended = replace(DOWN, cause="bad option")

    assert recovery(recovering(ended, bootstrap_pod="db-0")) == Recovery(
        RecoveryStatus.STUCK, "it starts the cluster from db-0, whose server has ended: bad option"
    )
    assert recovery(recovering(replace(ended, **passing), bootstrap_pod="db-0")) == Recovery(
        RecoveryStatus.UNDER_WAY
    )


@pytest.mark.parametrize(
    ("other", "why"),
    [
        (damaged(1), "it would wait for db-1 for ever, or overwrite its files without a copy"),
        (stopped(1, 9, safe=True), "it would start from db-1, which has safe_to_bootstrap but lacks data"),
    ],
)
def test_a_recovery_that_would_lose_data_is_not_waited_for(other: MemberEvidence, why: str) -> None:
    assert recovery(recovering(DOWN, other)) == Recovery(RecoveryStatus.UNSAFE, why)
    assert recovery(recovering(DOWN, other, suspended=True)) == Recovery(RecoveryStatus.IDLE)


LEFT_IN_ORDER = (waiting(0, 10, safe=True), waiting(1, 9))


def noticed(*members: MemberEvidence, status: str = "False", seconds: float = 60, **facts: Any) -> Evidence:
    """The operator has set Ready to `status`, but has not begun a recovery."""
    return seen(*members, conditions={"Ready": Condition(status, "", "", seconds)}, **facts)


@pytest.mark.parametrize(
    ("evidence", "course"),
    [
        (noticed(*LEFT_IN_ORDER), RecoveryStatus.UNDER_WAY),
        (noticed(*LEFT_IN_ORDER, seconds=61), RecoveryStatus.IDLE),
        (noticed(*LEFT_IN_ORDER, status="True"), RecoveryStatus.IDLE),
        (noticed(*LEFT_IN_ORDER, recovery_enabled=False), RecoveryStatus.IDLE),
        (noticed(LEFT_IN_ORDER[0], replace(stopped(1, 9), gated=True)), RecoveryStatus.IDLE),
        (noticed(LEFT_IN_ORDER[0], waiting(1, 11)), RecoveryStatus.IDLE),
        (noticed(waiting(0, 10), waiting(1, 9)), RecoveryStatus.IDLE),
    ],
)
def test_a_recovery_is_awaited_only_if_the_operator_is_alive_and_will_be_right(
    evidence: Evidence, course: RecoveryStatus
) -> None:
    assert recovery(evidence) == Recovery(course)


def test_a_recovery_without_a_flag_is_left_alone_only_once_it_has_chosen() -> None:
    killed = (waiting(0, -1), waiting(1, -1))

    assert recovery(recovering(*LEFT_IN_ORDER)) == Recovery(RecoveryStatus.UNDER_WAY)
    assert recovery(recovering(*killed)) == Recovery(
        RecoveryStatus.UNPROVEN, "nothing shows yet that it will find the right member"
    )
    assert analyse(recovering(*killed, bootstrap_pod="db-1")).recovering == (
        "mariadb-operator is starting the cluster from db-1, which is the most advanced"
    )


UP = serving(0, 10, "a")
STALE = replace(UP, stale_bootstrap=True)


@pytest.mark.parametrize(
    ("evidence", "why"),
    [
        (seen(UP), ""),
        (recovering(UP), "GaleraReady is False, so the operator would stop all members to recover them"),
        (seen(UP, forced_pod="db-0"), "the next recovery would start from db-0 without a check"),
        (seen(STALE), "1-bootstrap.cnf is still on db-0"),
        (seen(STALE, creating=True), ""),
        (recovering(STALE, bootstrap_seconds=30), ""),
    ],
)
def test_what_a_bootstrap_leaves_is_a_threat_once_the_operator_will_not_clear_it(
    evidence: Evidence, why: str
) -> None:
    assert threat(evidence) == why
