"""--selector on a primary and a standby in pods of the lab, with the roles that we ship."""

from __future__ import annotations

import json
import subprocess
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from drills import Drills

from hasteward_lab.conformance import cheap_repository
from hasteward_lab.conformance.commandline import Hasteward
from hasteward_lab.lab import Lab
from hasteward_standalone.resources import GROUP

from tests.engines.standalone.support.pod_kit import answers, said

pytestmark = [pytest.mark.servers, pytest.mark.timeout(600)]

DEPLOY = Path(__file__).parents[4] / "deploy"
PRIMARY, STANDBY = "orders-1", "orders-0"
SELECTOR = "application=spilo,cluster-name=orders"
BY_NAME = ("-e", "standalone", "-n", "db", "-c", "orders", "--db-type", "postgres")
BY_SELECTOR = (*BY_NAME, "--selector", SELECTOR)
INITDB = "initdb -A trust --no-sync; echo 'host replication all all trust' >>$PGDATA/pg_hba.conf"


def start_member(lab: Lab, name: str, prepare: str) -> None:
    variables = {"PGHOST": "/tmp", "PGDATA": "/tmp/pg", "PGUSER": "postgres"}
    container = {
        "name": "postgres",
        "image": "docker.io/library/postgres:15",
        "command": ["sh", "-ec", f"{prepare}; exec postgres -F -h '*' -k /tmp"],
        "securityContext": {"runAsUser": 26},
        "env": [{"name": key, "value": value} for key, value in variables.items()],
    }
    metadata = {"name": name, "labels": {"application": "spilo", "cluster-name": "orders"}}
    pod = {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": {"containers": [container]}}
    lab.client.call("POST", "/api/v1/namespaces/db/pods", pod)
    lab.wait(lambda: answers(lab, name, ["pg_isready", "-q"]), 90)


def sql(lab: Lab, pod: str, statement: str, database: str = "app") -> str:
    return said(lab, pod, ["psql", "-XAtq", "-v", "ON_ERROR_STOP=1", database], statement).strip()


@pytest.fixture
def lab() -> Iterator[Lab]:
    with Lab.up(part="bare", members=1) as lab:
        start_member(lab, PRIMARY, INITDB)
        sql(lab, PRIMARY, "CREATE DATABASE app", "postgres")
        sql(lab, PRIMARY, "CREATE TABLE t AS SELECT 1 AS n")
        address = lab.pod(PRIMARY)["status"]["podIP"]
        start_member(lab, STANDBY, f"pg_basebackup -h {address} -D $PGDATA -R -c fast --no-sync")
        yield lab


def test_backup_restore_and_the_printed_undo_find_the_primary(lab: Lab, tmp_path: Path) -> None:
    cheap_repository(tmp_path / "repository", "x")
    with Hasteward.on(lab, tmp_path, context="repair", password="x") as hasteward:
        assert hasteward.json("backup", *BY_NAME, "--context", "backup")["member"] == f"db/{PRIMARY}"
        sql(lab, PRIMARY, "UPDATE t SET n = 2")
        undo = hasteward.json("restore", *BY_SELECTOR, "--yes")["undo"]
        assert (sql(lab, PRIMARY, "TABLE t"), SELECTOR in undo) == ("1", True)

        written = sql(lab, PRIMARY, "SELECT pg_current_wal_flush_lsn()")
        has_replayed = f"SELECT pg_last_wal_replay_lsn() >= '{written}'"
        lab.wait(lambda: sql(lab, STANDBY, has_replayed, "postgres") == "t")
        sql(lab, STANDBY, "SELECT pg_promote()")
        assert f"{STANDBY} is a primary; {PRIMARY} is a primary" in hasteward.shell(f"{undo} --yes").stdout
        lab.delete_pod(PRIMARY)

        done = hasteward.shell(f"{undo} --yes")
        assert (done.returncode, sql(lab, STANDBY, "TABLE t")) == (0, "2"), done.stdout


@pytest.mark.long
def test_verify_needs_no_primary(lab: Lab, tmp_path: Path) -> None:
    drills = Drills(lab, tmp_path, *BY_SELECTOR).saved()
    lab.delete_pod(PRIMARY)

    assert drills.verify()["data"]["verdict"] == "verified"


def kubectl(lab: Lab, *argv: str, stdin: str = "") -> None:
    subprocess.run(["kubectl", "--kubeconfig", lab.kubeconfig, *argv], input=stdin, text=True, check=True)


def create(lab: Lab, kind: str, name: str, **spec: Any) -> None:
    body = {"apiVersion": f"{GROUP}/v1alpha1", "kind": kind, "metadata": {"name": name}, "spec": spec}
    kubectl(lab, "create", "-n", "db", "-f", "-", stdin=json.dumps(body))


def wait_for(lab: Lab, path: str, phase: str) -> dict[str, Any]:
    def status() -> dict[str, Any]:
        return lab.client.call("GET", f"/apis/{GROUP}/v1alpha1/namespaces/db/{path}").get("status") or {}

    lab.wait(lambda: status().get("phase") in {phase, "Failed"}, 300)
    assert status()["phase"] == phase, status()
    return status()


@pytest.mark.long
def test_the_operator_backs_up_and_restores_by_the_selector_of_an_object(lab: Lab) -> None:
    kubectl(lab, "apply", "--server-side", "-k", str(DEPLOY / "operator"))
    kubectl(lab, "create", "secret", "generic", "restic-password", "-nhasteward", "--from-literal=password=x")
    kubectl(lab, "apply", "--server-side", "-k", str(DEPLOY / "repository"))
    create(lab, "BackupPolicy", "default", repositories=["local-backups"], pruneSchedule="")
    create(lab, "StandaloneDatabase", "shop", dbType="postgres", selector=SELECTOR)
    kubectl(lab, "annotate", "-n", "db", "standalonedatabases", "shop", f"{GROUP}/policy=default")
    create(lab, "DatabaseBackup", "first", cluster="shop")
    snapshot = wait_for(lab, "databasebackups/first", "Succeeded")["snapshot"]
    sql(lab, PRIMARY, "UPDATE t SET n = 2")

    create(lab, "DatabaseRestore", "back", cluster="shop", snapshot=snapshot)
    token = wait_for(lab, "databaserestores/back", "AwaitingConfirmation")["token"]
    kubectl(lab, "patch", "-ndb", "dbr/back", "--type=merge", "-p", json.dumps({"spec": {"confirm": token}}))

    wait_for(lab, "databaserestores/back", "Succeeded")
    assert sql(lab, PRIMARY, "TABLE t") == "1"
