"""The manual's installations with Helm and with kustomize, one after the other."""

from __future__ import annotations

import json
import os
import subprocess
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

import pytest
from pages import steps

from hasteward_lab.lab import Lab

pytestmark = [pytest.mark.servers, pytest.mark.timeout(600)]
ROOT = Path(__file__).parents[2]
PAGE = "docs/operate/operator-install.md"
#: The operator and the repository have other tests.
IDLE = "--set replicas=0,repository.enabled=false,policy.enabled=false"
INSTALL = f"helm install hasteward deploy/chart -n hasteward --create-namespace {IDLE}"
UPGRADE = "helm upgrade hasteward deploy/chart -n hasteward --reset-then-reuse-values"
UNINSTALL = "helm uninstall hasteward -n hasteward"
PARTS = (
    "kubectl apply -k deploy/verify",
    "kubectl apply -k deploy/rbac",
    "kubectl apply --server-side -k deploy/crds",
)
ENGINE = '--set-json \'engineRights.clusters=[{"apiGroups": ["example.org"], "resources": ["stores"]}]\''


@dataclass(frozen=True)
class Checkout:
    """A shell in the checkout, for a cluster."""

    lab: Lab

    def run(self, *commands: str, fails: bool = False) -> str:
        """Run the commands until one fails. Return their output, or their errors if one has to fail."""
        environment = os.environ | {"KUBECONFIG": str(self.lab.kubeconfig)}
        argv = ["sh", "-ec", "\n".join(commands)]
        done = subprocess.run(argv, cwd=ROOT, env=environment, capture_output=True, text=True, check=False)
        assert bool(done.returncode) == fails, done.stderr
        return done.stderr if fails else done.stdout

    def uids(self, *folders: str) -> dict[str, str]:
        """Return the uid of each object of these folders of `deploy`. Fails if one is missing."""
        uids = {}
        for folder in folders:
            for body in json.loads(self.run(f"kubectl get -k deploy/{folder} -o json"))["items"]:
                uids[f"{body['kind']} {body['metadata']['name']}"] = body["metadata"]["uid"]
        return uids

    def secrets_of(self, account: str, namespace: str) -> list[str]:
        """Return the Secrets that the namespace's Roles name for a service account of the operator."""
        bindings = json.loads(self.run(f"kubectl get rolebindings -n {namespace} -o json"))["items"]
        roles = [
            binding["roleRef"]["name"]
            for binding in bindings
            for subject in binding["subjects"]
            if (subject.get("namespace"), subject["name"]) == ("hasteward", account)
        ]
        names = "{.rules[*].resourceNames[*]}"
        return self.run(
            *(f"kubectl get role {role} -n {namespace} -o jsonpath='{names} '" for role in roles)
        ).split()

    def resources_of(self, role: str) -> list[str]:
        return self.run(f"kubectl get clusterrole {role} -o jsonpath='{{.rules[*].resources[*]}}'").split()


@pytest.fixture
def checkout() -> Iterator[Checkout]:
    """The cluster has nothing of hasteward."""
    with Lab.up(part="bare", members=1) as lab:
        made = Checkout(lab)
        made.run("kubectl delete -k deploy/rbac")
        yield made


def commands(heading: str) -> list[str]:
    """Return the commands of a section of the page."""
    section = (ROOT / PAGE).read_text().partition(f"# {heading}\n")[2].partition("\n#")[0]
    found = [step.command for step in steps(section)]
    assert found, heading
    return found


@pytest.mark.parametrize("order", [(*PARTS, INSTALL), (INSTALL, *PARTS)], ids=["helm-last", "helm-first"])
def test_what_kustomize_has_applied_outlives_a_release(checkout: Checkout, order: tuple[str, ...]) -> None:
    checkout.run(*order)
    before = checkout.uids("verify", "rbac", "crds")

    checkout.run(UPGRADE, "helm rollback hasteward -n hasteward", UNINSTALL)

    assert checkout.uids("verify", "rbac", "crds") == before
    assert not checkout.run("kubectl get clusterrolebindings -l app.kubernetes.io/name=hasteward -o name")
    checkout.run(INSTALL)


