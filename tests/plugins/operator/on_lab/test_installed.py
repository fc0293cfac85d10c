"""The operator as installed from `deploy`: it carries out policies, and needs all its rights."""

from __future__ import annotations

import json
import os
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
import yaml

from hasteward_lab import rights
from hasteward_lab.lab import Lab
from hasteward_lab.rights import Right
from hasteward_lab.state import LabError
from hasteward_operator.policies.kinds import OBJECTS

pytestmark = [pytest.mark.servers, pytest.mark.timeout(900)]
DEPLOY = Path(__file__).parents[4] / "deploy"
OURS = "clinic.hasteward.prplanit.com/"
POLICY = """
apiVersion: clinic.hasteward.prplanit.com/v1alpha1
kind: BackupPolicy
metadata: {name: default}
spec:
  backupSchedule: "* * * * *"
  triageSchedule: "* * * * *"
  mode: repair
  repositories: [local-backups]
"""


#: the repository's volume, in the operator's pod
MOUNT = [
    {"name": "backups", "mountPath": "/backups/restic/local"},
    {"name": "backups", "persistentVolumeClaim": {"claimName": "local-backups"}},
]


@pytest.fixture
def lab() -> Iterator[Lab]:
    """A new lab for each test, because the tests read its whole audit log, or replace the operator."""
    with Lab.up(members=2) as lab:
        yield lab


