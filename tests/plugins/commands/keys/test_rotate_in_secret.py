"""``key rotate`` with the password in a Secret: a real API server, an account with the role of the page."""

from __future__ import annotations

import base64
import os
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pytest
import yaml
from fault_sweep.rest_server import Backend

from hasteward.domain.errors import WrongPassword
from hasteward_lab.lab import Lab
from hasteward_restic.repository import ResticRepository

# A rotation looks for other repositories with the same Secret, if it may.
pytestmark = [pytest.mark.servers, pytest.mark.denied("hasteward-backup", "list backuprepositories")]
PASSWORD = "correct horse battery"
PAGE = Path(__file__).parents[4] / "docs" / "reference" / "repositories.md"
SECRETS = "/api/v1/namespaces/db/secrets"
ROLES = "/apis/rbac.authorization.k8s.io/v1/namespaces/db"
BINDING = {
    "metadata": {"name": "hasteward-password"},
    "roleRef": {"apiGroup": "rbac.authorization.k8s.io", "kind": "Role", "name": "hasteward-password"},
    "subjects": [{"kind": "ServiceAccount", "name": "hasteward-backup", "namespace": "db"}],
}
#: the number of reads and writes of the Secret in one rotation
CALLS = 9


class Cluster:
    """A lab whose account `hasteward-backup` has the role that the page shows."""

    def __init__(self, lab: Lab) -> None:
        self.lab = lab
        self.role = yaml.safe_load(PAGE.read_text(encoding="utf-8").split("```yaml\n")[1].split("```")[0])
        lab.client.call("POST", f"{ROLES}/roles", self.role)
        lab.client.call("POST", f"{ROLES}/rolebindings", BINDING)

    def may(self, *verbs: str) -> None:
        self.role["rules"][0]["verbs"] = list(verbs)
        self.lab.client.call("PUT", f"{ROLES}/roles/hasteward-password", self.role)

    def passwords(self) -> dict[str, str]:
        data = self.lab.client.call("GET", f"{SECRETS}/restic")["data"]
        return {name: base64.b64decode(value).decode() for name, value in data.items()}


@pytest.fixture(scope="module")
def cluster() -> Iterator[Cluster]:
    with Lab.up(members=1, part="bare") as lab:
        yield Cluster(lab)


@pytest.fixture(autouse=True)
def secret(cluster: Cluster) -> Iterator[None]:
    data = {"password": base64.b64encode(PASSWORD.encode()).decode()}
    cluster.lab.client.call("POST", SECRETS, {"metadata": {"name": "restic"}, "data": data})
    cluster.may("get", "update")
    yield
    cluster.lab.clear_faults()
    cluster.lab.client.call("DELETE", f"{SECRETS}/restic")


@pytest.fixture
def backend(location: Path) -> Iterator[Backend]:
    serving = Backend(location)
    yield serving
    serving.stop()


@pytest.fixture
def rotating(cluster: Cluster, backend: Backend, environment: dict[str, str], tmp_path: Path) -> Any:
    """Starts a rotation."""
    options = {
        "backups-path": backend.url,
        "restic-password-secret": "db/restic/password",
        "kubeconfig": cluster.lab.kubeconfig,
        "context": "backup",
    }
    words = ["key", "rotate", "--yes", *(f"--{name}={value}" for name, value in options.items())]
    surroundings = {**os.environ, **environment, "XDG_STATE_HOME": str(tmp_path / "state")}

    def start() -> subprocess.Popen[str]:
        command = [sys.executable, "-m", "hasteward.cli.main", *words]
        return subprocess.Popen(command, env=surroundings, stderr=subprocess.PIPE, text=True)

    return start


@pytest.mark.denied("hasteward-backup", "update secrets")
def test_the_role_to_read_a_password_does_not_replace_it_and_with_update_it_does(
    cluster: Cluster, rotating: Any, location: Path, open_at: Callable[..., ResticRepository]
) -> None:
    cluster.may("get")
    refused = rotating()
    _, said = refused.communicate()
    assert refused.returncode == 4, said
    assert 'resourceNames ["restic"] verbs ["update"]' in said
    assert cluster.passwords() == {"password": PASSWORD}

    cluster.may("get", "update")
    cluster.lab.clear_audit()
    done = rotating()
    _, said = done.communicate()
    assert done.returncode == 0, said
    calls = [one for one in cluster.lab.audit() if one["resource"] == "secrets"]
    assert len(calls) == CALLS, "the sweep below meets each"
    passwords = cluster.passwords()
    assert passwords[next(name for name in passwords if ".old-" in name)] == PASSWORD
    open_at(location, password=passwords["password"]).open()
    with pytest.raises(WrongPassword):
        open_at(location).open()


STORE = {
    "before a key is added": [("POST", "keys", 1)],
    "after a key was added": [("POST", "keys", 1), ("GET", "keys", 1)],
    "before a key is removed": [("DELETE", "keys", 1)],
    "after a key was removed": [("DELETE", "keys", 1), ("DELETE", "locks", 1)],
}


@pytest.mark.long
@pytest.mark.sweep(3)
@pytest.mark.parametrize("step", [*range(1, CALLS + 1), *STORE])
def test_killed_at_any_step_the_secret_opens_the_repository_and_the_next_run_ends_it(
    step: int | str,
    cluster: Cluster,
    rotating: Any,
    backend: Backend,
    location: Path,
    open_at: Callable[..., ResticRepository],
) -> None:
    if isinstance(step, int):
        # The server still executes the request after its client has been killed.
        cluster.lab.add_fault("delay", resource="secrets", nth=step, seconds=1.5)
    else:
        accident = backend.strike(*STORE[step])
    killed = rotating()
    while not (
        cluster.lab.faults()[0]["met"] >= step if isinstance(step, int) else accident.reached.wait(0.05)
    ):
        assert killed.poll() is None, killed.communicate()
        time.sleep(0.02)
    killed.kill()
    killed.communicate()
    backend.calm()
    cluster.lab.clear_faults()
    # A request has no status code until the server has executed it.
    cluster.lab.wait(lambda: all(row["code"] for row in cluster.lab.audit() if row["resource"] == "secrets"))

    open_at(location, password=cluster.passwords()["password"]).open()
    for _ in range(2):
        # After a late kill, the first run finishes that rotation and the second rotates again.
        ended = rotating()
        _, said = ended.communicate()
        assert ended.returncode == 0, said
    open_at(location, password=cluster.passwords()["password"]).open()
    with pytest.raises(WrongPassword):
        open_at(location).open()
