"""Termination messages and exit codes in the kubelet and the Job controller, and the `hasteward` image."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

import pytest

from hasteward_lab.lab import Lab

pytestmark = [pytest.mark.servers, pytest.mark.long]


@pytest.fixture(scope="module")
def bare() -> Iterator[Lab]:
    with Lab.up(part="bare") as lab:
        yield lab


def run(lab: Lab, name: str, container: dict[str, Any], **spec: Any) -> tuple[str, str, list[dict[str, Any]]]:
    """How a Job and its containers ended."""
    container = {"name": "one", "image": "debian", **container}
    pod = {"restartPolicy": "Never", "containers": [container]}
    path = f"/apis/batch/v1/namespaces/{lab.namespace}/jobs"
    job = {"metadata": {"name": name}, "spec": {"template": {"spec": pod}, **spec}}
    lab.client.call("POST", path, job)
    lab.wait(lambda: "conditions" in lab.client.call("GET", f"{path}/{name}").get("status", {}), 60)
    end = lab.client.call("GET", f"{path}/{name}")["status"]["conditions"][-1]
    pods = [pod for pod in lab.get("pods") if pod["metadata"]["labels"].get("job-name") == name]
    ends = [pod["status"]["containerStatuses"][0]["state"]["terminated"] for pod in pods]
    return end["type"], end["reason"], ends


def test_a_container_leaves_a_message_and_its_variables_are_filled_in(bare: Lab) -> None:
    script = 'printf %s "$1" >/dev/termination-log'
    container = {
        "command": ["sh", "-c", script, "-", "$(GREETING) $(NOBODY) $$(GREETING)"],
        "env": [{"name": "GREETING", "value": "hello"}],
    }

    kind, _, (end,) = run(bare, "greets", container)

    assert (kind, end["message"]) == ("Complete", "hello $(NOBODY) $(GREETING)")


def test_the_end_of_the_log_stands_in_for_a_message_if_the_pod_wants_that(bare: Lab) -> None:
    container = {"command": ["sh", "-c", "echo alas; exit 3"]}
    wanted = {"terminationMessagePolicy": "FallbackToLogsOnError"}

    assert "message" not in run(bare, "silent", container, backoffLimit=0)[2][0]
    assert run(bare, "sighs", container | wanted, backoffLimit=0)[2][0]["message"] == "alas\n"


def test_a_failure_policy_ends_a_job_by_its_exit_code(bare: Lab) -> None:
    codes = {"containerName": "one", "operator": "NotIn", "values": [75]}
    policy = {"podFailurePolicy": {"rules": [{"action": "FailJob", "onExitCodes": codes}]}, "backoffLimit": 1}

    final = run(bare, "final", {"command": ["sh", "-c", "exit 3"]}, **policy)
    again = run(bare, "again", {"command": ["sh", "-c", "exit 75"]}, **policy)

    assert (final[:2], len(final[2])) == (("Failed", "PodFailurePolicy"), 1)
    assert (again[:2], len(again[2])) == (("Failed", "BackoffLimitExceeded"), 2)


def test_our_own_image_runs_this_checkout_with_restic(bare: Lab) -> None:
    container = {
        "image": "registry.example.com/hasteward:0.1.0",
        "command": ["hasteward"],
        "terminationMessagePolicy": "FallbackToLogsOnError",
        "args": ["init", "--backups-path=/tmp/store"],
        "env": [
            {"name": "RESTIC_PASSWORD", "value": "sesame"},
            {"name": "HASTEWARD_SUMMARY", "value": "/dev/termination-log"},
            {"name": "HOME", "value": "/tmp"},
        ],
        "securityContext": {"runAsUser": 65532, "readOnlyRootFilesystem": True},
        "volumeMounts": [{"name": "tmp", "mountPath": "/tmp"}],
    }
    pod = {"metadata": {"name": "own"}, "spec": {"containers": [container], "restartPolicy": "Never"}}
    pod["spec"]["volumes"] = [{"name": "tmp", "emptyDir": {}}]
    container["name"] = "hasteward"
    bare.client.call("POST", f"/api/v1/namespaces/{bare.namespace}/pods", pod)

    bare.wait(lambda: bare.pod("own").get("status", {}).get("phase") in {"Succeeded", "Failed"}, 60)

    end = bare.pod("own")["status"]["containerStatuses"][0]["state"]["terminated"]
    assert (end["exitCode"], '"command":"init"' in end.get("message", "")) == (0, True), str(end)