@pytest.mark.long
def test_the_default_values_install_after_kustomize_and_beside_an_operator_for_one_namespace(
    checkout: Checkout,
) -> None:
    checkout.run(*PARTS, "kubectl apply --server-side -k deploy/operator/one-namespace")
    before = checkout.uids("verify", "rbac", "operator/one-namespace")

    checkout.run("helm install hasteward deploy/chart -n hasteward --create-namespace --set replicas=0")
    checkout.run(f"helm install shop deploy/chart -n shop --create-namespace --set scope=namespace {IDLE}")
    checkout.run(UNINSTALL, "helm uninstall shop -n shop")

    assert checkout.uids("verify", "rbac", "operator/one-namespace") == before


def test_a_role_of_kustomize_that_lacks_a_rule_is_not_used_until_helm_may_take_it(checkout: Checkout) -> None:
    checkout.run(*PARTS, INSTALL)

    assert "exists and cannot be imported" in checkout.run(f"{UPGRADE} {ENGINE}", fails=True)
    checkout.run(f"{UPGRADE} {ENGINE} --take-ownership --force-conflicts")
    assert "stores" in checkout.resources_of("hasteward-repair")

    checkout.run("kubectl apply -k deploy/rbac")
    assert "stores" not in checkout.resources_of("hasteward-repair")
    checkout.run(f"{UPGRADE} --take-ownership --force-conflicts")
    assert "stores" in checkout.resources_of("hasteward-repair")


def test_an_upgrade_from_0_2_2_deletes_nothing_that_kustomize_has_made(checkout: Checkout) -> None:
    checkout.run(INSTALL.replace("deploy/chart", "tests/compatibility/9a6f843c/chart.tgz"))
    # These are still a part of the release, but no longer have its annotations.
    # Deleting the namespace may remove its roles before kubectl gets to them.
    checkout.run(
        "kubectl delete -k deploy/verify --ignore-not-found", "kubectl delete clusterrole hasteward-view"
    )
    checkout.run("kubectl apply -k deploy/verify", "kubectl apply -k deploy/rbac")
    checkout.run("helm show crds deploy/chart | kubectl apply --server-side --force-conflicts -f -")
    before = checkout.uids("verify", "rbac")

    checkout.run(UPGRADE, UPGRADE, UNINSTALL)

    assert checkout.uids("verify", "rbac") == before


# An operator that is uninstalled loses its bindings before its pods have ended.
@pytest.mark.denied("hasteward-operator")
def test_the_operator_moves_from_kustomize_to_helm_and_back(checkout: Checkout) -> None:
    checkout.run(*PARTS, *commands("Install with kustomize"))
    kept = "kubectl get -n hasteward secret/restic-password pvc/local-backups br/local-backups"
    kept += " -o jsonpath={..uid}"
    before = (checkout.run(kept), checkout.uids("verify", "rbac", "crds"))

    checkout.run(*commands("From kustomize to Helm"))
    # Helm has taken the roles too, and so can change them.
    checkout.run(f"{UPGRADE} {ENGINE} --force-conflicts")
    checkout.run(*commands("From Helm to kustomize"))

    assert (checkout.run(kept), checkout.uids("verify", "rbac", "crds")) == before
    assert "stores" not in checkout.resources_of("hasteward-repair")
    checkout.run("kubectl get -k deploy/operator")


def test_the_roles_of_the_page_open_the_secrets_of_the_operators_examples(checkout: Checkout) -> None:
    namespaces = (
        f"kubectl get namespace {name} || kubectl create namespace {name}" for name in ("db", "vault")
    )
    grants = [command for command in commands("Galera and Vault") if " annotate " not in command]
    checkout.run(INSTALL, *namespaces, "kubectl apply -k deploy/vault -n vault", *grants)

    for account in ("hasteward-operator", "hasteward-run"):
        assert checkout.secrets_of(account, "db") == ["mariadb", "mariadb-root"]
        assert checkout.secrets_of(account, "vault") == ["hasteward-vault"]
