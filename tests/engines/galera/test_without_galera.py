"""A MariaDB without Galera: which server is its primary, and a round trip on a real primary and replica."""

from __future__ import annotations

import base64
import json
from collections.abc import Callable, Iterator
from contextlib import suppress
from pathlib import Path
from typing import Any

import pytest

from hasteward import Known, Refused
from hasteward_galera.analyse.replication_primary import named_primary
from hasteward_galera.facts.objects import parse_cluster
from hasteward_galera.plugin import plugin
from hasteward_lab.conformance import Hasteward, cheap_repository
from hasteward_lab.kubelet.servers import COMMANDS
from hasteward_lab.lab import Lab, LabError

from tests.console.support.running_console import published_page
from tests.engines.galera.support.galera_kit import CLUSTER, Stage, World
from tests.engines.galera.support.galera_site import run_remedy

REPLICATION = {"replicas": 2, "replication": {"enabled": True}}
SWITCHING = {"type": "PrimarySwitched", "status": "False"}


def named(spec: dict[str, Any], **status: Any) -> str:
    return named_primary(CLUSTER, parse_cluster({"metadata": {"name": "db"}, "spec": spec, "status": status}))


def test_a_single_server_is_found_but_not_triaged() -> None:
    found = plugin.discover(Stage(World(galera={"enabled": False})).context(), "")

    assert isinstance(found, Known)
    assert [(one.problem, bool(one.untriaged)) for one in found.value] == [("", True)]


def test_the_operator_names_the_primary_unless_there_is_one_server() -> None:
    assert (named({}), named(REPLICATION, currentPrimary="db-1")) == ("db-0", "db-1")


@pytest.mark.parametrize(
    ("status", "said"),
    [({}, "has not named"), ({"currentPrimary": "db-0", "conditions": [SWITCHING]}, "is replacing")],
)
def test_no_primary_is_guessed(status: dict[str, Any], said: str) -> None:
    with pytest.raises(Refused, match=said):
        named(REPLICATION, **status)


MARIADBS = "/apis/k8s.mariadb.com/v1alpha1/namespaces/db/mariadbs"
SCHEMA = {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}
DEFINITION = {
    "metadata": {"name": "mariadbs.k8s.mariadb.com"},
    "spec": {
        "group": "k8s.mariadb.com",
        "names": {"plural": "mariadbs", "singular": "mariadb", "kind": "MariaDB", "listKind": "MariaDBList"},
        "scope": "Namespaced",
        "versions": [{"name": "v1alpha1", "served": True, "storage": True, "schema": SCHEMA}],
    },
}
SHOP = """
CREATE USER repl IDENTIFIED BY 'r'; GRANT REPLICATION SLAVE ON *.* TO repl;
CREATE DATABASE shop; CREATE TABLE shop.t (n INT PRIMARY KEY); INSERT INTO shop.t VALUES (1), (2);
CREATE EVENT shop.e ON SCHEDULE EVERY 1 DAY DO DELETE FROM shop.t WHERE n < 0
"""
STATE = "SELECT GROUP_CONCAT(n ORDER BY n) FROM shop.t"


def pod(number: int, options: str = "") -> dict[str, Any]:
    *shell, script = COMMANDS["mariadb"]
    options += f" --log-bin=db --gtid-strict-mode --server-id={10 + number}"
    container = {
        "name": "mariadb",
        "image": "docker.io/library/mariadb:10.11",
        "command": [*shell, f"{script.rstrip()} {options}"],
        "securityContext": {"runAsUser": 999},
        "env": [{"name": "MARIADB_ROOT_PASSWORD", "value": "word"}],
    }
    labels = {"app.kubernetes.io/instance": "db", "app.kubernetes.io/name": "mariadb"}
    return {"metadata": {"name": f"db-{number}", "labels": labels}, "spec": {"containers": [container]}}


