"""The tool runs with the roles this project ships, and uses no right it was not given."""

from __future__ import annotations

import os
import shutil
import subprocess
import sys
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path

import pytest

from hasteward_lab.api.auth import bootstrap
from hasteward_lab.lab import Lab
from hasteward_lab.repository import write_repository
from hasteward_lab.rights import Difference, compare

pytestmark = pytest.mark.servers

Tool = Callable[..., "subprocess.CompletedProcess[str]"]


CAPTURE = Path(__file__).parents[2] / "scenarios" / "capture_files.py"


@pytest.fixture
def environment(lab: Lab, tmp_path: Path) -> dict[str, str]:
    """A repository of its own."""
    (tmp_path / "password").write_text("secret")
    place = shutil.which("restic") or str(Path.cwd() / ".tools/bin/restic")
    env = {key: value for key, value in os.environ.items() if not key.startswith(("HASTEWARD", "RESTIC"))}
    return env | {
        "PATH": f"{Path(place).parent}:{os.environ['PATH']}",
        "KUBECONFIG": str(lab.kubeconfig),
        "HASTEWARD_BACKUPS_PATH": str(write_repository(tmp_path / "repository", "secret")),
        "RESTIC_PASSWORD_FILE": str(tmp_path / "password"),
        **{f"XDG_{name}_HOME": str(tmp_path / name) for name in ("STATE", "CONFIG", "CACHE")},
    }


@pytest.fixture
def tool(environment: dict[str, str]) -> Tool:
    """Runs hasteward; the first argument is the kubeconfig context."""

    def run(context: str, *argv: str) -> subprocess.CompletedProcess[str]:
        return subprocess.run(
            [sys.executable, "-m", "hasteward.cli.main", *argv],
            env=environment | {"HASTEWARD_CONTEXT": context},
            capture_output=True,
            text=True,
            check=False,
            timeout=120,
        )

    return run


@dataclass(frozen=True)
class Story:
    """Runs commands under each role, to exercise all of its permissions."""

    lab: Lab
    tool: Tool

    def asks_for(self, role: str, *argv: str, code: int = 0) -> None:
        """Run hasteward under a role and assert its exit code."""
        done = self.tool(role, *argv, "-e", "cnpg", "-n", self.lab.namespace)
        assert done.returncode == code, done.stderr

    def lose_everything(self, member: str) -> None:
        """Delete a member's data; stop its server first, or it would write files again."""
        self.lab.fence(member)
        self.lab.wait(lambda: not any(line.startswith("postgres") for line in self.lab.processes(member)))
        self.lab.exec(member, ["sh", "-c", "rm -rf $PGDATA/* $PGDATA/.??*"])
        self.lab.stop(member)
        self.lab.unfence(member)

    def difference(self, role: str) -> Difference:
        """The rights granted against those used, in both directions."""
        return compare(self.lab.audit(), bootstrap.manifests(), role)


@pytest.fixture
def story(lab: Lab, tool: Tool) -> Story:
    lab.clear_audit()
    return Story(lab, tool)


#: Permissions that triage tries but can do without, by the roles that lack them.
TRIED = {"view": {"get pods", "get pods/exec", "create pods/exec", "get pods/log", "get configmaps"}}
#: The roles have these, but the lab binds them in one namespace.
CLUSTER_WIDE = ("list backuppolicies", "list backuprepositories")
#: Only needed for a full primary and a DatabaseRestore, which other tests run under this role.
RARE = {
    "create persistentvolumeclaims",
    "delete persistentvolumeclaims",
    "get databaserestores.clinic.hasteward.prplanit.com",
    "patch databaserestores/status.clinic.hasteward.prplanit.com",
}


