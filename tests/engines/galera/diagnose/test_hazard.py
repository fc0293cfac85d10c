"""Triage never advises waiting while the operator may bootstrap from a member that lacks data."""

from __future__ import annotations

from typing import Any

import pytest

from tests.engines.galera.support.galera_kit import OTHER, ZERO, Stage, U, found, ids

UNSAFE = "galera-operator-unsafe"
UNPROVEN = "galera-operator-unproven"
SUSPEND = """kubectl patch mariadb db -n db --type merge -p '{"spec":{"suspend":true}}'"""
REPAIR = "hasteward repair -e galera -c db -n db"
SCALE = """kubectl patch statefulset db -n db --type merge -p '{"spec":{"replicas":0}}'"""


def chose_db_2(stage: Stage, flagged: tuple[str, int], others: tuple[str, int]) -> None:
    """The operator has read every grastate.dat, and found the flag on db-2."""
    state: dict[str, Any] = {name: {"uuid": others[0], "seqno": others[1]} for name in ("db-0", "db-1")}
    state["db-2"] = {"uuid": flagged[0], "seqno": flagged[1], "safeToBootstrap": True}
    stage.world.latch = "False"
    stage.world.recovery = {"state": state, "bootstrap": {"pod": "db-2", "time": "2026-01-02T03:04:00Z"}}


def test_before_the_recovery_the_operator_is_suspended_unless_the_flags_are_known(stage: Stage) -> None:
    stage.world.kill(100, 102, 101)

    first = stage.triage().diagnoses[0]

    assert (first.id, first.remedy) == (UNPROVEN, SUSPEND)
    assert not {UNSAFE, UNPROVEN} & set(ids(stage.triage(deep=True)))
    stage.world.spec = {"suspend": True}
    assert not {UNSAFE, UNPROVEN} & set(ids(stage.triage()))


@pytest.mark.parametrize("has_chosen", [False, True], ids=["flags-unread", "seqnos-reset"])
@pytest.mark.parametrize("serves", [False, True])
def test_an_ordinary_recovery_is_not_said_to_lose_data(stage: Stage, has_chosen: bool, serves: bool) -> None:
    """All pods were deleted. Their logs are gone, and the new servers have reset each seqno to -1."""
    if serves:
        stage.world.stop("db-0")
        stage.world.among("db-1", "db-2")
    else:
        stage.world.kill(100, 101, 102)
    if has_chosen:
        chose_db_2(stage, (U, -1), (U, -1))

    report = stage.triage()

    assert UNSAFE not in ids(report)
    assert not [finding for finding in report.diagnoses if "lost" in finding.summary]


@pytest.mark.parametrize(
    ("flagged", "others"),
    [((U, 90), (U, 91)), ((ZERO, -1), (U, -1)), ((OTHER, 500), (U, 91))],
    ids=["behind", "empty", "other-history"],
)
def test_evidence_against_the_choice_warns_of_a_loss(
    stage: Stage, flagged: tuple[str, int], others: tuple[str, int]
) -> None:
    stage.world.kill(100, 102, 90)
    chose_db_2(stage, flagged, others)

    first = stage.triage().diagnoses[0]

    assert (first.id, "or data may be lost" in first.summary) == (UNSAFE, True)


@pytest.mark.parametrize(
    ("flagged", "others"),
    [((U, 90), (U, -1)), ((U, 90), (U, 91)), ((ZERO, -1), (U, -1)), ((OTHER, 500), (U, 91))],
    ids=["others-killed", "behind", "empty", "other-history"],
)
def test_a_recovery_from_a_doubtful_flag_is_stopped(
    stage: Stage, flagged: tuple[str, int], others: tuple[str, int]
) -> None:
    stage.world.kill(100, 102, 90)
    chose_db_2(stage, flagged, others)

    report = stage.triage()

    assert report.diagnoses[0].remedy.splitlines() == [SUSPEND, SCALE]
    assert not any("kubectl wait" in one.remedy for one in report.diagnoses)


def test_the_flag_of_the_member_that_was_shut_down_last_is_right(stage: Stage) -> None:
    stage.world.kill(100, 100, 102)
    chose_db_2(stage, (U, 102), (U, 100))

    report = stage.triage()

    assert UNSAFE not in ids(report)
    assert found(report, "galera-operator-recovery").remedy == REPAIR
    assert report.recovering == "mariadb-operator is starting the cluster from db-2, which stopped last"


def test_members_that_have_not_joined_the_wrong_one_yet_can_still_be_saved(stage: Stage) -> None:
    stage.world.stop("db-0")
    stage.world.stop("db-1")
    stage.world.among("db-2")
    chose_db_2(stage, (U, 90), (U, 91))

    report = stage.triage()

    assert report.diagnoses[0].remedy.splitlines() == [SUSPEND, SCALE]
    assert "galera-operator-recovery" not in ids(report)


def test_a_doubtful_recovery_that_is_stuck_needs_only_a_repair(stage: Stage) -> None:
    stage.world.kill(100, 102, 90)
    chose_db_2(stage, (U, 90), (U, -1))
    stage.world.servers[
        "db-2"
    ].log = "[ERROR] WSREP: It may not be safe to bootstrap the cluster from this node"

    finding = found(stage.triage(), UNSAFE)
    assert finding.summary.startswith("repair the cluster now")
    assert finding.remedy == REPAIR
    stage.world.servers["db-0"].scheduled = False
    assert found(stage.triage(), UNSAFE).summary.startswith("stop the operator's recovery")
    assert found(stage.triage(), UNSAFE).remedy.splitlines() == [SUSPEND, SCALE]


def test_a_serving_member_is_not_stopped_for_a_mere_lack_of_evidence(stage: Stage) -> None:
    stage.world.stop("db-0")
    stage.world.among("db-1", "db-2")
    chose_db_2(stage, (U, 90), (U, -1))

    suspend, gate, delete = stage.triage().diagnoses[0].remedy.splitlines()

    assert suspend == SUSPEND
    assert "schedulingGates" in gate
    assert delete == "kubectl delete pod db-0 -n db --grace-period=1 --ignore-not-found"


def test_nobody_is_told_to_scale_down_if_that_deletes_volumes(stage: Stage) -> None:
    stage.world.kill(100, 102, 90)
    chose_db_2(stage, (U, 90), (U, 91))
    stage.world.retention = "Delete"

    assert found(stage.triage(), UNSAFE).remedy == SUSPEND


def test_a_recovery_that_has_not_read_the_flags_yet_is_not_waited_for(stage: Stage) -> None:
    stage.world.kill(100, 102, 101)
    stage.world.latch = "False"

    report = stage.triage()

    assert (report.recovering, found(report, "galera-operator-recovery").remedy) == ("", REPAIR)