def says(lab: Lab, member: str, sql: str, wanted: str) -> None:
    def answers() -> bool:
        with suppress(LabError):
            return lab.mariadb(member, sql) == wanted
        return False

    lab.wait(answers, 300)


def name_primary(lab: Lab, member: str, *conditions: str) -> None:
    body = lab.client.call("GET", f"{MARIADBS}/db")
    rows = [{"type": name, "status": "True"} for name in ("ReplicationConfigured", *conditions)]
    status = {"currentPrimary": member, "conditions": rows}
    lab.client.call("PUT", f"{MARIADBS}/db", body | {"status": status})


@pytest.fixture
def pair(request: pytest.FixtureRequest) -> Iterator[Lab]:
    """db-1 is the primary, and db-0 its replica. The parameter has further options of the servers."""
    with Lab.up(part="bare", members=1) as lab:
        secret = {"metadata": {"name": "db-root"}, "data": {"password": base64.b64encode(b"word").decode()}}
        lab.client.call("POST", "/apis/apiextensions.k8s.io/v1/customresourcedefinitions", DEFINITION)
        lab.client.call("POST", "/api/v1/namespaces/db/secrets", secret)
        for number in (0, 1):
            lab.client.call("POST", "/api/v1/namespaces/db/pods", pod(number, getattr(request, "param", "")))
        for member in ("db-0", "db-1"):
            says(lab, member, "RESET MASTER; SELECT 1", "1")
        kind = {"apiVersion": "k8s.mariadb.com/v1alpha1", "kind": "MariaDB"}
        lab.client.call("POST", MARIADBS, {**kind, "metadata": {"name": "db"}, "spec": REPLICATION})
        lab.mariadb("db-1", SHOP)
        source = (
            f"MASTER_HOST='{lab.pod('db-1')['status']['podIP']}', MASTER_USER='repl', MASTER_PASSWORD='r'"
        )
        follow = (
            f"CHANGE MASTER TO {source}, MASTER_USE_GTID=slave_pos; START SLAVE; SET GLOBAL read_only = 1"
        )
        lab.mariadb("db-0", follow)
        says(lab, "db-0", STATE, "1,2")
        yield lab


@pytest.mark.servers
@pytest.mark.timeout(900)
@pytest.mark.denied("hasteward-view")
def test_the_primary_is_backed_up_and_restored_and_the_replica_follows(pair: Lab, tmp_path: Path) -> None:
    hasteward = Hasteward.on(pair, tmp_path)
    cheap_repository(hasteward.repository)
    where = ("-c", "db", "-n", "db")
    pair.mariadb("db-0", "STOP SLAVE")
    pair.mariadb("db-1", "INSERT INTO shop.t VALUES (3)")

    name_primary(pair, "db-0")
    refused = json.loads(hasteward("backup", *where, "--output", "json").stdout)
    assert [one["code"] for one in refused["errors"]] == ["cluster.no_primary"]

    name_primary(pair, "db-1")
    status = hasteward("get", "status", "-n", "db")
    assert (status.returncode, "db-0 has stopped its I/O and SQL threads" in status.stdout) == (20, True)
    assert hasteward.json("backup", *where)["member"] == "db-1"
    assert "db-0 will miss this change" in hasteward("restore", *where, "--dry-run").stdout
    pair.mariadb("db-0", "START SLAVE")
    pair.mariadb("db-1", "DELETE FROM shop.t WHERE n > 1")
    says(pair, "db-0", STATE, "1")

    restored = hasteward("restore", *where, "--yes")
    says(pair, "db-0", STATE, "1,2,3")
    assert (
        pair.mariadb("db-1", "SELECT STATUS FROM information_schema.EVENTS WHERE EVENT_SCHEMA = 'shop'")
        == "ENABLED"
    )

    undone = hasteward("undo", *where, "--yes")
    says(pair, "db-0", "SELECT @@gtid_slave_pos", pair.mariadb("db-1", "SELECT @@gtid_binlog_pos"))
    assert [pair.mariadb(member, STATE) for member in ("db-0", "db-1")] == ["1", "1"]
    assert [(one.returncode, "triage" in one.stdout) for one in (restored, undone)] == [(0, True)] * 2
    assert findings(hasteward) == {}
    (viewed,) = hasteward.answer("get", "status", "-n", "db", HASTEWARD_CONTEXT="view")["data"]["clusters"]
    assert viewed["state"] == "untriaged"

    pair.mariadb("db-0", "SET GLOBAL read_only = 0; INSERT INTO shop.t VALUES (4711471)")
    pair.mariadb("db-1", "INSERT INTO shop.t VALUES (4711471)")
    says(pair, "db-0", "SHOW STATUS LIKE 'Slave_running'", "Slave_running\tOFF")
    assert findings(hasteward) == {
        "replication-errant": "db-0 has transactions that the primary db-1 lacks",
        "replication-stopped": "db-0 has stopped its SQL thread: error 1062 (duplicate key)",
        "replication-writable": "db-0 is not the primary, but accepts writes",
    }


