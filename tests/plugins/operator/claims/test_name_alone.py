"""With a policy and a repository on a claim, as the chart installs them, commands need only the name."""

from __future__ import annotations

import json
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest
from custom_objects import custom_object

from hasteward_lab.conformance import Hasteward
from hasteward_lab.lab import Lab
from hasteward_lab.postgres.archived import archived_lab
from hasteward_lab.walker import advice_in

pytestmark = [pytest.mark.servers, pytest.mark.long, pytest.mark.timeout(900)]
DEPLOY = Path(__file__).parents[4] / "deploy"
ANNOUNCED = "repository: kubernetes:local-backups, from the policy of db/pg\n"


def kubectl(lab: Lab, *argv: str, stdin: str = "") -> str:
    command = ["kubectl", "--kubeconfig", str(lab.kubeconfig), *argv]
    return subprocess.run(command, input=stdin, stdout=subprocess.PIPE, text=True, check=True).stdout


@pytest.fixture(scope="module")
def lab() -> Iterator[Lab]:
    with archived_lab(members=2, volume_size="2Gi") as lab:
        objects = kubectl(lab, "kustomize", str(DEPLOY / "operator")).replace("replicas: 2", "replicas: 0")
        kubectl(lab, "apply", "--server-side", "-f", "-", stdin=objects)
        secret = ("secret", "generic", "restic-password", "--from-literal=password=canary of the claim")
        kubectl(lab, "create", "-n", "hasteward", *secret)
        for file in ("volume.yaml", "repository.yaml"):
            kubectl(lab, "apply", "-n", "hasteward", "-f", str(DEPLOY / "repository" / file))
        policy = custom_object("BackupPolicy", {"repositories": ["local-backups"]}, "default")
        kubectl(lab, "apply", "-f", "-", stdin=json.dumps(policy))
        kubectl(lab, "annotate", "cluster", "pg", "-n", "db", "clinic.hasteward.prplanit.com/policy=default")
        lab.psql("pg-1", "CREATE TABLE t AS SELECT 'saved' AS word FROM pg_sleep(1)", "app")
        yield lab


@pytest.fixture(scope="module")
def tool(lab: Lab, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Hasteward]:
    with Hasteward.on(lab, tmp_path_factory.mktemp("workstation")) as tool:
        del tool.environment["HASTEWARD_BACKUPS_PATH"]
        tool.told("init", "--backups-path", "kubernetes:local-backups")
        yield tool


def test_a_point_in_time_is_restored(lab: Lab, tool: Hasteward) -> None:
    moment = lab.psql("pg-1", "SELECT now()")
    lab.psql("pg-1", "UPDATE t SET word = 'changed'", "app")
    restore = ("restore", "-c", "pg", "-n", "db", "--database", "app", "--at", moment)
    _, refusal = tool.told(*restore, "--dry-run", status=4)
    (grant_role,) = advice_in(refusal).commands
    assert tool.shell(grant_role).returncode == 0

    _, messages = tool.told(*restore, "--yes")

    assert (ANNOUNCED in messages, lab.psql("pg-1", "TABLE t", "app")) == (True, "saved")


def test_the_repair_that_triage_prints_saves_to_the_claim(lab: Lab, tool: Hasteward) -> None:
    lab.stop("pg-2")
    lab.chaos.lose("pg-2", "./")
    lab.start("pg-2")
    reports = []

    def advises_repair() -> bool:
        # Until the container runs again, triage advises a deeper triage first.
        reports.append(tool("triage", "pg").stdout)
        return "next: hasteward repair" in reports[-1]

    lab.wait(advises_repair, 120)
    (command,) = advice_in(reports[-1]).commands

    done = tool.shell(command)

    assert done.returncode == 0, done.stdout
    assert ANNOUNCED in done.stdout
    assert "saved first: the cluster" in done.stdout