def kubectl(lab: Lab, *argv: str, stdin: str = "") -> str:
    command = ["kubectl", "--kubeconfig", str(lab.kubeconfig), *argv]
    done = subprocess.run(command, input=stdin, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stderr
    return done.stdout


def annotate(lab: Lab, change: str) -> None:
    kubectl(lab, "annotate", "clusters.postgresql.cnpg.io", lab.cluster, "-n", lab.namespace, OURS + change)


def annotations(lab: Lab) -> dict[str, str]:
    """The annotations of the cluster. Fails if the operator has restarted."""
    pods = json.loads(kubectl(lab, "get", "pods", "-n", "hasteward", "-o", "json"))["items"]
    for pod in pods:
        for status in pod.get("status", {}).get("containerStatuses", []):
            name = pod["metadata"]["name"]
            assert not status["restartCount"], kubectl(lab, "logs", "-n", "hasteward", name, "--previous")
    found: dict[str, str] = lab.cluster_object()["metadata"].get("annotations", {})
    return found


#: rights that the operator does not need in this test
LATER = {
    # other databases
    *(Right("k8s.mariadb.com", "mariadbs", verb) for verb in ("get", "watch", "patch")),
    *(Right("apps", "statefulsets", verb) for verb in ("get", "patch")),
    *(Right("clinic.hasteward.prplanit.com", "standalonedatabases", verb) for verb in ("get", "patch")),
    # to find out why a server does not run
    Right("", "pods/log", "get"),
    Right("", "resourcequotas", "list"),
    # to check the point-in-time recovery of a cluster that has an archive
    Right("barmancloud.cnpg.io", "objectstores", "get"),
    Right("postgresql.cnpg.io", "backups", "list"),
    # to increase the count of an Event
    *(Right("", "events", verb) for verb in ("get", "patch")),
    # to find out why the pod of a Job does not start
    Right("", "events", "list"),
    # to remove old Jobs
    Right("batch", "jobs", "delete"),
    # when there are DatabaseBackups and DatabaseRestores
    *(Right(one.group, one.plural, "delete") for one in OBJECTS),
    *(Right(one.group, f"{one.plural}/status", "patch") for one in OBJECTS),
}


def granted(*roles: str) -> set[Right]:
    """The rights in these roles."""
    return {
        Right(group, resource, verb)
        for role in yaml.safe_load_all((DEPLOY / "operator/base/roles.yaml").read_text())
        if role["metadata"]["name"] in roles
        for rule in role["rules"]
        for group in rule["apiGroups"]
        for resource in rule["resources"]
        for verb in rule["verbs"]
    }


def test_hasteward_is_a_plugin_of_kubectl(lab: Lab) -> None:
    environment = os.environ | {
        "KUBECONFIG": str(lab.kubeconfig),
        "PATH": f"{Path(sys.executable).parent}:{os.environ['PATH']}",
    }
    argv = ["kubectl", "hasteward", "get", "status", "-n", lab.namespace, "-o", "json"]

    done = subprocess.run(argv, env=environment, capture_output=True, text=True, check=False)

    assert done.returncode == 0, done.stderr
    rows = json.loads(done.stdout)["data"]["clusters"]
    assert [(row["cluster"]["name"], row["state"]) for row in rows] == [(lab.cluster, "healthy")]


@pytest.fixture
def installed(lab: Lab) -> None:
    """The operator as the manual installs it, and a policy for the database."""
    password = ["secret", "generic", "restic-password", "-n", "hasteward", "--from-literal=password=x"]
    kubectl(lab, "apply", "--server-side", "-k", str(DEPLOY / "operator"))
    kubectl(lab, "create", *password)
    kubectl(lab, "apply", "--server-side", "-k", str(DEPLOY / "repository"))
    kubectl(lab, "apply", "--server-side", "-f", "-", stdin=POLICY)
    annotate(lab, "policy=default")


def test_a_database_that_names_a_policy_is_backed_up_and_triaged(lab: Lab, installed: None) -> None:
    lab.wait(lambda: {f"{OURS}last-backup", f"{OURS}last-triage-result"} <= annotations(lab).keys(), 400)

    assert annotations(lab)[f"{OURS}last-triage-result"] == "healthy"
    events = kubectl(lab, "get", "events", "-n", lab.namespace)
    assert "BackupSucceeded" in events
    audit = lab.audit()
    ours = granted("hasteward-operator", "hasteward-policies", "hasteward-operator-own")
    assert rights.used(audit, "operator") | LATER == ours
    runs = granted("hasteward-run-policies", "hasteward-run-own") | rights.granted(DEPLOY / "rbac", "repair")
    assert rights.used(audit, "run") <= runs


@pytest.mark.long
def test_the_operator_may_read_the_lease_and_the_journal_of_a_cluster(lab: Lab, installed: None) -> None:
    """A role may grant a right only in another namespace than that of the database."""
    lab.wait(lambda: f"{OURS}last-backup" in annotations(lab), 400)
    replica = next(pod for pod in lab.pods if pod != lab.primary)
    # The Lease is not read while one of the operator's own backups holds it.
    annotate(lab, "backup-schedule=never")
    lab.clear_audit()
    lab.stop(replica)
    try:
        lab.wait(lambda: {"leases", "configmaps"} <= {row["resource"] for row in read_there(lab)}, 240)
    finally:
        lab.start(replica)
        annotate(lab, "backup-schedule-")

    assert not [row for row in read_there(lab) if row["code"] == 403]


def read_there(lab: Lab) -> list[dict[str, Any]]:
    """The requests of the operator for single objects in the namespace of the database."""
    return [
        row
        for row in lab.audit()
        if row["user"].endswith(":hasteward-operator")
        and (row["namespace"], row["verb"]) == (lab.namespace, "get")
    ]


def test_the_operator_also_works_without_jobs(lab: Lab, installed: None) -> None:
    lab.wait(lambda: f"{OURS}last-backup" in annotations(lab), 400)
    # It does not see its predecessor's Jobs; next to one, its backup would fail and wait ten minutes.
    annotate(lab, "backup-schedule=never")
    # The volume is ReadWriteOnce: a late Job or a second replica on another node would never get it.
    kubectl(lab, "patch", "deployment/hasteward-operator", "-n", "hasteward", "-p", '{"spec":{"replicas":0}}')
    lab.wait(lambda: all_ended(lab), 240)
    objects = list(yaml.safe_load_all(kubectl(lab, "kustomize", str(DEPLOY / "operator-inside"))))
    (deployment,) = (one for one in objects if one["kind"] == "Deployment")
    deployment["spec"]["replicas"] = 1
    pod = deployment["spec"]["template"]["spec"]
    pod["containers"][0]["volumeMounts"].append(MOUNT[0])
    pod["volumes"].append(MOUNT[1])
    kubectl(lab, "apply", "--server-side", "--force-conflicts", "-f", "-", stdin=yaml.safe_dump_all(objects))
    lab.wait_ready(timeout=120)
    before = annotations(lab)[f"{OURS}last-backup"]

    annotate(lab, "backup-schedule-")

    try:
        lab.wait(lambda: annotations(lab)[f"{OURS}last-backup"] > before, 240)
    except LabError:
        pytest.fail(kubectl(lab, "get", "events", "-n", lab.namespace))
    assert "configmap/backup-pg-" in kubectl(lab, "get", "configmaps", "-n", "hasteward", "-o", "name")


def all_ended(lab: Lab) -> bool:
    """Whether the earlier operator and all its Jobs have ended."""
    objects = json.loads(kubectl(lab, "get", "jobs,pods", "-n", "hasteward", "-o", "json"))["items"]
    jobs = [one.get("status", {}).get("conditions") for one in objects if one["kind"] == "Job"]
    phases = {pod["status"]["phase"] for pod in objects if pod["kind"] == "Pod"}
    return all(jobs) and phases <= {"Succeeded", "Failed"}