@pytest.mark.servers
@pytest.mark.long
@pytest.mark.timeout(900)
def test_the_log_of_the_primary_is_saved_and_a_switchover_is_a_break(pair: Lab, tmp_path: Path) -> None:
    hasteward = Hasteward.on(pair, tmp_path)
    cheap_repository(hasteward.repository)
    where = ("-c", "db", "-n", "db")
    logs = ("backup", *where, "--method", "logs")
    name_primary(pair, "db-1")
    hasteward.json("backup", *where)
    pair.mariadb("db-1", "INSERT INTO shop.t VALUES (3); DROP TABLE shop.t")
    assert hasteward.json(*logs)["member"] == "db-1"
    assert "point-in-time recovery from" in hasteward("doctor", *where).stdout

    (accident,) = hasteward.json("get", "changes", *where)["changes"]
    hasteward.json("restore", *where, "--before", accident["id"], "--scratch-namespace", "db", "--yes")
    says(pair, "db-0", STATE, "1,2,3")

    pair.mariadb("db-0", "STOP SLAVE; RESET SLAVE ALL; SET GLOBAL read_only = 0")
    name_primary(pair, "db-0")
    broken = hasteward.answer(*logs, status=5)["data"]["logs"]["broken"]
    lines = "log_slave_updates=ON, sync_binlog=1, binlog_expire_logs_seconds=259200"
    assert f"add {lines} to spec.myCnf" in broken["obstacle"]
    assert "log_slave_updates=ON" in hasteward.answer("triage", *where, status=20)["data"]["recoveryHint"]


@pytest.mark.servers
@pytest.mark.long
@pytest.mark.timeout(900)
def test_a_single_server_on_a_new_volume_starts_no_chain(pair: Lab, tmp_path: Path) -> None:
    hasteward = Hasteward.on(pair, tmp_path)
    cheap_repository(hasteward.repository)
    where = ("-c", "db", "-n", "db")
    logs = ("backup", *where, "--method", "logs", "--restart-chain")
    pair.client.call("PATCH", f"{MARIADBS}/db", {"spec": {"replicas": 1, "replication": None}})

    def replace_server() -> None:
        pair.delete_pod("db-0", grace=0)
        pair.wait(lambda: "db-0" not in pair.pods)
        pair.client.call("POST", "/api/v1/namespaces/db/pods", pod(0))
        says(pair, "db-0", "SELECT 1", "1")

    replace_server()
    pair.mariadb("db-0", SHOP)
    hasteward.json("backup", *where)
    pair.mariadb("db-0", "INSERT INTO shop.t VALUES (3)")
    hasteward.json(*logs)

    replace_server()
    pair.mariadb("db-0", "CREATE DATABASE app; CREATE TABLE app.migrations SELECT 1 AS n")
    assert hasteward.answer(*logs, status=5)["data"]["logs"]["backup"] == ""
    hasteward.json("restore", *where, "--at", "latest", "--scratch-namespace", "db", "--yes", "--force")
    assert pair.mariadb("db-0", STATE) == "1,2,3"
    assert hasteward.answer(*logs, status=5)["data"]["logs"]["backup"]


