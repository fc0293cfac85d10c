"""Findings about the operator's next steps and about members' faults, each with a command."""

from __future__ import annotations

from typing import Any

import pytest

from hasteward import PODS, Depth
from hasteward.domain.report import Authority, Remediation, Severity
from hasteward_galera.plugin import plugin

from tests.engines.galera.support.galera_kit import CLUSTER, OTHER, ZERO, Stage, U, found, ids


def test_op1626_a_bootstrap_file_that_stayed_is_named_before_it_makes_a_second_cluster(stage: Stage) -> None:
    stage.world.servers["db-2"].stale = True

    finding = found(stage.triage(), "galera-stale-bootstrap")

    assert finding.member == "db-2"
    assert finding.remedy == (
        "kubectl exec db-2 -n db -c mariadb -- rm /etc/mysql/mariadb.conf.d/1-bootstrap.cnf"
    )


def test_op1626_a_member_that_refuses_to_begin_a_cluster_is_not_made_anew(stage: Stage) -> None:
    stage.world.among("db-0", "db-1")
    said = "[ERROR] WSREP: It may not be safe to bootstrap the cluster from this node. It was not the last\n"
    stage.world.stop("db-2", log=said, restarts=9)

    report = stage.triage(deep=True)

    assert found(report, "galera-stale-bootstrap").remedy == "hasteward repair -e galera -c db -n db"
    assert report.assessments[2].remediation is Remediation.RESTART


@pytest.mark.parametrize("moment", ["starting", "ended"])
def test_a_member_that_a_crash_loop_restarts_just_then_is_read_again(stage: Stage, moment: str) -> None:
    stage.world.among("db-0", "db-1")
    said = "[ERROR] WSREP: It may not be safe to bootstrap the cluster from this node. It was not the last\n"
    member = stage.world.stop("db-2", log=said, restarts=2, runs=True, ready=False, answers=False, stale=True)
    member.ended = moment == "ended"
    context = stage.context(Depth.DEEP)

    def end() -> None:
        member.runs = False
        stage.api.add(PODS, stage.world._pod(member))

    context.clock.after(2, end)

    report = plugin.triage(context, CLUSTER)

    assert report.authority is Authority.PROVABLE
    assert report.assessments[2].remediation is Remediation.RESTART


def test_a_member_that_refuses_to_begin_a_cluster_and_has_commits_of_its_own_does_not_just_join(
    stage: Stage,
) -> None:
    """Without the operator's file it would join, and its data would be replaced by that of the others."""
    stage.world.among("db-0", "db-1")
    said = "[ERROR] WSREP: It may not be safe to bootstrap the cluster from this node. It was not the last\n"
    stage.world.stop("db-2", log=said, restarts=9, recovered=(OTHER, 5))

    report = stage.triage(deep=True)

    assert report.authority is Authority.DIVERGED
    assert report.assessments[2].remediation is Remediation.RESEED
    assert report.assessments[2].branch is not None
    assert found(report, "galera-stale-bootstrap").remedy == "hasteward repair -e galera -c db -n db"


def test_a_member_that_began_a_second_empty_cluster_is_no_split(stage: Stage) -> None:
    """Recreated with a stale 1-bootstrap.cnf; the operator counts three ready members."""
    _second_cluster(stage)

    report = stage.triage()

    assert (report.authority, report.newest) == (Authority.PROVABLE, ("db-0", "db-1"))
    assert [one.id for one in report.diagnoses if one.severity is Severity.CRITICAL] == [
        "galera-second-cluster"
    ]
    assert [one.health.value for one in report.assessments] == ["healthy", "healthy", "not_streaming"]
    assert report.assessments[2].remediation is Remediation.RESEED
    assert report.assessments[2].branch is None
    assert found(report, "galera-second-cluster").remedy == ("hasteward repair -e galera -c db -n db")


@pytest.mark.parametrize("changes", [{"schemas": ("shop",)}, {"size": 2}, {"uuid": U}])
def test_a_second_cluster_counts_as_a_split_unless_it_is_proven_empty_and_new(
    stage: Stage, changes: dict[str, Any]
) -> None:
    """It was written to, or a member was not queried, or its data was merely dropped."""
    _second_cluster(stage)
    for what, value in changes.items():
        setattr(stage.world.servers["db-2"], what, value)

    assert stage.triage().authority is not Authority.PROVABLE


def _second_cluster(stage: Stage) -> None:
    stage.world.among("db-0", "db-1")
    stage.world.among("db-2")
    second = stage.world.servers["db-2"]
    second.uuid, second.seqno, second.schemas, second.stale = OTHER, 1, (), True


def test_op1905_the_cluster_uuid_of_all_members_must_be_one(stage: Stage) -> None:
    stage.world.servers["db-1"].uuid = OTHER

    report = stage.triage()

    assert not report.healthy
    assert report.authority is not Authority.PROVABLE


def test_op1863_resuming_a_healthy_cluster_with_galera_ready_false_is_a_hazard(stage: Stage) -> None:
    stage.world.latch, stage.world.spec = "False", {"suspend": True}

    finding = found(stage.triage(), "galera-latch-hazard")

    assert finding.remedy == "hasteward repair -e galera -c db -n db"


