"""A tenant without exec backs up and restores a real database, through the operator of `deploy`."""

from __future__ import annotations

import json
import subprocess
from collections.abc import Callable, Iterator
from datetime import datetime
from pathlib import Path
from typing import Any

import pytest

from hasteward_lab import rights
from hasteward_lab.lab import Lab
from hasteward_lab.postgres.archived import archive_folder, archived_lab
from hasteward_lab.state import LabError
from hasteward_operator.policies.kinds import GROUP, VERSION

pytestmark = [pytest.mark.servers, pytest.mark.timeout(900)]
DEPLOY = Path(__file__).parents[4] / "deploy"
OWN = ("-n", "hasteward")


class Tenant:
    """The lab's account `hasteward-view`, with the roles for tenants."""

    def __init__(self, lab: Lab) -> None:
        self.lab, self._token = lab, lab.state.load_config().tokens["view"]

    def admin(self, *argv: str, stdin: str = "") -> str:
        command = ["kubectl", "--kubeconfig", str(self.lab.kubeconfig), *argv]
        done = subprocess.run(command, input=stdin, capture_output=True, text=True, check=False)
        assert done.returncode == 0, done.stderr
        return done.stdout

    def call(self, method: str, path: str, body: Any = None) -> Any:
        whole = f"/apis/{GROUP}/{VERSION}/namespaces/{self.lab.namespace}/{path}"
        return self.lab.client.call(method, whole, body, token=self._token)

    def create(self, kind: str, name: str, **spec: Any) -> None:
        body = {"apiVersion": f"{GROUP}/{VERSION}", "kind": kind, "metadata": {"name": name}}
        self.call("POST", f"{kind.lower()}s", body | {"spec": {"cluster": self.lab.cluster} | spec})

    def until(self, name: str, *phases: str, plural: str = "databaserestores") -> dict[str, Any]:
        """The status in one of these phases."""

        def status() -> dict[str, Any]:
            return dict(self.call("GET", f"{plural}/{name}").get("status") or {})

        self.lab.wait(lambda: status().get("phase") in {*phases, "Succeeded", "Failed"}, 400)
        assert status()["phase"] in phases, status()
        return status()

    def confirm(self, name: str) -> None:
        token = self.until(name, "AwaitingConfirmation")["token"]
        body = self.call("GET", f"databaserestores/{name}")
        self.call("PUT", f"databaserestores/{name}", body | {"spec": body["spec"] | {"confirm": token}})

    def sql(self, text: str) -> str:
        return self.lab.psql(self.lab.primary, text, "app").strip()

    def swaps(self) -> int:
        return int(self.sql("SELECT count(*) FROM pg_database WHERE datname LIKE 'hasteward_old_%'"))


def installed(lab: Lab) -> Tenant:
    """The operator, a policy, and the table `orders` with three rows."""
    tenant, here = Tenant(lab), ("-n", lab.namespace)
    policy = {"apiVersion": f"{GROUP}/{VERSION}", "kind": "BackupPolicy", "metadata": {"name": "default"}}
    tenant.admin("apply", "--server-side", "-k", str(DEPLOY / "operator"))
    tenant.admin("create", "secret", "generic", "restic-password", *OWN, "--from-literal=password=x")
    tenant.admin("apply", "--server-side", "-k", str(DEPLOY / "repository"))
    spec = {"repositories": ["local-backups"], "pruneSchedule": ""}
    tenant.admin("create", "-f", "-", stdin=json.dumps(policy | {"spec": spec}))
    tenant.admin("annotate", "clusters.postgresql.cnpg.io", lab.cluster, *here, f"{GROUP}/policy=default")
    for role in ("hasteward-tenant-backup", "hasteward-tenant-restore"):
        account = f"--serviceaccount={lab.namespace}:hasteward-view"
        tenant.admin("create", "rolebinding", role, *here, f"--clusterrole={role}", account)
    tenant.sql("CREATE TABLE orders AS SELECT generate_series(1, 3) AS id; ALTER TABLE orders OWNER TO app")
    return tenant


