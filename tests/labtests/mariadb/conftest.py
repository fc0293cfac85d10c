"""A Galera cluster for tests that disturb its operator."""

from __future__ import annotations

import os
import subprocess
from collections.abc import Callable, Iterator

import pytest

from hasteward_lab.lab import Lab
from hasteward_lab.mariadb import hand
from hasteward_lab.mariadb.names import AGENT_PORT
from hasteward_lab.state import LabError


class Site:
    """A lab with the queries that these tests need."""

    def __init__(self, lab: Lab) -> None:
        self.lab = lab

    def shell(self, pod: str, script: str) -> str:
        """Run a shell script in a pod."""
        done = self.lab.exec(pod, ["bash", "-c", script])
        assert done.returncode == 0, done.stderr.decode()
        return done.stdout.decode().strip()

    def kubectl(self, *argv: str) -> subprocess.CompletedProcess[str]:
        """Run kubectl to its end."""
        env = {"PATH": os.environ["PATH"], "HOME": str(self.lab.state.root)}
        env["KUBECONFIG"] = str(self.lab.kubeconfig)
        return subprocess.run(
            ["kubectl", *argv], env=env, capture_output=True, text=True, check=False, timeout=30
        )

    def http(self, source: str, host: str, port: int, request: str, *, shown: str = "") -> tuple[int, str]:
        """Send an HTTP request from a pod, with `shown` as Authorization header; returns status and body.

        The agent's API port requires the members' client certificate; its probe port is plain HTTP.
        """
        heads = f"HTTP/1.0\\r\\nHost: a\\r\\nAuthorization: {shown}\\r\\n\\r\\n"
        pki = "cafile=/etc/pki/ca.crt,cert=/etc/pki/client.crt,key=/etc/pki/client.key,verify=0"
        there = f"OPENSSL:{host}:{port},{pki}" if port == AGENT_PORT else f"TCP:{host}:{port}"
        script = f"printf '{request} {heads}' | socat -,ignoreeof '{there}'"
        head, _, body = self.shell(source, script).partition("\r\n\r\n")
        return int(head.split(" ", 2)[1]), body

    def token(self, namespace: str, account: str) -> str:
        """An Authorization header for a service account."""
        path = f"/api/v1/namespaces/{namespace}/serviceaccounts/{account}/token"
        return "Bearer " + str(self.lab.client.call("POST", path, {})["status"]["token"])

    def events(self) -> list[str]:
        """The reasons of the operator's events."""
        return [row["reason"] for row in self.lab.get("events") if row["involvedObject"]["kind"] == "MariaDB"]

    def refused(self, call: Callable[[], object]) -> str:
        """Assert that the API rejects a call, and return its message."""
        with pytest.raises(LabError) as caught:
            call()
        return str(caught.value)

    def patch(self, spec: dict[str, object]) -> object:
        """Merge something into the MariaDB's spec."""
        return self.lab.client.call("PATCH", self.lab.cluster_path, {"spec": spec})

    def stateful_set(self) -> dict[str, object]:
        """The StatefulSet's spec."""
        path = f"/apis/apps/v1/namespaces/{self.lab.namespace}/statefulsets/{self.lab.cluster}"
        found: dict[str, object] = self.lab.client.call("GET", path)["spec"]
        return found


@pytest.fixture(scope="module")
def shared() -> Iterator[Site]:
    """One cluster per file."""
    with hand.well(spec={"livenessProbe": {"failureThreshold": 30}}) as lab:
        yield Site(lab)


@pytest.fixture
def site(shared: Site) -> Site:
    """The file's cluster, healthy before each test."""
    hand.healthy(shared.lab)
    return shared


@pytest.fixture
def site_of() -> Callable[[Lab], Site]:
    """Wraps a lab in a `Site`, for tests that need their own cluster."""
    return Site