def findings(hasteward: Hasteward) -> dict[str, str]:
    done = hasteward("triage", "-c", "db", "-n", "db", "--output", "json")
    assert "4711471" not in done.stdout + done.stderr
    rows = json.loads(done.stdout)["data"]["diagnoses"]
    # the pods share the file system of the machine
    return {
        one["id"]: one["summary"]
        for one in rows
        if one["severity"] != "info" and one["id"] != "replication-disk"
    }


@pytest.mark.servers
@pytest.mark.long
@pytest.mark.timeout(900)
def test_a_delay_a_lag_a_purged_binary_log_and_a_changed_password_are_told_apart(
    pair: Lab, tmp_path: Path
) -> None:
    hasteward = Hasteward.on(pair, tmp_path)
    name_primary(pair, "db-1")
    waiting = "SELECT COUNT(*) FROM information_schema.PROCESSLIST WHERE STATE LIKE '%MASTER_DELAY%'"
    pair.mariadb("db-0", "STOP SLAVE; CHANGE MASTER TO MASTER_DELAY = 7200; START SLAVE")
    pair.mariadb(
        "db-1", "SET binlog_format = ROW, timestamp = UNIX_TIMESTAMP() - 600; INSERT INTO shop.t VALUES (3)"
    )
    says(pair, "db-0", waiting, "1")
    delayed = hasteward.json("triage", "-c", "db", "-n", "db")
    assert (delayed["healthy"], delayed["members"][0]["details"]["lagSeconds"] > 500) == (True, True)

    # a prepared transaction keeps its locks without a session
    lock = "SET sql_log_bin = 0; XA START 'x'; INSERT INTO shop.t VALUES (3); XA END 'x'; XA PREPARE 'x'"
    pair.mariadb("db-0", lock)
    pair.mariadb("db-0", "STOP SLAVE; CHANGE MASTER TO MASTER_DELAY = 0; START SLAVE")
    says(pair, "db-0", "SHOW STATUS LIKE 'Innodb_row_lock_current_waits'", "Innodb_row_lock_current_waits\t1")
    assert list(findings(hasteward)) == ["replication-lag"]

    pair.mariadb("db-0", "SET sql_log_bin = 0; XA ROLLBACK 'x'; STOP SLAVE")
    state = pair.mariadb("db-1", "INSERT INTO shop.t VALUES (4); SELECT @@gtid_binlog_state")
    pair.mariadb("db-1", "KILL USER repl")
    says(pair, "db-1", f"RESET MASTER; SET GLOBAL gtid_binlog_state = '{state}'; SELECT 1", "1")
    pair.mariadb("db-0", "START SLAVE")
    pair.wait(lambda: "error 1236" in pair.mariadb("db-0", "SHOW SLAVE STATUS"), 300)
    assert "I/O thread: error 1236" in findings(hasteward)["replication-stopped"]

    pair.mariadb("db-1", "ALTER USER root@localhost IDENTIFIED BY 'another'")
    assert "Secret db-root" in findings(hasteward)["galera-login-refused"]


