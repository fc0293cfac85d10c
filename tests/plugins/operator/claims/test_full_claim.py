"""A repository whose claim has no byte left and no reserve. Jobs do not run as root."""

from __future__ import annotations

import json
import re
import shlex
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest

from hasteward_lab.conformance import Hasteward
from hasteward_lab.lab import Lab
from hasteward_monitoring.scheduling.tasks import TaskKind
from hasteward_operator.runners.job_body import JobSettings, job_body

pytestmark = [pytest.mark.servers, pytest.mark.long, pytest.mark.timeout(900)]
DEPLOY = Path(__file__).parents[4] / "deploy"
PG = ("-e", "cnpg", "-c", "pg", "-n", "db")
GROUP = "clinic.hasteward.prplanit.com"
JOBS = "/apis/batch/v1/namespaces/hasteward/jobs"
POLICY = {
    "backupSchedule": "0 0 29 2 *",
    "pruneSchedule": "* * * * *",
    "repositories": ["local-backups"],
    "retention": {"keepLast": 1, "keepDaily": 0, "keepWeekly": 0, "keepMonthly": 0},
}
ROWS = "DROP TABLE IF EXISTS t; CREATE TABLE t AS SELECT gen_random_uuid() FROM generate_series(1, 40000)"


def kubectl(lab: Lab, *argv: str, stdin: str = "") -> str:
    command = ["kubectl", "--kubeconfig", str(lab.kubeconfig), "-n", "hasteward", *argv]
    return subprocess.run(command, input=stdin, stdout=subprocess.PIPE, text=True, check=True).stdout


def has_succeeded(lab: Lab, prefix: str) -> bool:
    jobs = lab.client.call("GET", JOBS)["items"]
    return any(
        job["metadata"]["name"].startswith(prefix) and job.get("status", {}).get("succeeded") for job in jobs
    )


def first_command(said: str) -> list[str]:
    return shlex.split(re.findall(r"next: hasteward (.*)", said)[0])


@pytest.fixture
def lab() -> Iterator[Lab]:
    with Lab.up(members=2) as lab:
        objects = kubectl(lab, "kustomize", str(DEPLOY / "operator")).replace("replicas: 2", "replicas: 0")
        kubectl(lab, "apply", "-n", "", "--server-side", "-f", "-", stdin=objects)
        kubectl(lab, "create", "secret", "generic", "restic-password", "--from-literal=password=full claim")
        for file in ("volume.yaml", "repository.yaml"):
            text = (DEPLOY / "repository" / file).read_text().replace("50Gi", "16Mi")
            kubectl(lab, "apply", "-f", "-", stdin=text)
        policy = {"apiVersion": f"{GROUP}/v1alpha1", "kind": "BackupPolicy", "metadata": {"name": "last"}}
        kubectl(lab, "apply", "-f", "-", stdin=json.dumps(policy | {"spec": POLICY}))
        kubectl(lab, "annotate", "-n", "db", "cluster", "pg", f"{GROUP}/policy=last")
        yield lab


@pytest.fixture
def tool(lab: Lab, tmp_path: Path) -> Iterator[Hasteward]:
    """With three backups, of which the policy keeps one."""
    with Hasteward.on(lab, tmp_path) as tool:
        tool.environment["HASTEWARD_BACKUPS_PATH"] = "kubernetes:local-backups"
        tool.told("init")
        for _ in range(3):
            lab.psql(lab.primary, ROWS, "app")
            tool.told("backup", *PG)
        image = kubectl(lab, "get", "deployments", "-o", "jsonpath={..containers[0].image}")
        fill = ["sh", "-c", "cd /backups && rm hasteward-reserve-* && ! cat /dev/zero >ballast"]
        job = job_body(
            JobSettings("hasteward", image), TaskKind.CHECK, fill, {"/backups": "local-backups"}, {}
        )
        kubectl(lab, "create", "-f", "-", stdin=json.dumps(job | {"metadata": {"name": "fill"}}))
        lab.wait(lambda: has_succeeded(lab, "fill"), 60)
        yield tool


def test_a_repair_is_led_out_by_the_printed_commands(tool: Hasteward) -> None:
    repair = ("repair", *PG, "-i", "2", "--force", "--yes")
    assert re.search("problem +space +0 B of 16.0 MiB", tool.said("doctor", status=4))

    # the defaults keep all backups
    listed = tool.said(*first_command(tool.said(*repair, status=1)))
    said = tool.said(*first_command(listed), status=1)
    assert "PersistentVolumeClaim local-backups" in said
    listed = tool.said(*first_command(said))
    assert "2 would be removed" in listed
    assert "2 removed, 1 stays" in tool.said(*first_command(listed))

    tool.told(*repair)


def test_the_scheduled_prune_gets_out_by_itself(lab: Lab, tool: Hasteward) -> None:
    kubectl(lab, "patch", "deployment", "hasteward-operator", "--type=merge", "-p", '{"spec":{"replicas":1}}')

    lab.wait(lambda: has_succeeded(lab, "prune"), 300)

    kubectl(lab, "delete", "backuppolicy", "last")
    assert len(tool.backups()) == 1
    tool.told("restore", *PG, "--yes")
    tool.told("backup", *PG)
