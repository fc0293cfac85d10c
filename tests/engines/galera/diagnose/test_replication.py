"""Triage of a MariaDB with asynchronous replication, and what backups and restores make of its replicas."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

import pytest

from hasteward import Authority, Json, Known, Refused, Severity
from hasteward.cli.render.hints import hint_lines
from hasteward_commands.triage.request import triage_data
from hasteward_commands.triage.state import state_and_reason
from hasteward_galera.analyse.replicas import replica_notes
from hasteward_galera.analyse.replication_primary import confirm_primary, operator_work
from hasteward_galera.collect.replication import collect_replication, on_primary
from hasteward_galera.collect.triage import read_cluster
from hasteward_galera.evidence import Condition, ReplicationEvidence
from hasteward_galera.plugin import plugin
from hasteward_operator.health.triage_history import Observation

from tests.engines.galera.support.galera_kit import CLUSTER, Stage, found, ids
from tests.engines.galera.support.galera_replication import DETACHED, PURGED, staged

LIMITS = "replication-gtid-limits"
ERROR_1236 = "error 1236 (the primary's binary log does not have the replica's position)"
SAVE, FAIL, PATCH = "hasteward backup -e", "kubectl exec db-2", "kubectl patch mariadb"
UNREADY, READY = "kubectl wait pod", "kubectl wait mariadb"
RECOVERY = {"recovery": {"enabled": True}, "bootstrapFrom": {"physicalBackupTemplateRef": {"name": "t"}}}


def evidence(stage: Stage) -> ReplicationEvidence:
    context = stage.context()
    return collect_replication(context, CLUSTER, read_cluster(context, CLUSTER))


def commands(remedy: str) -> list[str]:
    return [" ".join(text.split()[:3]) for label, text in hint_lines(remedy) if label == "next"]


def test_a_healthy_cluster_is_triaged_and_told_what_gtids_cannot_show() -> None:
    stage = staged()
    listed, report = plugin.discover(stage.context(), ""), stage.triage()

    assert isinstance(listed, Known)
    assert [one.untriaged for one in listed.value] == [""]
    assert (report.healthy, report.newest, ids(report)) == (True, ("db-0",), [LIMITS])


@pytest.mark.parametrize(
    ("replica", "finding", "summary", "remedy"),
    [
        (PURGED, "stopped", f"has stopped its I/O thread: {ERROR_1236}", '"recovery":{"enabled":true}'),
        (
            {"Slave_SQL_Running": "No", "Last_SQL_Errno": 1677},
            "stopped",
            "has stopped its SQL thread: error 1677",
            "recovery",
        ),
        (
            {"Slave_SQL_Running": "No", "Last_SQL_Errno": 1213},
            "stopped",
            "has stopped its SQL thread: error 1213 (deadlock)",
            '"START SLAVE"',
        ),
        (
            {"Slave_IO_Running": "No", "Slave_SQL_Running": "No"},
            "stopped",
            "has stopped its I/O and SQL threads without an error",
            '"START SLAVE"',
        ),
        ({"Slave_IO_Running": "Connecting"}, "disconnected", "is not connected to the primary", "logs db-2"),
        ({"Seconds_Behind_Master": "NULL"}, "disconnected", "is not connected to the primary", "logs db-2"),
        (DETACHED, "no-source", "does not replicate from any server", "kubectl wait"),
        (
            {"Master_Host": "10.0.0.7", "Master_Server_Id": 11},
            "other-source",
            "replicates from 10.0.0.7, not from the primary db-0",
            "CHANGE MASTER",
        ),
        (
            PURGED | {"Master_Host": "db-1.x"},
            "other-source",
            f"replicates from db-1.x, not from the primary db-0: {ERROR_1236}",
            "recovery",
        ),
        ({"Seconds_Behind_Master": 61}, "lag", "is 61 s behind the primary (threshold 60 s)", "PROCESSLIST"),
        ({"read_only": "OFF"}, "writable", "is not the primary, but accepts writes", "read_only=ON"),
    ],
)
def test_a_fault_of_a_replica_is_named_with_its_remedy(
    replica: Json, finding: str, summary: str, remedy: str
) -> None:
    report = staged(replica).triage()

    assert (state_and_reason(triage_data(report))[0], ids(report)) == (
        "unhealthy",
        [f"replication-{finding}", LIMITS],
    )
    assert (report.authority, report.diagnoses[0].summary) == (Authority.PROVABLE, f"db-2 {summary}")
    assert remedy in report.diagnoses[0].remedy


@pytest.mark.parametrize(("delay", "allowed", "limit"), [(0, 0, 60), (3600, 0, 3660), (0, 300, 300)])
def test_a_configured_delay_is_no_lag(delay: int, allowed: int, limit: int) -> None:
    rows = [{"Seconds_Behind_Master": behind, "SQL_Delay": delay} for behind in (limit, limit + 1)]

    assert [staged(row, replica={"maxLagSeconds": allowed}).triage().healthy for row in rows] == [True, False]


@pytest.mark.parametrize("moment", [{"Seconds_Behind_Master": 900}, {"Slave_IO_Running": "Preparing"}])
def test_what_passes_within_seconds_is_no_fault(moment: Json) -> None:
    row = dict(moment)
    context = staged(row).context()
    context.clock.after(1, row.clear)

    assert plugin.triage(context, CLUSTER).healthy


def test_the_primary_is_read_last() -> None:
    asked: list[str] = []
    staged(on_ask=lambda server: asked.append(server.name)).triage()

    assert asked[2:] == ["db-0"]


SWITCHED = {"conditions": {"PrimarySwitched": ("True", "")}}
ARCHIVED = SWITCHED | {"spec": {"pointInTimeRecoveryRef": {"name": "p"}}}
DEMOTED = {"logged": "0-12-5", "Using_Gtid": "Slave_Pos"}
START_PURGED = SWITCHED | {"binlog_start": "Gtid_list\t[0-10-8]"}
ALL_SLAVE_POS = START_PURGED | {"replica": {"gtid": "SlavePos"}}


@pytest.mark.parametrize(
    ("replica", "primary", "world", "authority", "unknown"),
    [
        ({"applied": "0-10-3"}, {}, {}, "provable", 0),
        # a write on the replica, also once the primary has passed its number
        ({"logged": "0-12-10"}, {}, {}, "diverged", 0),
        ({"logged": "0-12-5"}, {}, {}, "diverged", 0),
        ({"logged": "0-12-5"}, {}, SWITCHED, "diverged", 0),
        ({"logged": "1-10-5"}, {"applied": "0-11-7"}, {}, "diverged", 0),
        # the primary has lost the end of its binary log, or its volume
        ({"applied": "0-10-10"}, {}, {}, "diverged", 0),
        ({}, {"logged": ""}, {}, "diverged", 0),
        # a former primary that has kept its binary log
        ({"logged": "0-12-5"}, {"applied": "0-12-5"}, ARCHIVED, "provable", 0),
        ({"logged": "0-12-5"}, {"applied": "0-12-4"}, ARCHIVED, "diverged", 0),
        ({"logged": "0-12-5"}, {"logged": "0-12-4,0-10-9"}, ARCHIVED, "diverged", 0),
        ({"logged": "0-12-5"}, {"applied": "0-11-5"}, ARCHIVED, "diverged", 0),
        ({"logged": "0-12-5"}, {"applied": "0-11-6"}, ARCHIVED, "provable", 1),
        ({"logged": "0-12-5"}, {}, ARCHIVED, "provable", 1),
        ({"logged": "1-12-5"}, {}, ARCHIVED, "provable", 1),
        ({"logged": "0-12-9"}, {}, ARCHIVED, "diverged", 0),
        # mariadb-operator 26.10 keeps it always: a switchover, and a failover that lost a commit
        (DEMOTED, {}, SWITCHED | {"binlog_start": "Gtid\tGTID 0-10-6"}, "provable", 1),
        (DEMOTED, {}, SWITCHED | {"binlog_start": "Gtid\tGTID 0-10-5\nGtid\tGTID 0-10-6"}, "diverged", 0),
        (DEMOTED, {}, SWITCHED | {"binlog_start": "Gtid\tGTID 0-10-1", "strict": 0}, "provable", 1),
        (DEMOTED, {}, SWITCHED | {"binlog_start": None}, "undeterminable", 1),
        (DEMOTED, {}, START_PURGED | {"agent": "26.6.0"}, "provable", 1),
        (DEMOTED, {}, ALL_SLAVE_POS | {"agent": "26.10.0"}, "provable", 1),
        (DEMOTED, {}, ALL_SLAVE_POS | {"agent": "26.6.0"}, "diverged", 0),
        ({"logged": "0-12-5"}, {}, START_PURGED, "diverged", 0),
        # it has missed the failover
        (DETACHED | {"logged": "0-12-5"}, {}, SWITCHED, "undeterminable", 1),
        ({"Master_Server_Id": 11, "applied": "0-11-5"}, {}, SWITCHED, "undeterminable", 1),
        (DETACHED | {"logged": "0-12-10"}, {}, SWITCHED, "diverged", 0),
    ],
)
def test_gtids_show_what_the_primary_lacks_unless_a_failover_has_erased_them(
    replica: Json, primary: Json, world: Json, authority: str, unknown: int
) -> None:
    report = staged(replica, primary, **world).triage()

    assert (report.authority, len(report.assessments[2].missing)) == (authority, unknown)
    assert ("replication-errant" in ids(report)) is (authority == "diverged")


@pytest.mark.parametrize(
    ("replica", "world", "wanted"),
    [
        (PURGED, {}, [UNREADY, "kubectl apply -n", PATCH, READY]),
        (PURGED, {"replica": RECOVERY | {"recovery": {}}}, [UNREADY, PATCH, READY]),
        (PURGED, {"replica": RECOVERY, "spec": {"suspend": True}}, [UNREADY, PATCH]),
        (PURGED | {"logged": "0-12-5"}, {"replica": RECOVERY}, [PATCH, SAVE, UNREADY, PATCH, READY]),
        ({"logged": "0-12-5"}, {"replica": RECOVERY}, [PATCH, SAVE, FAIL, UNREADY, PATCH, READY]),
    ],
)
def test_the_operators_rebuild_is_named_step_by_step_and_own_data_is_saved_first(
    replica: Json, world: Json, wanted: list[str]
) -> None:
    report = staged(replica, **world).triage()

    assert [command for one in report.diagnoses for command in commands(one.remedy)] == wanted


@pytest.mark.parametrize(
    ("changes", "health", "errors"),
    [
        ({"runs": False}, "down", [1236]),
        ({"pod": False}, "down", [1236]),
        ({"answers": False, "ready": False}, "not_streaming", [1236]),
        ({"answers": False}, "undeterminable", []),
    ],
)
def test_the_error_of_a_replica_that_its_probe_has_killed_comes_from_the_operator(
    changes: Json, health: str, errors: list[int]
) -> None:
    stage = staged(seen={"db-2": {"lastIOErrno": 1236, "lastSQLErrno": 0, "lastIOError": "alice"}})
    vars(stage.world.servers["db-2"]).update(changes)

    report = stage.triage()

    member = report.assessments[2]
    assert (report.authority, member.health, member.details["errors"]) == ("undeterminable", health, errors)
    has_pod = changes.get("pod", True)  # otherwise the finding is about the missing pod
    assert ("db-2 may have transactions" in report.diagnoses[0].remedy) is bool(errors and has_pod)
    assert "alice" not in repr(report)


def test_no_replica_is_given_up_while_the_primary_is_down() -> None:
    stage = staged(PURGED, seen={"db-0": {"lastIOErrno": 1236}})
    stage.world.stop("db-0", restarts=2)

    report = stage.triage()

    assert state_and_reason(triage_data(report)) == ("unhealthy", "db-0 is down")
    assert [commands(one.remedy) for one in report.diagnoses] == [
        ["kubectl logs db-0"],
        ["kubectl logs db-2"],
    ]


def test_a_primary_that_takes_no_writes_is_a_fault_outside_of_maintenance() -> None:
    full, wanted = staged(), {"maintenance": {"enabled": True, "readOnly": True}}
    full.world.servers["db-0"].free = 0

    assert state_and_reason(triage_data(full.triage())) == ("unhealthy", "the volume of db-0 is full")
    assert ids(staged({}, {"read_only": 1}).triage()) == ["replication-read-only", LIMITS]
    assert staged({}, {"read_only": 1}, spec=wanted).triage().healthy


@pytest.mark.parametrize(
    ("name", "limit"),
    [("PrimarySwitched", 300), ("ReplicaRecovered", 3600), ("ScaledOut", 3600), ("Updated", 1800)],
)
def test_the_operators_work_explains_a_missing_member_but_not_for_ever(name: str, limit: int) -> None:
    stage = staged(conditions={name: ("False", "")})
    stage.world.stop("db-2")
    facts = evidence(stage).cluster

    def busy(seconds: int, reason: str = "", **changes: Any) -> bool:
        conditions = {**facts.conditions, name: Condition("False", reason, "", seconds)}
        return bool(operator_work(replace(facts, conditions=conditions, **changes)))

    assert found(stage.triage(), "replication-member-down").severity is Severity.WARNING
    assert [busy(limit - 1), busy(limit), busy(0, "ReplicaRecoverError"), busy(0, suspended=True)] == [
        True,
        False,
        False,
        False,
    ]
    assert busy(0, updating=False) is (name != "Updated")


@pytest.mark.parametrize(("age", "work"), [(599, "is creating the cluster"), (600, "")])
def test_a_new_cluster_has_ten_minutes(age: int, work: str) -> None:
    conditions = {"Ready": Condition("False", "", "", 1), "Updated": Condition("True", "", "", age)}

    assert operator_work(replace(evidence(staged()).cluster, conditions=conditions)) == work


@pytest.mark.parametrize("asked", [{}, {"instance": 2, "force": True}, {"promote": 2, "force": True}])
@pytest.mark.parametrize("replica", [{}, PURGED, {"logged": "0-12-5"}])
def test_a_repair_is_refused_with_the_remedy_instead_of_another_triage(replica: Json, asked: Json) -> None:
    stage = staged(replica)

    with pytest.raises(Refused, match="is triaged, but not repaired") as refused:
        stage.plan(**asked)

    assert refused.value.code == "gate.unsupported"
    assert commands(refused.value.hint) == commands(stage.triage().diagnoses[0].remedy)


def test_no_member_is_stopped_and_the_operator_starts_no_repair() -> None:
    stage = staged()
    stage.world.stop("db-2")
    context, report = stage.context(), stage.triage()

    seen = Observation.of(triage_data(report), context.clock.now())

    assert (seen.treated, seen.refusal and seen.refusal.message) == ((), report.unrepaired)
    assert plugin.plan_stop(context, CLUSTER, report).treatments == ()


def test_the_plan_of_a_restore_says_which_replica_will_miss_it() -> None:
    stage = staged(PURGED | {"logged": "0-12-5"})
    stage.world.servers["db-1"].answers = False
    late = evidence(staged({"Seconds_Behind_Master": 99}))

    assert replica_notes(evidence(stage), writes=True) == [
        "db-0 is the primary",
        "db-1 may miss this change: it could not be queried",
        f"db-2 will miss this change until it replicates again: it has stopped its I/O thread: {ERROR_1236}",
        "db-2 has transactions that the primary lacks",
    ]
    assert [replica_notes(late, writes=writes)[1] for writes in (True, False)] == [
        "db-2 gets this change late: it is 99 s behind the primary (threshold 60 s)",
        "db-2 is 99 s behind the primary (threshold 60 s)",
    ]


@pytest.mark.parametrize(
    "other", [{"position": "0-12-99"}, *(DETACHED | {"position": at} for at in ("", "0-12-8", "0-10-9"))]
)
def test_other_servers_are_no_obstacle_unless_they_have_taken_over(other: Json) -> None:
    stage = staged(other)
    stage.world.stop("db-1")

    confirm_primary(CLUSTER, evidence(stage))


@pytest.mark.parametrize(
    ("other", "primary", "said"),
    [
        *(
            (DETACHED | {"position": at}, "db-0", "db-2 is not a replica either")
            for at in ("0-12-10", "0-12-9", "0-10-9,1-12-1")
        ),
        ({}, "db-2", "it replicates from db-0.db-internal"),
        ({}, "db-1", "does not answer: its server does not run"),
        ({}, "db-7", "which is not a member"),
    ],
)
def test_a_status_that_the_servers_contradict_is_refused(other: Json, primary: str, said: str) -> None:
    stage = staged(other, primary=primary)
    stage.world.stop("db-1")

    with pytest.raises(Refused, match=said):
        confirm_primary(CLUSTER, evidence(stage))


def test_a_changed_password_names_the_secret() -> None:
    stage = staged()
    for server in stage.world.servers.values():
        server.answers, server.said = False, "ERROR 1045 (28000): Access denied"

    assert ids(stage.triage()) == ["galera-login-refused"]
    with pytest.raises(Refused, match="Secret db-root"):
        on_primary(stage.context(), CLUSTER, evidence(stage).cluster, writes=False)
