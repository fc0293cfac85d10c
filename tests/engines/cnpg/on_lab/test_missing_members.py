"""A cluster that lacks a member of its spec is not healthy, and triage's advice brings the member."""

from __future__ import annotations

import time
from collections.abc import Iterator
from typing import Any

import pytest

from hasteward_lab.conformance import Hasteward, cheap_repository
from hasteward_lab.lab import Lab

from tests.engines.cnpg.support.real_kit import CLUSTER

pytestmark = [pytest.mark.servers, pytest.mark.timeout(900)]

QUOTAS = "/api/v1/namespaces/db/resourcequotas"
DELETE_JOB = "kubectl delete job pg-3-join -n db"
RAISE_QUOTA = 'kubectl patch resourcequota tight -n db --type merge -p \'{"spec":{"hard":{"%s":"3"}}}\''


@pytest.fixture(scope="module")
def site(tmp_path_factory: pytest.TempPathFactory) -> Iterator[tuple[Lab, Hasteward]]:
    with Lab.up(members=2, time_scale=0.4) as lab, Hasteward.on(lab, tmp_path_factory.mktemp("home")) as tool:
        cheap_repository(tool.repository)
        tool.patience = 300
        yield lab, tool


@pytest.fixture
def lab(site: tuple[Lab, Hasteward]) -> Iterator[Lab]:
    """A healthy cluster of two, which a test may scale up."""
    lab, tool = site
    yield lab
    lab.clear_faults()
    for quota in lab.client.call("GET", QUOTAS)["items"]:
        lab.client.call("DELETE", f"{QUOTAS}/{quota['metadata']['name']}")
    scale(lab, 2)
    lab.wait(lambda: len(lab.get("persistentvolumeclaims")) == 2, 120)
    await_state(tool, "healthy")


@pytest.fixture
def tool(site: tuple[Lab, Hasteward]) -> Hasteward:
    return site[1]


def scale(lab: Lab, instances: int) -> None:
    lab.client.call("PATCH", lab.cluster_path, {"spec": {"instances": instances}})


def limit(lab: Lab, key: str) -> None:
    lab.client.call("POST", QUOTAS, {"metadata": {"name": "tight"}, "spec": {"hard": {key: "2"}}})


def status(tool: Hasteward, **environment: str) -> tuple[str, str]:
    """The state and the count of members in ``get status``."""
    row = tool("get", "status", "-n", "db", **environment).stdout.splitlines()[1].split()
    return row[3], row[4]


def await_state(tool: Hasteward, state: str) -> list[str]:
    """Wait for a state, and return those that came before it."""
    states: list[str] = []
    deadline = time.monotonic() + 240
    while (current := status(tool)[0]) != state:
        states.append(current)
        assert time.monotonic() < deadline, tool("triage", *CLUSTER).stdout
    return states


def finding(tool: Hasteward, member: str, **environment: str) -> dict[str, Any]:
    """The most urgent finding about a member of a cluster that is not healthy."""
    diagnoses = tool.answer("triage", *CLUSTER, status=20, **environment)["data"]["diagnoses"]
    return dict(next(finding for finding in diagnoses if finding["member"] == member))


def follow(tool: Hasteward, remedy: str) -> None:
    for command in remedy.splitlines():
        done = tool.shell(command)
        assert done.returncode == 0, done.stdout


