"""WAL archive, base backups, and Clusters that are recovered from them.

Sources: pkg/management/postgres/restore.go and backup.go; internal/cnpgi of plugin-barman-cloud.
"""

from __future__ import annotations

import json
import subprocess
from typing import Any

import pytest

from hasteward_lab.lab import Lab
from hasteward_lab.postgres.archived import archive_folder, archived_lab, base_backup, switch_wal
from hasteward_lab.postgres.objects import cluster
from hasteward_lab.state import LabError

pytestmark = [pytest.mark.servers, pytest.mark.long]

CLUSTERS = "/apis/postgresql.cnpg.io/v1/namespaces/db/clusters"
STORE = {"barmanObjectStore": {"destinationPath": "s3://backups/"}}
SIZE = {"size": "256Mi"}
VOLUMES = {"walStorage": SIZE, "tablespaces": [{"name": "cold", "storage": SIZE}]}


def recover(lab: Lab, source: dict[str, Any], target: dict[str, Any], **more: Any) -> None:
    spec = {
        "instances": 1,
        "storage": SIZE,
        "externalClusters": [{"name": "pg", **source}],
        "bootstrap": {"recovery": {"source": "pg", "recoveryTarget": target}},
    }
    lab.client.call("POST", CLUSTERS, cluster("past", "db", spec | more))


def delete(lab: Lab) -> None:
    lab.client.call("DELETE", f"{CLUSTERS}/past")
    lab.wait(lambda: not [key for key in lab.objects() if "/past" in key and not key.startswith("Event")], 60)


def has_pod_without_sidecar(lab: Lab, name: str) -> bool:
    specs = [pod["spec"] for pod in lab.get("pods") if pod["metadata"]["name"] == name]
    return any("sidecar" not in json.dumps(spec.get("initContainers", [])) for spec in specs)


def failure(lab: Lab, attempts: int = 1) -> list[str]:
    """The messages of a failed attempt; the Cluster is deleted afterwards."""

    def failed() -> list[str]:
        return [pod["metadata"]["name"] for pod in lab.get("pods") if pod["status"]["phase"] == "Failed"]

    lab.wait(lambda: len(failed()) >= attempts, 90)
    argv = ["kubectl", f"--kubeconfig={lab.kubeconfig}", f"--cache-dir={lab.state.root}", "logs", failed()[0]]
    rows = map(json.loads, subprocess.check_output([*argv, "-c", "full-recovery"]).splitlines())
    delete(lab)
    return [row.get("record", {}).get("message") or row.get("error") or row["msg"] for row in rows]


def test_a_cluster_is_recovered_to_a_time_and_deleted_with_its_volumes() -> None:
    with archived_lab(spec=VOLUMES) as lab:
        lab.wait(lambda: "tablespacesStatus" in lab.cluster_object()["status"])
        lab.psql("pg-1", "CREATE TABLE t TABLESPACE cold AS SELECT 1 AS n; DROP DATABASE app")
        base_backup(lab)
        moment = lab.psql("pg-1", "INSERT INTO t VALUES (2); SELECT now()")
        lab.psql("pg-1", "DROP TABLE t")
        last = base_backup(lab)
        status = lab.cluster_object()["status"]
        assert status["firstRecoverabilityPoint"] < status["lastSuccessfulBackup"] == last["stoppedAt"]

        recover(lab, STORE, {"targetTime": moment}, **VOLUMES, postgresql={"parameters": {"work_mem": "7MB"}})

        lab.wait_ready("past-1", timeout=90)
        assert lab.psql("past-1", "TABLE t; SHOW work_mem").split() == ["1", "2", "7MB"]
        assert lab.psql("past-1", "SELECT rolname FROM pg_authid WHERE rolpassword > ''", "app") == "app"
        lab.wait(lambda: sorted(lab.pods) == ["past-1", "pg-1"])  # the Job goes, and its log with it
        assert not list(archive_folder(lab).glob("wals/00000002*"))
        delete(lab)

        recover(lab, STORE, {"targetTime": "2999-01-01T00:00:00Z"}, **VOLUMES)
        assert "recovery ended before configured recovery target was reached" in failure(lab, attempts=2)
        recover(lab, STORE, {"targetTime": "2001-01-01T00:00:00Z"}, **VOLUMES)
        assert "no target backup found" in failure(lab)
        recover(lab, STORE, {})
        assert any("Read-only file system" in message for message in failure(lab))
        (archive_folder(lab) / "hold").touch()
        recover(lab, STORE, {}, **VOLUMES)
        lab.wait(lambda: [pod["status"]["phase"] for pod in lab.get("pods")] == ["Running"] * 2)
        delete(lab)
        with pytest.raises(LabError, match="BackupID is missing"):
            recover(lab, STORE, {"targetXID": "700"})


def test_the_plugin_recovers_a_backup_of_a_standby_across_a_switchover() -> None:
    with archived_lab(plugin=True, members=2) as lab:
        backup = base_backup(lab, "prefer-standby")
        store = lab.client.call("GET", "/apis/barmancloud.cnpg.io/v1/namespaces/db/objectstores/store")
        window = store["status"]["serverRecoveryWindow"]["pg"]
        assert window["lastSuccessfulBackupTime"] == backup["stoppedAt"]
        assert "firstRecoverabilityPoint" not in lab.cluster_object()["status"]
        lab.promote("pg-2")
        lab.wait(lambda: lab.primary == "pg-2", 90)
        lab.psql("pg-2", "CREATE TABLE t AS SELECT 1")
        switch_wal(lab)
        (unnamed,) = lab.cluster_object()["spec"]["plugins"]
        named = unnamed | {"parameters": unnamed["parameters"] | {"serverName": "pg"}}

        for plugin, target in ((unnamed, {}), (named, {"targetTLI": "2"})):
            recover(lab, {"plugin": plugin}, target)
            assert "no target backup found" in failure(lab)
        superuser = {"enableSuperuserAccess": True, "superuserSecret": {"name": "missing"}}
        recover(lab, {"plugin": named}, {"targetTLI": "2", "backupID": backup["backupId"]}, **superuser)

        # The operator recreates the first pod without the plugin's sidecar, which stops its server.
        lab.wait(lambda: has_pod_without_sidecar(lab, "past-1"), 180)
        lab.wait_ready("past-1", timeout=90)
        assert lab.psql("past-1", "TABLE t") == "1"
        for role, stays in (("postgres", True), ("app", False)):
            password = f"SELECT rolpassword FROM pg_authid WHERE rolname = '{role}'"  # noqa: S608  constants
            assert (lab.psql("past-1", password) == lab.psql("pg-2", password)) is stays