@pytest.mark.long
@pytest.mark.timeout(600)
@pytest.mark.denied("hasteward-view")
@pytest.mark.denied("hasteward-backup", *CLUSTER_WIDE)
@pytest.mark.denied("hasteward-repair", *CLUSTER_WIDE)
def test_the_three_roles_are_what_is_used_and_no_more(
    story: Story, environment: dict[str, str], tmp_path: Path
) -> None:
    """Each role runs every command it is meant for, including one on an unknown cluster."""
    here = ("-c", story.lab.cluster)
    lease = f"/apis/coordination.k8s.io/v1/namespaces/{story.lab.namespace}/leases"
    cluster = f"/apis/postgresql.cnpg.io/v1/namespaces/{story.lab.namespace}/clusters/{story.lab.cluster}"
    story.lab.client.call("PATCH", cluster, {"spec": {"backup": {"volumeSnapshot": {"className": "csi"}}}})
    # Without exec the servers cannot be queried, so their health is unknown.
    story.asks_for("view", "triage", *here, code=20)
    for role, second in (("backup", ("backup",)), ("repair", ("restore", "--yes"))):
        for item in story.lab.client.call("GET", lease)["items"]:
            if item["metadata"]["name"].startswith("hasteward"):
                story.lab.client.call("DELETE", f"{lease}/{item['metadata']['name']}")
        # The first run makes the Lease, the second takes it over.
        story.asks_for(role, "backup", *here)
        story.asks_for(role, *second, *here)
        # A native backup creates a Backup object and watches it.
        story.asks_for(role, "backup", "--method", "native", *here)
    made = story.lab.client.call("GET", cluster.replace(f"clusters/{story.lab.cluster}", "backups"))["items"]
    assert [(one["spec"]["method"], one["status"]["phase"]) for one in made] == [
        ("volumeSnapshot", "completed"),
        ("volumeSnapshot", "completed"),
    ]
    story.lab.client.call("PATCH", cluster, {"spec": {"backup": None}})
    # Triage reads the pod's log and the quotas to find why a server is down.
    story.lab.stop("pg-3")
    for role in ("view", "backup", "repair"):
        story.asks_for(role, "triage", *here, code=20)
    # Exporting a capture converts it to a dump, in a pod that the repair role may create.
    captured = [sys.executable, str(CAPTURE), str(story.lab.kubeconfig), "3"]
    subprocess.run(captured, env=environment, check=True, timeout=120)
    story.asks_for("repair", "export", "-i", "3", "-o", str(tmp_path / "pg-3.sql"), *here)
    story.lab.start("pg-3")
    story.lab.wait_ready("pg-3")
    # Reseed one member, then have the operator recreate an empty one.
    story.asks_for("repair", "repair", "--yes", *here, "-i", "3", "--force")
    story.lose_everything("pg-2")
    story.asks_for("repair", "repair", "--yes", *here)
    for role in ("view", "backup", "repair"):
        for kind in ("policies", "repositories"):
            story.tool(role, "get", kind)
        # Clusters are listed when one is not found, and `get status` lists those of all engines.
        story.asks_for(role, "triage", "-c", "nobody", code=3)
        looked = story.tool(role, "get", "status", "-n", story.lab.namespace)
        assert looked.returncode == (20 if role == "view" else 0), looked.stdout + looked.stderr
        assert "not listed" not in looked.stdout
        found = story.difference(role)
        assert {str(right) for right in found.not_granted} == TRIED.get(role, set()), role
        assert {str(right) for right in found.not_used} == (RARE if role == "repair" else set()), role


@pytest.mark.long
@pytest.mark.denied(
    "hasteward-backup", "list clusters", "list mariadbs", "list statefulsets", "list standalonedatabases"
)
def test_doctor_and_get_status_find_the_cluster_with_the_backup_role(lab: Lab, tool: Tool) -> None:
    doctor = tool("backup", "doctor", "-n", lab.namespace)
    status = tool("backup", "get", "status", "-n", lab.namespace)
    everywhere = tool("backup", "get", "status")

    assert doctor.returncode == 0, doctor.stdout
    about = f"cnpg/{lab.namespace}/{lab.cluster}"
    assert f"{about}: CloudNativePG 1." in doctor.stdout
    assert f"{about}: {lab.namespace}/pg-1 has psql, pg_dump\n" in doctor.stdout
    assert f"{about}: every member has space for a restore of everything" in doctor.stdout
    row = [lab.namespace, lab.cluster, "cnpg", "healthy", "3/3", "pg-1"]
    assert (status.returncode, status.stdout.splitlines()[1].split()) == (0, row)
    assert (everywhere.returncode, "hint: give --namespace" in everywhere.stdout) == (4, True)


@pytest.mark.long
def test_a_backup_with_the_view_role_names_the_rule_to_add(lab: Lab, tool: Tool) -> None:
    about = ("-e", "cnpg", "-c", lab.cluster, "-n", lab.namespace)
    done = tool("view", "backup", *about)
    assert done.returncode != 0
    assert "create pods/exec" in done.stderr
