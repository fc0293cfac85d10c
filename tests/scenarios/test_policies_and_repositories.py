"""From an empty repository to a prune by policy, configured only by objects in the cluster."""

from __future__ import annotations

import base64
import json
import subprocess
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from hasteward_lab.lab import Lab

pytestmark = [pytest.mark.servers, pytest.mark.timeout(300)]

CRDS = Path(__file__).parents[2] / "deploy" / "crds"
API = "clinic.hasteward.prplanit.com/v1alpha1"
ON_PG = ("-e", "cnpg", "-c", "pg", "-n", "db")
MAIN = ("--backups-path", "kubernetes:main")


@pytest.fixture
def declared(lab: Lab, hasteward: Any) -> Iterator[Any]:
    """A BackupRepository for a directory that does not exist yet, and a policy for the cluster.

    The command line is given neither path nor password.
    """

    def kubectl(*argv: str, stdin: Any = None) -> None:
        whole = ["kubectl", "--kubeconfig", str(lab.kubeconfig), "--context", "admin", *argv]
        subprocess.run(
            whole, input=stdin and json.dumps(stdin), text=True, check=True, capture_output=True, timeout=60
        )

    password = base64.b64encode(b"in the cluster").decode()
    restic = {
        "repository": str(hasteward.folder / "new"),
        "passwordSecretRef": {"name": "main", "namespace": "db"},
    }
    spec = {
        "backupSchedule": "H 2 * * *",
        "repositories": ["main"],
        "retention": {"keepLast": 1, "keepDaily": 0, "keepWeekly": 0, "keepMonthly": 0},
    }
    kubectl("apply", "--server-side", "-k", str(CRDS))
    for body in (
        {"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "main"}, "data": {"password": password}},
        {
            "apiVersion": API,
            "kind": "BackupRepository",
            "metadata": {"name": "main"},
            "spec": {"restic": restic},
        },
        {"apiVersion": API, "kind": "BackupPolicy", "metadata": {"name": "nightly"}, "spec": spec},
    ):
        kubectl("apply", "--server-side", "-n", "db", "-f", "-", stdin=body)
    kubectl("annotate", "cluster", "pg", "-n", "db", "clinic.hasteward.prplanit.com/policy=nightly")
    for variable in ("HASTEWARD_BACKUPS_PATH", "RESTIC_PASSWORD_FILE"):
        del hasteward.environment[variable]
    yield hasteward
    kubectl("annotate", "cluster", "pg", "-n", "db", "clinic.hasteward.prplanit.com/policy-")
    kubectl("delete", "secret", "main", "-n", "db")
    kubectl("delete", "-k", str(CRDS))


@pytest.mark.long
def test_objects_in_the_cluster_decide_where_backups_go_and_how_many_stay(declared: Any) -> None:
    _, missing = declared.told("backup", *ON_PG, status=10)
    assert "next: hasteward init --backups-path kubernetes:main\n" in missing
    declared.told("init", *MAIN)
    for _ in range(2):
        declared.told("backup", "-c", "pg")
    counts = (f"--keep-{period}=0" for period in ("daily", "weekly", "monthly"))
    _, unconfirmed = declared.told("prune", "-c", "pg", "--keep-last=1", *counts, status=21)
    assert "a repository that only the cluster's policy names" in unconfirmed

    policies, _ = declared.told("get", "policies")
    status, _ = declared.told("get", "status", "-A", status=20)
    pruned, _ = declared.told("prune", "--by-policy", *MAIN)
    repositories, _ = declared.told("get", "repositories")

    assert policies.splitlines()[1].split()[-2:] == ["main", "1"]
    assert "backup in " in status
    assert "no operator has taken over" in status
    assert "Pruned: 1 removed, 1 stays\n" in pruned
    assert repositories.splitlines()[1].split()[0::2][:2] == ["kubernetes:main", "ready"]