def test_an_operator_that_is_caught_in_recovery_is_named_although_the_data_is_well(
    stage: Stage,
) -> None:
    stage.world.latch = "False"
    state = {f"db-{n}": {"uuid": U, "seqno": -1} for n in range(3)}
    stage.world.recovery = {"state": state}

    report = stage.triage()

    assert report.authority is Authority.PROVABLE
    assert found(report, "galera-operator-deadlock").evidence[-1] == (
        "status.galeraRecovery has 3 members and 0 positions"
    )


def test_an_operator_that_waits_for_a_member_without_a_node_is_stuck(stage: Stage) -> None:
    stage.world.latch = "False"
    stage.world.ready_message = "Error reconciling Galera: recovery status not completed"
    stage.world.stop("db-2", scheduled=False)

    report = stage.triage()

    assert {"galera-operator-stuck", "galera-unscheduled"} <= set(ids(report))


@pytest.mark.parametrize(("ready", "health"), [(False, "healthy"), (True, "undeterminable")])
def test_a_server_that_has_no_socket_yet_takes_no_writes(stage: Stage, ready: bool, health: str) -> None:
    """So the others are healthy. A ready pod may have its socket elsewhere, and may be serving."""
    stage.world.among("db-0", "db-1")
    joiner = stage.world.servers["db-2"]
    joiner.answers, joiner.ready = False, ready

    report = stage.triage()

    assert [one.health.value for one in report.assessments] == [health, health, "undeterminable"]
    assert report.authority is Authority.UNDETERMINABLE


def test_a_recovery_that_has_read_no_position_yet_is_not_stuck(stage: Stage) -> None:
    """The operator needs most of a minute to stop all members and recover their positions."""
    stage.world.latch = "False"
    for name in ("db-0", "db-1", "db-2"):
        stage.world.stop(name)
    stage.world.recovery = {"state": {f"db-{n}": {"uuid": U, "seqno": -1} for n in range(3)}}

    assert (
        found(stage.triage(), "galera-operator-recovery").remedy == "hasteward repair -e galera -c db -n db"
    )

    stage.world.spec = {"suspend": True}
    finding = found(stage.triage(), "galera-operator-recovery")
    assert finding.remedy == "hasteward repair -e galera -c db -n db"


def test_a_policy_that_would_delete_the_data_is_named(stage: Stage) -> None:
    stage.world.retention = "Delete"

    finding = found(stage.triage(), "galera-scale-down-deletes")

    assert '{"whenScaled":"Retain"}' in finding.remedy


@pytest.mark.parametrize(
    ("changes", "name"),
    [
        ({"desync": 1, "state": "Donor/Desynced"}, "galera-desynced"),
        ({"state": "Joined"}, "galera-transfer"),
        ({"paused": 0.9}, "galera-flow-control"),
        ({"queue": 5000}, "galera-flow-control"),
        ({"version": "12.0.1-MariaDB"}, "galera-mixed-versions"),
        ({"free": 3}, "galera-disk"),
    ],
)
def test_a_member_with_a_trouble_is_named(stage: Stage, changes: dict[str, Any], name: str) -> None:
    for what, value in changes.items():
        setattr(stage.world.servers["db-1"], what, value)

    assert name in ids(stage.triage())


@pytest.mark.parametrize(
    ("changes", "blamed"), [({"queue": 5000}, "db-1"), ({"queue": 30, "throttling": True}, "db-1"), ({}, "")]
)
def test_flow_control_pauses_all_members_and_only_the_slow_one_is_blamed(
    stage: Stage, changes: dict[str, Any], blamed: str
) -> None:
    for server in stage.world.servers.values():
        server.paused = 0.9
    for what, value in changes.items():
        setattr(stage.world.servers["db-1"], what, value)
    stage.world.on_ask = lambda server: setattr(server, "seqno", server.seqno + 1)

    report = stage.triage()

    assert [(one.id, one.member) for one in report.diagnoses] == [("galera-flow-control", blamed)]


def test_unapplied_write_sets_do_not_count_as_held(stage: Stage) -> None:
    stage.world.servers["db-0"].seqno = 200
    stage.world.servers["db-1"].queue = 100

    report = stage.triage()

    assert report.newest == ("db-0", "db-2")
    assert report.donors == ("db-0", "db-1", "db-2")


def test_a_disk_that_is_full_is_read_from_the_log(stage: Stage) -> None:
    stage.world.among("db-0", "db-1")
    stage.world.stop("db-2", log="[ERROR] mariadbd: Disk is full writing './x' (Errcode: 28)\n", restarts=9)

    report = stage.triage()

    assert "galera-disk-full" in ids(report)
    assert report.assessments[2].remediation is Remediation.WAIT


def test_servers_that_serve_under_the_zero_uuid_have_proven_nothing(stage: Stage) -> None:
    """Killed together and restarted without positions, they form a Primary component and take writes."""
    for server in stage.world.servers.values():
        server.uuid, server.seqno = ZERO, 7

    report = stage.triage()

    assert report.authority is Authority.UNDETERMINABLE
    assert "galera-zero-history" in ids(report)
    assert report.newest == ()
