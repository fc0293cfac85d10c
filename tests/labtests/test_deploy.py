"""The API server accepts the manifests in `deploy/`, and they meet PodSecurity ``restricted``."""

from __future__ import annotations

import subprocess
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
import yaml

from hasteward_lab.lab import Lab
from hasteward_monitoring.scheduling.tasks import TaskKind
from hasteward_operator.runners.job_body import JobSettings, job_body

pytestmark = pytest.mark.servers
DEPLOY = Path(__file__).parents[2] / "deploy"
JOB = DEPLOY / "job/hasteward-job.yaml"
#: applied with `-n`, where the database is
FOR_A_NAMESPACE = {"galera", "vault", "namespace"}
PARTS = {"base", "everywhere"}
CLUSTER_SCOPED = {"backuppolicies", "backuprepositories"}
FOLDERS = sorted(path.parent for path in DEPLOY.rglob("kustomization.yaml") if path.parent.name not in PARTS)


@pytest.fixture(scope="module")
def bare() -> Iterator[Lab]:
    with Lab.up(part="bare") as lab:
        # deploy/repository needs the CRDs and the operator's namespace.
        kubectl(lab, "apply", "--server-side", "-k", str(DEPLOY / "crds"))
        kubectl(lab, "apply", "--server-side", "-f", str(DEPLOY / "operator/namespace.yaml"))
        yield lab


def kubectl(lab: Lab, *argv: str) -> str:
    command = ["kubectl", "--kubeconfig", str(lab.kubeconfig), *argv]
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stderr
    return done.stdout


@pytest.mark.long
@pytest.mark.parametrize("folder", FOLDERS, ids=lambda path: str(path.relative_to(DEPLOY)))
def test_every_kustomization_can_be_applied_twice(folder: Path, bare: Lab) -> None:
    here = ["-n", bare.namespace] if folder.name in FOR_A_NAMESPACE else []

    first = kubectl(bare, "apply", "--server-side", "-k", str(folder), *here).splitlines()
    again = kubectl(bare, "apply", "--server-side", "-k", str(folder), *here).splitlines()

    assert first
    assert again == first


@pytest.mark.parametrize(
    ("component", "kinds"),
    [
        ("rbac", ["role", "rolebinding", "serviceaccount"]),
        ("storage", ["persistentvolumeclaim"]),
        ("job", ["job"]),
    ],
)
def test_the_parts_of_the_job_are_chosen_by_their_label(component: str, kinds: list[str], bare: Lab) -> None:
    label = f"app.kubernetes.io/component={component}"

    applied = kubectl(bare, "apply", "--server-side", "-f", str(JOB), "-l", label)

    assert sorted(line.partition("/")[0].partition(".")[0] for line in applied.splitlines()) == kinds


def test_the_job_has_the_rights_of_the_role_for_repairs() -> None:
    (role,) = [one for one in yaml.safe_load_all(JOB.read_text()) if one["kind"] == "Role"]
    rules = yaml.safe_load((DEPLOY / "rbac/repair.yaml").read_text())["rules"]
    for rule in rules:  # a Role cannot grant cluster-scoped resources
        rule["resources"] = [one for one in rule["resources"] if one not in CLUSTER_SCOPED]

    assert role["rules"] == rules


def pods(value: Any) -> Iterator[dict[str, Any]]:
    """The specs of all pods in a manifest."""
    if isinstance(value, dict):
        if "containers" in value:
            yield value
        for one in value.values():
            yield from pods(one)


def shipped() -> Iterator[tuple[str, dict[str, Any]]]:
    for path in sorted(set(DEPLOY.rglob("*.yaml")) - set(DEPLOY.glob("chart/*/*.yaml"))):
        for body in yaml.safe_load_all(path.read_text()):
            yield from ((str(path.relative_to(DEPLOY)), pod) for pod in pods(body))
    body = job_body(JobSettings("a", "b"), TaskKind.BACKUP, ["hasteward"], {"/srv": "claim"}, {})
    yield from (("operator/runners/jobs.py", pod) for pod in pods(body))


def test_every_pod_keeps_to_the_restricted_standard_with_a_read_only_root() -> None:
    found, allowed = list(shipped()), {"emptyDir", "persistentVolumeClaim", "secret"}

    assert len(found) >= 4
    for place, pod in found:
        context = pod["securityContext"]
        assert context["runAsNonRoot"], place
        assert context["runAsUser"], place
        assert context["seccompProfile"] == {"type": "RuntimeDefault"}, place
        for container in pod["containers"]:
            assert container["securityContext"] == {
                "allowPrivilegeEscalation": False,
                "readOnlyRootFilesystem": True,
                "capabilities": {"drop": ["ALL"]},
            }, place
        assert all(allowed & set(one) for one in pod["volumes"]), place