@pytest.fixture(scope="module")
def tenant() -> Iterator[Tenant]:
    """The database has a backup, in which `orders` has three rows."""
    with Lab.up(members=1) as lab:
        tenant = installed(lab)
        tenant.create("DatabaseBackup", "first")
        tenant.until("first", "Succeeded", plural="databasebackups")
        yield tenant


@pytest.mark.denied("hasteward-view", "update databaserestores/status")
def test_a_tenant_restores_after_an_accident_and_kubectl_shows_it(tenant: Tenant) -> None:
    here = ("-n", tenant.lab.namespace)
    earlier_swaps = tenant.swaps()
    tenant.sql("DELETE FROM orders")

    tenant.create("DatabaseRestore", "back", databases=["app"])
    tenant.admin("wait", *here, "dbr/back", "--for=condition=Planned", "--timeout=300s")
    assert tenant.sql("SELECT count(*) FROM orders") == "0"
    tenant.confirm("back")
    done = tenant.until("back", "Succeeded")

    assert (tenant.sql("SELECT count(*) FROM orders"), tenant.swaps()) == ("3", earlier_swaps + 1)
    assert tenant.admin("get", *here, "dbb", "--no-headers").split()[2:4] == ["Succeeded", done["snapshot"]]
    assert "AwaitingConfirmation" in tenant.admin("get", *here, "events")
    assert (
        done["snapshot"][:8]
        in tenant.lab.cluster_object()["metadata"]["annotations"][f"{GROUP}/recent-backups"]
    )
    with pytest.raises(LabError, match="databaserestores/status"):
        tenant.call("PUT", "databaserestores/back/status", tenant.call("GET", "databaserestores/back"))


@pytest.mark.long
def test_a_tenant_undoes_a_restore(tenant: Tenant) -> None:
    tenant.sql("DELETE FROM orders")
    tenant.create("DatabaseRestore", "mistake")
    tenant.confirm("mistake")

    tenant.create("DatabaseRestore", "undo", undo=tenant.until("mistake", "Succeeded")["run"])
    tenant.confirm("undo")

    tenant.until("undo", "Succeeded")
    assert tenant.sql("SELECT count(*) FROM orders") == "0"


def running(tenant: Tenant, prefix: str) -> list[str]:
    pods = tenant.lab.client.call("GET", "/api/v1/namespaces/hasteward/pods")["items"]
    names = (one["metadata"]["name"] for one in pods if one.get("status", {}).get("phase") == "Running")
    return [name for name in names if name.startswith(prefix)]


def holds_the_lease(tenant: Tenant, _name: str) -> bool:
    path = f"/apis/coordination.k8s.io/v1/namespaces/{tenant.lab.namespace}/leases"
    leases = tenant.lab.client.call("GET", path)["items"]
    return any(one["spec"].get("holderIdentity") for one in leases if "hasteward" in one["metadata"]["name"])


STEPS: dict[str, Callable[[Tenant, str], bool]] = {
    "planning": lambda tenant, _: bool(running(tenant, "plan-")),
    "starting": lambda tenant, _: bool(running(tenant, "restore-")),
    "loading": holds_the_lease,
    "swapping": lambda tenant, name: "run" in tenant.call("GET", f"databaserestores/{name}")["status"],
}