@pytest.mark.servers
@pytest.mark.long
@pytest.mark.timeout(900)
def test_the_backup_of_a_replica_knows_which_events_ran(pair: Lab, tmp_path: Path) -> None:
    hasteward, where = Hasteward.on(pair, tmp_path), ("-c", "db", "-n", "db")
    cheap_repository(hasteward.repository)
    name_primary(pair, "db-1")
    pair.mariadb("db-1", "CREATE EVENT shop.paused ON SCHEDULE EVERY 1 DAY DISABLE DO SELECT 1")
    events = "SELECT GROUP_CONCAT(STATUS ORDER BY EVENT_NAME) FROM information_schema.EVENTS"
    says(pair, "db-0", events, "SLAVESIDE_DISABLED,SLAVESIDE_DISABLED")
    snapshot = hasteward.json("backup", *where, "-i", "0")["snapshot"]
    pair.mariadb("db-1", "DROP DATABASE shop")

    hasteward.json("restore", *where, "--snapshot", snapshot, "-i", "0", "--yes")

    assert pair.mariadb("db-1", events) == "ENABLED,DISABLED"


@pytest.mark.servers
@pytest.mark.long
@pytest.mark.timeout(900)
def test_the_operator_and_the_console_show_a_write_on_the_replica(pair: Lab, tmp_path: Path) -> None:
    name_primary(pair, "db-1")
    pair.mariadb("db-0", "INSERT INTO shop.t VALUES (3)")

    page = published_page(pair, tmp_path, "mariadb", "galera/db/db", "split-brain", "replication-errant")

    assert "hasteward backup -e galera -c db -n db -i 0" in page
    assert "hasteward repair" not in page


def switch_primary(lab: Lab, old: str, new: str, *, unreplicated: str = "") -> None:
    """Change the primary as mariadb-operator 26.10 does, which keeps all binary logs. The old primary commits
    `unreplicated` after the new one has stopped following it, as in a failover.
    """
    says(lab, new, "SELECT @@gtid_slave_pos", lab.mariadb(old, "SELECT @@gtid_binlog_pos"))
    lab.mariadb(new, "STOP SLAVE; RESET SLAVE ALL")
    with suppress(LabError):  # error 1948 on a server that was the primary before
        lab.mariadb(new, "SET GLOBAL gtid_slave_pos = ''")
    lab.mariadb(new, "SET GLOBAL read_only = 0; ALTER USER repl IDENTIFIED BY 'r'")
    position = lab.mariadb(new, "GRANT REPLICATION SLAVE ON *.* TO repl; SELECT @@gtid_binlog_pos")
    lab.mariadb(old, unreplicated or f"SET GLOBAL gtid_slave_pos = '{position}'")
    source = f"MASTER_HOST='{lab.pod(new)['status']['podIP']}', MASTER_USER='repl', MASTER_PASSWORD='r'"
    demote = f"CHANGE MASTER TO {source}, MASTER_USE_GTID=slave_pos, MASTER_DEMOTE_TO_SLAVE=1"
    lab.mariadb(old, f"SET GLOBAL read_only = 1; {demote}; START SLAVE")
    name_primary(lab, new, "PrimarySwitched")


@pytest.mark.servers
@pytest.mark.long
@pytest.mark.timeout(900)
def test_a_switchover_leaves_idle_events_and_no_errant_transaction(pair: Lab, tmp_path: Path) -> None:
    hasteward = Hasteward.on(pair, tmp_path)
    pair.mariadb("db-0", "FLUSH LOCAL BINARY LOGS")
    switch_primary(pair, "db-1", "db-0")

    assert findings(hasteward) == {
        "replication-events-idle": "the primary does not run 1 scheduled event: shop.e"
    }
    run_remedy(pair, hasteward.json("triage", "-c", "db", "-n", "db")["diagnoses"][-1]["remedy"])
    assert findings(hasteward) == {}

    pair.mariadb("db-0", "DROP EVENT shop.e")
    switch_primary(pair, "db-0", "db-1")
    assert findings(hasteward) == {}

    pair.mariadb("db-0", "INSERT INTO shop.t VALUES (7)")
    pair.mariadb("db-1", "INSERT INTO shop.t VALUES (8); INSERT INTO shop.t VALUES (9)")
    assert list(findings(hasteward)) == ["replication-errant"]


