"""The life of a release: what an upgrade, a rollback and an uninstall leave as it is."""

from __future__ import annotations

import json
import os
import shutil
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest

from hasteward_lab.lab import Lab

pytestmark = [
    pytest.mark.servers,
    pytest.mark.timeout(600),
    pytest.mark.skipif(not shutil.which("helm"), reason="needs helm, which tools/setup fetches"),
]
CHART = str(Path(__file__).parents[2] / "deploy/chart")
#: the operator itself has other tests
RELEASE = ("hasteward", CHART, "--set", "replicas=0")
KEPT = ("secret/restic-password", "pvc/local-backups", "br/local-backups", "bp/default")


@pytest.fixture(scope="module")
def lab() -> Iterator[Lab]:
    with Lab.up(members=1) as lab:
        yield lab


def run(lab: Lab, *argv: str, fails: bool = False) -> str:
    """The output of a command, or its error if it has to fail."""
    environment = os.environ | {"KUBECONFIG": str(lab.kubeconfig)}
    command = [*argv, "-n", "hasteward"]
    done = subprocess.run(command, env=environment, capture_output=True, text=True, check=False)
    assert bool(done.returncode) == fails, done.stderr
    return done.stderr if fails else done.stdout


def kept(lab: Lab) -> list[tuple[str, object]]:
    items = json.loads(run(lab, "kubectl", "get", *KEPT, "-o", "json"))["items"]
    return [(one["metadata"]["uid"], one.get("data")) for one in items]


def test_the_password_the_claim_and_the_custom_resources_outlive_a_release(lab: Lab) -> None:
    run(lab, "helm", "install", *RELEASE, "--create-namespace")
    first = kept(lab)
    counted = ("--subresource=status", "--type=merge", "-p", '{"status": {"snapshotCount": 0}}')
    run(lab, "kubectl", "patch", "br/local-backups", *counted)

    run(lab, "helm", "upgrade", *RELEASE)
    assert "kind: Job" not in run(lab, "helm", "get", "hooks", "hasteward")
    run(lab, "helm", "rollback", "hasteward", "1")
    run(lab, "helm", "uninstall", "hasteward")
    assert not run(lab, "kubectl", "get", "deployments", "-o", "name")
    # Its Job opens the repository that the first one has created.
    run(lab, "helm", "install", *RELEASE)

    assert kept(lab) == first

    run(lab, "kubectl", "delete", "secret/restic-password")
    assert "the Secret restic-password is missing" in run(lab, "helm", "upgrade", *RELEASE, fails=True)
    run(lab, "helm", "uninstall", "hasteward")
    assert "the Secret restic-password is missing" in run(lab, "helm", "install", *RELEASE, fails=True)

    definition = "crd/backuppolicies.clinic.hasteward.prplanit.com"
    run(lab, "kubectl", "label", definition, "app.kubernetes.io/version-")
    own = ("--set", "repository.passwordSecret=mine", "--skip-crds")
    assert "is of hasteward 0.1.0; first run" in run(lab, "helm", "install", *RELEASE, *own, fails=True)