@pytest.mark.long
@pytest.mark.sweep(1)
@pytest.mark.parametrize("victim", ["operator", "job"])
@pytest.mark.parametrize("step", STEPS)
def test_killed_at_a_step_it_swaps_once_or_says_that_it_may_have(
    tenant: Tenant, victim: str, step: str
) -> None:
    name, before = f"{victim}-{step}", tenant.swaps()
    tenant.sql("DELETE FROM orders")
    tenant.create("DatabaseRestore", name, databases=["app"])
    if step != "planning":
        tenant.confirm(name)
    tenant.lab.wait(lambda: STEPS[step](tenant, name), 300)
    job = "plan-" if step == "planning" else "restore-"
    for pod in running(tenant, "hasteward-operator" if victim == "operator" else job):
        tenant.lab.client.call("DELETE", f"/api/v1/namespaces/hasteward/pods/{pod}?gracePeriodSeconds=0")
    if step == "planning":
        tenant.confirm(name)

    status = tenant.until(name, "Succeeded", "Failed")

    end = (tenant.swaps() - before, tenant.sql("SELECT count(*) FROM orders"))
    if status["phase"] == "Succeeded":
        assert end == (1, "3")
    else:
        assert (victim, "may be live" in status["message"]) == ("job", True), status
        assert end in {(0, "0"), (1, "3")}


@pytest.fixture
def archived() -> Iterator[Tenant]:
    with archived_lab(plugin=True) as lab:
        tenant = installed(lab)
        tenant.admin("wait", *OWN, "jobs", "--all", "--for=condition=Complete", "--timeout=300s")
        yield tenant


def allow_recoveries(tenant: Tenant) -> None:
    """By the command in the role's own file."""
    command = (DEPLOY / "rbac/recover.yaml").read_text().partition("kubectl ")[2].splitlines()[0]
    tenant.admin(*command.split())


def clusters(tenant: Tenant) -> list[str]:
    names = "-o=jsonpath={.items[*].metadata.name}"
    return tenant.admin("get", "clusters.postgresql.cnpg.io", "-A", names).split()


@pytest.mark.long
def test_a_tenant_restores_a_moment_with_the_role_for_that_and_uses_all_of_it(archived: Tenant) -> None:
    tenant, lab = archived, archived.lab
    moment = datetime.fromisoformat(tenant.sql("SELECT clock_timestamp()"))
    tenant.sql("DROP TABLE orders")
    tenant.create("DatabaseRestore", "early", databases=["app"], at=moment.isoformat())
    assert "needs the role hasteward-recover in db" in tenant.until("early", "Failed")["message"]
    allow_recoveries(tenant)

    tenant.create("DatabaseRestore", "back", databases=["app"], at=moment.isoformat())
    tenant.confirm("back")
    done = tenant.until("back", "Succeeded")

    assert (tenant.sql("SELECT count(*) FROM orders"), tenant.swaps(), clusters(tenant)) == ("3", 1, ["pg"])
    assert datetime.fromisoformat(done["lastCommit"]) <= moment < datetime.fromisoformat(done["expires"])
    assert done.keys() >= {"snapshot", "lastCommitPosition"}
    there = [row for row in lab.audit() if row["namespace"] == lab.namespace]
    repair, recover = (rights.granted(DEPLOY / "rbac", role) for role in ("repair", "recover"))
    assert rights.used(there, "run") - repair == recover


@pytest.mark.long
def test_a_native_verify_outlives_its_pod_and_no_policy_takes_its_scratch_cluster(archived: Tenant) -> None:
    tenant, lab = archived, archived.lab
    allow_recoveries(tenant)
    (hold := archive_folder(lab) / "hold").touch()
    change = {"spec": {"repositories": None, "nativeVerifySchedule": "* * * * *"}}
    tenant.admin("patch", "backuppolicy", "default", "--type=merge", "-p", json.dumps(change))
    lab.wait(lambda: len(clusters(tenant)) == 2, 300)
    (first,) = set(clusters(tenant)) - {"pg"}

    tenant.admin("delete", "pod", *OWN, *running(tenant, "native-verify-"))
    lab.wait(lambda: first not in clusters(tenant), 120)
    hold.unlink()

    lab.wait(lambda: f"{GROUP}/last-native-verify" in lab.cluster_object()["metadata"]["annotations"], 400)
    assert f"{GROUP}/last-verify" not in lab.cluster_object()["metadata"]["annotations"]
    touched = {row["name"] for row in lab.audit() if row["user"].endswith(":hasteward-operator")}
    assert ("pg" in touched, first in touched) == (True, False)