@pytest.mark.denied("hasteward-view")
def test_a_quota_that_refuses_a_claim_is_named_and_then_the_job_that_it_has_left(
    lab: Lab, tool: Hasteward
) -> None:
    limit(lab, "persistentvolumeclaims")
    scale(lab, 3)
    lab.wait(lambda: any("join" in pod["metadata"]["name"] for pod in lab.get("pods")), 60)
    cluster = lab.cluster_object()["status"]
    assert (cluster["instances"], cluster["phase"]) == (2, "Creating a new replica")

    for role in ("admin", "view"):
        missing = finding(tool, "pg-3", HASTEWARD_CONTEXT=role)
        assert missing["summary"] == (
            "pg-3 is missing: ResourceQuota tight is too small"
            " (persistentvolumeclaims: 1 needed, 2 of 2 used), and Job pg-3-join waits for its PVC"
        )
        assert missing["remedy"].splitlines() == [RAISE_QUOTA % "persistentvolumeclaims", DELETE_JOB]
    assert status(tool) == ("unhealthy", "2/3")
    assert "There is nothing that a repair can do" in tool.said("repair", *CLUSTER, "--yes", status=20)

    # The operator waits for the Job, so the end of the quota does not help, and no other pod comes back.
    lab.client.call("DELETE", f"{QUOTAS}/tight")
    await_state(tool, "unhealthy")  # a young Job may still get its PVC
    said = tool.said("repair", *CLUSTER, "-i", "2", "--force", "--no-escrow", "--yes", status=21)
    assert "nothing would recreate it: the operator creates no pod while Job pg-3-join is stuck" in said
    assert "heal: " not in said
    lab.delete_pod("pg-2")
    lab.wait(lambda: "pg-2" not in lab.pods, 60)
    missing = finding(tool, "pg-3")
    assert missing["summary"] == "pg-3 is missing: Job pg-3-join waits for PVC pg-3, which does not exist"
    assert missing["remedy"] == finding(tool, "pg-2")["remedy"] == DELETE_JOB

    follow(tool, missing["remedy"])
    await_state(tool, "healthy")
    tool.told("repair", *CLUSTER, "--yes")
    assert status(tool) == ("healthy", "3/3")


@pytest.mark.long
@pytest.mark.parametrize("cause", ["quota", "node"])
def test_a_scale_up_that_is_taken_back_leaves_its_job(lab: Lab, tool: Hasteward, cause: str) -> None:
    if cause == "quota":
        limit(lab, "persistentvolumeclaims")
    else:
        lab.add_fault("unschedulable", name="pg-3")
    scale(lab, 3)
    await_state(tool, "unhealthy")
    scale(lab, 2)

    left = finding(tool, "pg-3")

    assert (left["id"], left["remedy"].splitlines()[0]) == ("cnpg-join-abandoned", DELETE_JOB)
    follow(tool, left["remedy"])
    await_state(tool, "healthy")
    lab.wait(lambda: lab.cluster_object()["status"]["phase"] == "Cluster in healthy state", 60)


@pytest.mark.long
def test_scaling_raises_no_alert(lab: Lab, tool: Hasteward) -> None:
    lab.add_fault("unschedulable", name="pg-3")  # as while a node is added
    scale(lab, 3)
    assert status(tool) == ("changing", "2/3")
    lab.clear_faults()
    assert set(await_state(tool, "healthy")) <= {"changing"}
    scale(lab, 2)
    states = {status(tool)[0]}
    while len(lab.get("persistentvolumeclaims")) > 2:
        states.add(status(tool)[0])
    assert states <= {"changing", "healthy"}


@pytest.mark.long
def test_a_quota_that_refuses_the_pod_of_the_job_is_named(lab: Lab, tool: Hasteward) -> None:
    limit(lab, "pods")
    scale(lab, 3)
    await_state(tool, "unhealthy")

    missing = finding(tool, "pg-3")

    assert (
        missing["summary"]
        == "pg-3 is missing: ResourceQuota tight is too small (pods: 1 needed, 2 of 2 used)"
    )
    assert missing["remedy"] == RAISE_QUOTA % "pods"
    follow(tool, missing["remedy"])
    await_state(tool, "healthy")


@pytest.mark.long
def test_a_job_that_finds_no_node_has_a_minute(lab: Lab, tool: Hasteward) -> None:
    lab.add_fault("unschedulable", name="pg-3")
    scale(lab, 3)

    assert set(await_state(tool, "unhealthy")) == {"changing"}

    missing = finding(tool, "pg-3")
    assert (missing["id"], missing["severity"]) == ("cnpg-join-unschedulable", "critical")
    assert "Insufficient memory" in missing["evidence"][0]
    lab.clear_faults()
    await_state(tool, "healthy")


@pytest.mark.long
def test_a_rollout_raises_no_alert(lab: Lab, tool: Hasteward) -> None:
    replica = next(pod for pod in lab.pods if pod != lab.primary)
    before = lab.pod(replica)["metadata"]["uid"]
    lab.restart()
    states = set()
    while before in {pod["metadata"]["uid"] for pod in lab.get("pods")}:
        states.add(status(tool)[0])
    while lab.cluster_object()["status"]["phase"] != "Cluster in healthy state":
        states.add(status(tool)[0])

    assert states <= {"changing", "healthy"}
