# ruff: noqa: S608 - statements of the tests
"""The operator of `deploy` saves a Galera cluster's logs on a PVC, and a tenant recovers from them."""

from __future__ import annotations

import json
from collections.abc import Iterator
from datetime import UTC, datetime
from pathlib import Path

import pytest

from hasteward_lab.conformance import Hasteward
from hasteward_lab.mariadb import config, hand
from hasteward_operator.policies.kinds import GROUP, VERSION

from tests.plugins.operator.on_lab.test_objects import DEPLOY, OWN, Tenant

pytestmark = [pytest.mark.servers, pytest.mark.timeout(1500)]
POLICY = {
    "apiVersion": f"{GROUP}/{VERSION}",
    "kind": "BackupPolicy",
    "metadata": {"name": "default"},
    "spec": {
        "repositories": ["local-backups"],
        "backupSchedule": "@yearly",
        "logsSchedule": "* * * * *",
        "logsMayContain": ["canary"],
        "pruneSchedule": "",
    },
}
CONTENT = "CREATE DATABASE shop; CREATE TABLE shop.t (n INT PRIMARY KEY); INSERT INTO shop.t VALUES (1)"
NEIGHBOUR = "CREATE DATABASE canary; CREATE TABLE canary.t (n INT PRIMARY KEY); DROP TABLE canary.t"


class GaleraTenant(Tenant):
    """Owns the schema `shop` of the lab's cluster."""

    def sql(self, text: str) -> str:
        return self.lab.mariadb("db-0", f"SET wsrep_sync_wait = 15; {text}").strip()

    def wait_for_logs(self) -> None:
        """Wait until a run has succeeded that was due after this moment."""
        now = datetime.now(UTC)

        def has_saved() -> bool:
            jobs = self.lab.client.call("GET", "/apis/batch/v1/namespaces/hasteward/jobs")["items"]
            return any(
                datetime.fromisoformat(job["metadata"]["annotations"][f"{GROUP}/due"]) > now
                for job in jobs
                if job["metadata"]["name"].startswith("logs-") and job.get("status", {}).get("succeeded")
            )

        self.lab.wait(has_saved, 400)


@pytest.fixture
def tenant() -> Iterator[GaleraTenant]:
    """The backup has row 1, and the saved logs have row 2 and its deletion."""
    with hand.well(
        spec={
            "myCnf": config.MY_CNF + "log_bin\nlog_slave_updates=ON\nwsrep_gtid_mode=ON\ngtid_domain_id=1\n"
        }
    ) as lab:
        tenant = GaleraTenant(lab)
        here = ("-n", lab.namespace)
        tenant.sql(CONTENT)
        objects = tenant.admin("kustomize", str(DEPLOY / "operator")).replace("replicas: 2", "replicas: 1")
        tenant.admin("apply", "--server-side", "-f", "-", stdin=objects)
        tenant.admin("create", "secret", "generic", "restic-password", *OWN, "--from-literal=password=word")
        tenant.admin("apply", "--server-side", "-k", str(DEPLOY / "repository"))
        for role in ("hasteward-galera", "hasteward-galera-secret", "hasteward-galera-repair"):
            jobs = "--serviceaccount=hasteward:hasteward-run"
            tenant.admin("create", "rolebinding", f"jobs-{role}", *here, f"--role={role}", jobs)
        tenant.admin("create", "-f", "-", stdin=json.dumps(POLICY))
        account = f"--serviceaccount={lab.namespace}:hasteward-view"
        tenant.admin(
            "create", "rolebinding", "restore", *here, "--clusterrole=hasteward-tenant-restore", account
        )
        annotations = (f"{GROUP}/policy=default", f"{GROUP}/databases=shop")
        tenant.admin("annotate", "mariadbs.k8s.mariadb.com", lab.cluster, *here, *annotations)
        lab.wait(lambda: f"{GROUP}/last-backup" in lab.cluster_object()["metadata"]["annotations"], 400)
        tenant.sql(f"{NEIGHBOUR}; INSERT INTO shop.t VALUES (2); DELETE FROM shop.t WHERE n = 1")
        tenant.wait_for_logs()
        tenant.admin("patch", "backuppolicy", "default", "--type=merge", '-p={"spec": {"suspend": true}}')
        yield tenant


def test_a_tenant_recovers_its_schema_from_the_saved_logs_and_sees_no_other(tenant: GaleraTenant) -> None:
    annotations = tenant.lab.cluster_object()["metadata"]["annotations"]
    (backup,) = json.loads(annotations[f"{GROUP}/recent-backups"])
    tenant.sql("INSERT INTO shop.t VALUES (3)")

    tenant.create("DatabaseRestore", "back", at="latest", snapshot=backup["snapshot"])
    tenant.confirm("back")
    done = tenant.until("back", "Succeeded")

    assert (tenant.sql("SELECT GROUP_CONCAT(n) FROM shop.t"), "savedUntil" in done) == ("2", True)
    events = tenant.admin("get", "events", "-n", tenant.lab.namespace)
    assert "canary" not in json.dumps(done) + events
    assert "LogsSucceeded" not in events


@pytest.mark.long
def test_a_workstation_saves_and_reads_the_logs_through_a_job(tenant: GaleraTenant, tmp_path: Path) -> None:
    flags = ("-e", "galera", "-c", tenant.lab.cluster, "-n", tenant.lab.namespace, "--database", "shop")
    with Hasteward.on(tenant.lab, tmp_path) as tool:
        tool.environment["HASTEWARD_BACKUPS_PATH"] = "kubernetes:local-backups"
        changes = ("get", "changes", *flags, "--min-rows", "1")

        saved = tool.json("backup", *flags, "--method", "logs", "--logs-may-contain", "canary")
        through_job = tool.said(*changes)
        tenant.admin("delete", "deployment", "--all", *OWN)
        without_job = tool.said(*changes)

    assert saved["logs"]["until"]
    assert ["shop.t" in text and "canary" not in text for text in (through_job, without_job)] == [True, True]
    assert ["only the server's own logs" in text for text in (through_job, without_job)] == [False, True]
