"""Jobs that run hasteward in a pod with the roles from `deploy`, on a real database."""

from __future__ import annotations

import subprocess
from collections.abc import Iterator
from datetime import UTC, datetime
from functools import partial
from pathlib import Path

import pytest

from hasteward.app.world import World
from hasteward.domain.cluster import ClusterRef
from hasteward.domain.errors import ExitCode
from hasteward.ports.discovery import FoundCluster
from hasteward.ports.request import Access
from hasteward_lab.lab import Lab
from hasteward_monitoring.scheduling.tasks import Outcome, Task, TaskKind
from hasteward_operator.policies.rules import ClusterPolicy
from hasteward_operator.runners.job_body import JobSettings
from hasteward_operator.runners.jobs import JOBS, JobRunner
from hasteward_operator.runners.pending_jobs import pods_of
from hasteward_operator.task_commands import TaskCommands
from hasteward_testing.clock import VirtualClock

pytestmark = [pytest.mark.servers, pytest.mark.timeout(300)]
DEPLOY = Path(__file__).parents[4] / "deploy"
NOON = datetime(2026, 3, 1, 12, tzinfo=UTC)
SETTINGS = JobSettings("hasteward", "hasteward:0.1.0", retries=0)


@pytest.fixture(scope="module")
def lab() -> Iterator[Lab]:
    with Lab.up(members=1) as lab:
        kubectl(lab, "apply", "--server-side", "-k", str(DEPLOY / "operator"))
        # this test starts the Jobs itself
        kubectl(lab, "scale", "deployment", "hasteward-operator", "-n", "hasteward", "--replicas=0")
        password = ["secret", "generic", "restic-password", "-n", "hasteward", "--from-literal=password=x y"]
        kubectl(lab, "create", *password)
        kubectl(lab, "apply", "--server-side", "-k", str(DEPLOY / "repository"))
        yield lab


def kubectl(lab: Lab, *argv: str, stdin: str = "") -> None:
    command = ["kubectl", "--kubeconfig", str(lab.kubeconfig), *argv]
    done = subprocess.run(command, input=stdin, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stderr


def ended(lab: Lab, runner: JobRunner, task: Task) -> Outcome:
    lab.wait(lambda: runner.tasks().get(task) is not None, 200)
    outcome = runner.tasks()[task]
    assert outcome is not None
    return outcome


@pytest.mark.long
def test_a_job_backs_a_real_database_up_into_a_named_repository(lab: Lab) -> None:
    world = World()
    api = world.kubernetes(Access(lab.kubeconfig))
    runner = JobRunner(api, TaskCommands(world.plugins()), SETTINGS)
    cluster = ClusterRef("cnpg", lab.namespace, lab.cluster)
    backup = Task(TaskKind.BACKUP, NOON, cluster, "local-backups")
    check = Task(TaskKind.CHECK, NOON, None, "local-backups")
    created = partial(api.get, JOBS, "hasteward", "init-local-backups")
    lab.wait(lambda: "conditions" in created().get("status", {}), 200)
    assert created()["status"].get("succeeded") == 1

    assert runner.start(backup, FoundCluster(cluster), ClusterPolicy("default"))
    outcome = ended(lab, runner, backup)

    assert outcome.status is ExitCode.OK, outcome
    assert (outcome.facts["member"], outcome.facts["size"] > 0) == (f"{lab.cluster}-1", True)
    runner.mark_published(backup)
    runner.start(check, None, None)
    found = ended(lab, runner, check)
    assert (found.status, found.facts["whole"]) == (ExitCode.OK, True), found
    prune = Task(TaskKind.PRUNE, NOON, None, "local-backups")
    runner.start(prune, None, None)
    pruned = ended(lab, runner, prune)
    # no cluster has a policy
    assert (pruned.status, pruned.facts["removed"]) == (ExitCode.OK, 0), pruned
    # a refused run also has an outcome, and is not retried
    lost = Task(TaskKind.BACKUP, NOON, ClusterRef("cnpg", lab.namespace, "nobody"), "local-backups")
    runner.start(lost, FoundCluster(lost.cluster or cluster), ClusterPolicy("default"))
    assert ended(lab, runner, lost).status is ExitCode.INVALID


def test_a_job_whose_claim_is_missing_is_ended_with_the_reason(lab: Lab) -> None:
    world, clock = World(), VirtualClock()
    api = world.kubernetes(Access(lab.kubeconfig))
    runner = JobRunner(api, TaskCommands(world.plugins()), SETTINGS, clock)
    text = (DEPLOY / "repository/repository.yaml").read_text().replace("local-backups", "nowhere")
    kubectl(lab, "apply", "--server-side", "-f", "-", stdin=text)
    check = Task(TaskKind.CHECK, NOON, None, "nowhere")
    runner.start(check, None, None)
    lab.wait(lambda: "not found" in str(pods_of(api, "hasteward", check.name)), 60)
    assert runner.tasks([check.name]) == {check: None}

    clock.sleep(60)

    outcome = runner.tasks([check.name])[check]
    assert outcome is not None
    assert (outcome.error, '"nowhere" not found' in outcome.message) == ("job.pending", True), outcome
    lab.wait(lambda: not pods_of(api, "hasteward", check.name), 60)
    assert JobRunner(api, TaskCommands(world.plugins()), SETTINGS).tasks([check.name]) == {check: outcome}


def test_the_job_for_one_command_runs_with_its_own_role(lab: Lab) -> None:
    text = (DEPLOY / "job/hasteward-job.yaml").read_text()
    path = f"/apis/batch/v1/namespaces/{lab.namespace}/jobs/hasteward"
    password = ["secret", "generic", "restic-password", "-n", lab.namespace, "--from-literal=password=x"]
    kubectl(lab, "create", *password)
    for part in ("rbac", "storage"):
        kubectl(lab, "apply", "-f", "-", "-l", f"app.kubernetes.io/component={part}", stdin=text)

    for command in ("init", "triage", "backup"):
        kubectl(lab, "delete", "job", "hasteward", "-n", lab.namespace, "--ignore-not-found")
        asked = text.replace("args: [triage]", f"args: [{command}]")
        kubectl(lab, "apply", "-f", "-", "-l", "app.kubernetes.io/component=job", stdin=asked)
        lab.wait(lambda: "conditions" in lab.client.call("GET", path).get("status", {}), 200)

        pods = [pod for pod in lab.get("pods") if pod["metadata"]["labels"].get("job-name") == "hasteward"]
        assert lab.client.call("GET", path)["status"].get("succeeded") == 1, (command, pods)
