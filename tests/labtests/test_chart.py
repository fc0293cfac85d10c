"""The chart gives the objects that kustomize gives, and its values reach them."""

from __future__ import annotations

import json
import shutil
import subprocess
from pathlib import Path
from typing import Any

import pytest
import yaml

from hasteward_operator.policies import objects

pytestmark = [
    pytest.mark.skipif(not shutil.which("helm"), reason="needs helm, which tools/setup fetches"),
]
DEPLOY = Path(__file__).parents[2] / "deploy"
CHART = str(DEPLOY / "chart")
OPERATOR_ALONE = "repository.enabled=false,policy.enabled=false"

#: by kind, namespace and name
Objects = dict[tuple[str, str, str], Any]


def printed(*argv: str) -> Objects:
    done = subprocess.run(argv, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stderr
    found = [one for one in yaml.load_all(done.stdout, yaml.CSafeLoader) if one]
    named = {
        (one["kind"], one["metadata"].get("namespace", ""), one["metadata"]["name"]): one for one in found
    }
    assert len(named) == len(found)
    return named


def chart(*options: str, namespace: str = "hasteward") -> Objects:
    return printed("helm", "template", "hasteward", CHART, "-n", namespace, *options)


def kustomize(folder: str) -> Objects:
    return printed("kubectl", "kustomize", str(DEPLOY / folder))


def without_helm(found: Objects) -> Objects:
    """Take off the annotations that only Helm reads."""
    for one in found.values():
        notes = one["metadata"].pop("annotations", {})
        if others := {name: text for name, text in notes.items() if not name.startswith("helm.sh/")}:
            one["metadata"]["annotations"] = others
    return found


def test_the_chart_gives_the_same_objects_as_kustomize() -> None:
    expected = kustomize("operator") | kustomize("repository")
    del expected["Namespace", "", "hasteward"]  # by --create-namespace
    # kustomize gives a namespace to every kind that it does not know
    repository = expected.pop(("BackupRepository", "hasteward", "local-backups"))
    del repository["metadata"]["namespace"]
    repository["metadata"]["labels"] = {"clinic.hasteward.prplanit.com/operator": "hasteward"}
    expected["BackupRepository", "", "local-backups"] = repository

    assert without_helm(chart("--include-crds", "--set", "policy.enabled=false")) == expected


@pytest.mark.parametrize(
    ("values", "is_guarded"),
    [
        ("repository.passwordSecret=mine", True),
        ("repository.url=s3:https://s3.example.com/backups", True),
        ("repository.url=s3:https://s3.example.com/backups,repository.passwordSecret=mine", False),
        (OPERATOR_ALONE, False),
    ],
)
def test_a_namespace_with_the_backups_or_their_only_password_cannot_be_deleted(
    values: str, is_guarded: bool
) -> None:
    kind = "ValidatingAdmissionPolicy"

    found = chart(
        "--api-versions", f"admissionregistration.k8s.io/v1/{kind}", "--set", values, namespace="ops"
    )

    guards = [found[key]["spec"] for key in found if key[0] == kind]
    rules = [rule for guard in guards for rule in guard["matchConstraints"]["resourceRules"]]
    assert [(rule["operations"], rule["resourceNames"]) for rule in rules] == [
        (["DELETE"], ["ops"])
    ] * is_guarded
    assert ((f"{kind}Binding", "", "hasteward-keeps-ops") in found) == is_guarded


def test_for_one_namespace_it_gives_the_same_objects_with_cluster_roles_of_its_own() -> None:
    found = chart("--set", f"scope=namespace,{OPERATOR_ALONE}", namespace="db")

    for key, expected in kustomize("operator/one-namespace").items():
        kind, namespace, name = key
        if kind == "ClusterRole":
            name = expected["metadata"]["name"] = f"{name}-in-db"
        elif expected.get("roleRef", {}).get("kind") == "ClusterRole":
            expected["roleRef"]["name"] += "-in-db"
        elif kind == "Deployment":
            expected["metadata"]["annotations"] = {"clinic.hasteward.prplanit.com/role-suffix": "-in-db"}
        assert found[kind, namespace, name] == expected


def test_two_releases_for_one_namespace_each_share_no_object_and_refer_to_their_own() -> None:
    shop, blog = (chart("--set", "scope=namespace", namespace=name) for name in ("shop", "blog"))

    assert not shop.keys() & blog.keys()
    assert "blog" not in json.dumps(list(shop.values()))
    for (_, namespace, _), one in shop.items():
        if role := one.get("roleRef"):
            assert (role["kind"], namespace if role["kind"] == "Role" else "", role["name"]) in shop
            assert {subject["namespace"] for subject in one["subjects"]} == {"shop"}
    for kind, name in (("BackupPolicy", "default-in-shop"), ("BackupRepository", "local-backups-in-shop")):
        assert shop[kind, "", name]["metadata"]["labels"] == {
            "clinic.hasteward.prplanit.com/operator": "shop"
        }
    policy = shop["BackupPolicy", "", "default-in-shop"]["spec"]
    assert ("Namespace", "", policy["verifyNamespace"]) in shop
    assert policy["repositories"] == ["local-backups-in-shop"]


def test_the_role_for_recoveries_is_bound_only_in_the_namespaces_that_are_named() -> None:
    def bound(values: str) -> list[tuple[str, str, str, Any]]:
        return [
            (kind, namespace, body["roleRef"]["name"], body["subjects"])
            for (kind, namespace, _), body in chart("--set", values, namespace="db").items()
            if "recover" in body.get("roleRef", {}).get("name", "")
        ]

    jobs = [{"kind": "ServiceAccount", "name": "hasteward-run", "namespace": "db"}]
    assert bound("scope=cluster") == bound("recoverNamespaces=null") == []
    assert bound("recoverNamespaces={a,b}") == [
        ("RoleBinding", namespace, "hasteward-recover", jobs) for namespace in "ab"
    ]
    assert bound("scope=namespace,recoverNamespaces={db}") == [
        ("RoleBinding", "db", "hasteward-recover-in-db", jobs)
    ]
    with pytest.raises(AssertionError, match="the operator does not work in shop"):
        bound("scope=namespace,recoverNamespaces={shop}")


def test_a_policy_without_dumps_needs_no_repository() -> None:
    values = "repository.enabled=false,policy.spec.method=native,policy.spec.nativeVerifySchedule=@weekly"

    spec = objects.policy(chart("--set", values)["BackupPolicy", "", "default"])

    assert (spec.repositories, spec.native_verify_schedule) == ((), "@weekly")


def test_the_values_reach_the_objects(tmp_path: Path) -> None:
    shared = {
        "imagePullSecrets": [{"name": "registry"}],
        "nodeSelector": {"pool": "1"},
        "tolerations": [{"operator": "Exists"}],
    }
    values = shared | {
        "image": {"repository": "registry.example.com/hasteward", "tag": "7", "pullPolicy": "Always"},
        "openShift": True,
        "replicas": 1,
        "args": ["--job-memory=2Gi"],
        "env": [{"name": "A", "value": "b: c"}],
        "resources": {"limits": {"memory": "1Gi"}},
        "podLabels": {"team": "data"},
        "jobLabels": {"identity": "true"},
        "jobAccountAnnotations": {"role": "backups"},
        "repository": {
            "url": "s3:https://s3.example.com/backups",
            "envSecret": "s3",
            "passwordSecret": "mine",
            "spec": {"restic": {"limitUpload": 1_000_000}},
        },
        "policy": {"spec": {"verifySchedule": "never"}},
        "monitoring": {"serviceMonitor": True, "rules": True, "dashboard": True, "labels": {"release": "p"}},
    }
    (tmp_path / "values.json").write_text(json.dumps(values))

    rendered = chart("-f", str(tmp_path / "values.json"), namespace="1234")

    found = {kind: one for (kind, _, _), one in rendered.items()}
    operator, job = (found[kind]["spec"]["template"] for kind in ("Deployment", "Job"))
    for pod in (operator["spec"], job["spec"]):
        assert {name: pod[name] for name in shared} == shared
        assert not {"runAsUser", "runAsGroup", "fsGroup"} & pod["securityContext"].keys()
        container = pod["containers"][0]
        assert container["image"] == "registry.example.com/hasteward:7"
        assert container["imagePullPolicy"] == "Always"
        mounts = ["tmp", "notify"] if pod is operator["spec"] else ["tmp"]
        assert [one["name"] for one in pod["volumes"] + container["volumeMounts"]] == mounts * 2
    container = operator["spec"]["containers"][0]
    assert container["args"] == ["serve", "--job-label=identity=true", "--job-memory=2Gi"]
    assert job["metadata"]["labels"]["identity"] == "true"
    assert container["env"][-1] == {"name": "A", "value": "b: c"}
    assert container["resources"] == {"requests": {"cpu": "50m", "memory": "128Mi"}, **values["resources"]}
    assert (found["Deployment"]["spec"]["replicas"], operator["metadata"]["labels"]["team"]) == (1, "data")
    assert "team" not in found["Deployment"]["spec"]["selector"]["matchLabels"]
    account = rendered["ServiceAccount", "1234", "hasteward-run"]
    assert account["metadata"]["annotations"] == {"role": "backups"}

    assert "PersistentVolumeClaim" not in found
    assert found["BackupRepository"]["spec"]["restic"] == {
        "repository": "s3:https://s3.example.com/backups",
        "passwordSecretRef": {"name": "mine", "namespace": "1234", "key": "password"},
        "envSecretRef": {"name": "s3", "namespace": "1234"},
        "limitUpload": 1_000_000,
    }
    policy = objects.policy(found["BackupPolicy"])
    assert (policy.repositories, policy.verify_schedule) == (("remote-backups",), "never")

    monitor, service = found["ServiceMonitor"], found["Service"]
    assert monitor["metadata"]["labels"]["release"] == "p"
    assert monitor["spec"]["selector"]["matchLabels"] == service["metadata"]["labels"]
    assert service["spec"]["selector"].items() <= operator["metadata"]["labels"].items()
    assert found["PrometheusRule"]["spec"] == yaml.safe_load((DEPLOY / "monitoring/alerts.yaml").read_text())
    assert found["ConfigMap"]["data"] == {
        "hasteward.json": (DEPLOY / "monitoring/dashboard.json").read_text()
    }


@pytest.mark.parametrize(("scope", "suffix"), [("cluster", ""), ("namespace", "-in-hasteward")])
def test_the_rights_of_an_engine_reach_only_the_roles_that_need_them(scope: str, suffix: str) -> None:
    stores = {"apiGroups": ["example.org"], "resources": ["stores"]}
    triage = {"apiGroups": [""], "resources": ["services"], "verbs": ["get"], "resourceNames": ["shop"]}
    jobs = stores | {"verbs": ["update"]}
    expected = chart("--set", f"scope={scope},{OPERATOR_ALONE}")
    for role, rules in {
        "operator": [stores | {"verbs": ["get", "list", "watch", "patch"]}, triage],
        "repair": [stores | {"verbs": ["get", "list"]}, triage, jobs],
        "backup": [stores | {"verbs": ["list"]}],
        "view": [stores | {"verbs": ["list"]}],
    }.items():
        expected["ClusterRole", "", f"hasteward-{role}{suffix}"]["rules"] += rules

    rights = json.dumps({"clusters": [stores], "triage": [triage], "jobs": [jobs]})

    assert (
        chart("--set", f"scope={scope},{OPERATOR_ALONE}", "--set-json", f"engineRights={rights}") == expected
    )


@pytest.mark.parametrize(
    ("values", "complaint"),
    [
        ("repository.ur=s3:x", "'ur'"),
        ("repository.url=/backups", "url"),
        ("repository.claim.size=50", "size"),
        ("engineRights.job={}", "'job'"),
        ("engineRights.clusters[0].resources={stores}", "apiGroups"),
        ("engineRights.jobs[0].apiGroups={apps},engineRights.jobs[0].resources={deployments}", "verbs"),
        ("scope=all", "scope"),
        ("repository.enabled=false", "the policy has no repository"),
    ],
)
def test_a_wrong_value_is_named(values: str, complaint: str) -> None:
    with pytest.raises(AssertionError) as refusal:
        chart("--set", values)

    assert complaint in str(refusal.value).partition("Error:")[2]