@pytest.mark.servers
@pytest.mark.long
@pytest.mark.timeout(900)
def test_a_commit_that_a_failover_left_on_the_old_primary_is_errant(pair: Lab, tmp_path: Path) -> None:
    switch_primary(pair, "db-1", "db-0", unreplicated="INSERT INTO shop.t VALUES (3)")

    assert "replication-errant" in findings(Hasteward.on(pair, tmp_path))


@pytest.mark.servers
@pytest.mark.long
@pytest.mark.timeout(900)
@pytest.mark.parametrize("pair", ["", "--log-slave-updates"], indirect=True)
def test_a_switchover_and_back_is_no_fork_and_pins_nothing(pair: Lab, tmp_path: Path) -> None:
    hasteward, where = Hasteward.on(pair, tmp_path), ("-c", "db", "-n", "db")
    cheap_repository(hasteward.repository)
    name_primary(pair, "db-1")
    hasteward.json("backup", *where)
    for number, (old, new) in enumerate([("db-1", "db-0"), ("db-0", "db-1"), ("db-1", "db-0")], 3):
        switch_primary(pair, old, new)
        pair.mariadb(new, f"INSERT INTO shop.t VALUES ({number})")  # noqa: S608 - a number
        assert hasteward.answer("backup", *where)["warnings"] == []

    assert hasteward.json("restore", *where, "--dry-run")["passedOver"] == []


def reset_log(lab: Lab) -> None:
    lab.mariadb("db-0", "STOP SLAVE")
    lab.mariadb("db-1", "KILL USER repl")
    says(lab, "db-1", "RESET MASTER; SELECT 1", "1")


def purge_log(lab: Lab) -> None:
    lab.mariadb("db-1", "INSERT INTO shop.t VALUES (4); FLUSH BINARY LOGS")
    purge = "PURGE BINARY LOGS TO 'db.000002'; SHOW BINARY LOGS"
    lab.wait(lambda: "db.000001" not in lab.mariadb("db-1", purge), 60)


def fail_over(lab: Lab) -> None:
    switch_primary(lab, "db-1", "db-0")


def fail_over_to_stale_replica(lab: Lab) -> None:
    lab.mariadb("db-0", "RESET SLAVE ALL; SET GLOBAL read_only = 0")
    lab.mariadb("db-0", "INSERT INTO shop.t VALUES (8); INSERT INTO shop.t VALUES (9)")
    lab.mariadb("db-1", "SET GLOBAL read_only = 1")
    name_primary(lab, "db-0", "PrimarySwitched")


@pytest.mark.servers
@pytest.mark.long
@pytest.mark.timeout(900)
@pytest.mark.parametrize("pair", ["--log-slave-updates"], indirect=True)
@pytest.mark.parametrize("event", [reset_log, purge_log, fail_over, fail_over_to_stale_replica])
def test_a_backup_follows_a_break_if_the_primary_has_the_saved_commits(
    pair: Lab, tmp_path: Path, event: Callable[[Lab], None]
) -> None:
    hasteward, where = Hasteward.on(pair, tmp_path), ("-c", "db", "-n", "db")
    cheap_repository(hasteward.repository)
    logs = ("backup", *where, "--method", "logs", "--restart-chain")
    has_data = event is not fail_over_to_stale_replica
    name_primary(pair, "db-1")
    hasteward.json("backup", *where)
    if not has_data:
        pair.mariadb("db-0", "STOP SLAVE")
    pair.mariadb("db-1", "INSERT INTO shop.t VALUES (3)")
    hasteward.json(*logs)

    event(pair)

    result = hasteward.answer(*logs, status=5)["data"]["logs"]
    assert (result["broken"]["hasData"], bool(result["backup"])) == (has_data, has_data)
    if has_data:
        hasteward.json(*logs)
        assert hasteward.json("restore", *where, "--dry-run")["passedOver"] == []
