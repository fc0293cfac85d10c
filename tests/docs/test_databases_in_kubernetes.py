"""Runs the database pages' commands for Kubernetes as they are written, each page against a lab."""

from __future__ import annotations

import base64
import shutil
from pathlib import Path
from typing import Any

import pytest
from database_pages import ROOT, kubernetes_steps, read
from pages import Step, run_in_shell, steps, unprinted_lines

from hasteward_lab.conformance import Hasteward, cheap_repository
from hasteward_lab.lab import Lab
from hasteward_lab.state import LabImage

from tests.engines.standalone.support.pod_kit import MariaDBPod, answers, said

pytestmark = [pytest.mark.servers, pytest.mark.timeout(600)]


def run(lab: Lab, folder: Path, page_steps: list[Step]) -> None:
    """Run the steps as if in a checkout. Each must end and print as its page shows."""
    (folder / "deploy").symlink_to(ROOT / "deploy")
    cheap_repository(folder / "repository", "x")
    environment = Hasteward.on(lab, folder, password="x").environment

    statuses, outputs = run_in_shell([step.command for step in page_steps], folder, environment, seconds=500)

    assert page_steps
    assert statuses == [step.status for step in page_steps], "".join(outputs)
    assert list(unprinted_lines(page_steps, outputs)) == [], "".join(outputs)


def create(lab: Lab, kind: str, metadata: dict[str, Any], **body: Any) -> None:
    manifest = {"apiVersion": "v1", "kind": kind, "metadata": metadata, **body}
    lab.client.call("POST", f"/api/v1/namespaces/{lab.namespace}/{kind.lower()}s", manifest)


def test_cloudnativepg(tmp_path: Path) -> None:
    archive = {"backup": {"barmanObjectStore": {"destinationPath": "s3://wal"}}}
    with Lab.up(members=1, spec=archive) as lab:
        lab.psql("pg-1", "CREATE TABLE orders AS SELECT generate_series(1, 100) AS n", "app")

        run(lab, tmp_path, list(steps(read("docs/databases/cloudnativepg.md"))))


def test_mariadb_operator(tmp_path: Path) -> None:
    with Lab.up(part="mariadb", cluster="mariadb") as lab:
        lab.mariadb("mariadb-0", "CREATE DATABASE shop; CREATE TABLE shop.orders (n INT PRIMARY KEY)")

        run(lab, tmp_path, kubernetes_steps("docs/databases/mariadb.md"))


def test_postgresql_under_another_operator(tmp_path: Path) -> None:
    variables = {"PGHOST": "/tmp", "PGDATA": "/tmp/pg", "PGUSER": "postgres"}
    container = {
        "name": "postgres",
        "image": "docker.io/library/postgres:15",
        "command": ["sh", "-ec", "initdb -A trust --no-sync; exec postgres -F -k /tmp"],
        "securityContext": {"runAsUser": 26},
        "env": [{"name": name, "value": value} for name, value in variables.items()],
    }
    labels = {"application": "spilo", "cluster-name": "orders"}
    with Lab.up(part="bare", members=1, namespace="shop") as lab:
        create(lab, "Pod", {"name": "orders-0", "labels": labels}, spec={"containers": [container]})
        lab.wait(lambda: answers(lab, "orders-0", ["pg_isready", "-q"]), 90)
        said(lab, "orders-0", ["createdb", "shop"], "")

        run(lab, tmp_path, kubernetes_steps("docs/databases/postgresql.md"))


def test_a_pod_with_its_password_in_a_secret(tmp_path: Path) -> None:
    password = {"secretKeyRef": {"name": "orders-login", "key": "root"}}
    container = {
        "name": "mariadb",
        "image": "docker.io/library/mariadb:10.11",
        "securityContext": {"runAsUser": 999},
        "env": [{"name": "MARIADB_ROOT_PASSWORD", "valueFrom": password}],
    }
    with Lab.up(part="bare", members=1, namespace="shop") as lab:
        create(lab, "Secret", {"name": "orders-login"}, data={"root": base64.b64encode(b"of root").decode()})
        create(lab, "Pod", {"name": "orders-db"}, spec={"containers": [container]})
        lab.wait(lambda: answers(lab, "orders-db", MariaDBPod.knock), 90)
        client = ["sh", "-c", "MYSQL_PWD=$MARIADB_ROOT_PASSWORD mariadb -uroot"]
        said(lab, "orders-db", client, "CREATE DATABASE shop; CREATE TABLE shop.orders (n INT PRIMARY KEY)")

        run(lab, tmp_path, kubernetes_steps("docs/databases/connections.md"))


@pytest.mark.skipif(not shutil.which("vmbackup"), reason="needs VictoriaMetrics, which tools/setup fetches")
def test_victoriametrics(tmp_path: Path) -> None:
    programs = Path(shutil.which("vmbackup") or "").resolve().parent
    image = LabImage("victoria-metrics", ("victoria-metrics", "-storageDataPath=/storage"), (str(programs),))
    volumes = ("storage", "backups")
    mounts = [{"name": name, "mountPath": f"/{name}"} for name in volumes]
    spec = {
        "containers": [{"name": "server", "image": image.name, "volumeMounts": mounts}],
        "volumes": [{"name": name, "emptyDir": {}} for name in volumes],
    }
    with Lab.up(part="bare", members=1, namespace="monitoring", images=[image]) as lab:
        create(lab, "Pod", {"name": "metrics"}, spec=spec)
        lab.wait(lambda: answers(lab, "metrics", ["curl", "-fs", "127.0.0.1:8428/health"]), 90)

        run(lab, tmp_path, kubernetes_steps("docs/databases/victoriametrics.md"))

        assert "backup_complete.ignore" in said(lab, "metrics", ["find", "/backups"], "")
