"""The role in the how-to grants what core and the engine declare that they need, and no more."""

from __future__ import annotations

import re
from pathlib import Path
from typing import Any

import pytest
import yaml

from hasteward.domain.capability import Capability, Right
from hasteward.ports.kubernetes import Resource
from hasteward_cnpg.plugin import plugin
from hasteward_cnpg.resources import CLUSTERS
from hasteward_commands.permissions import required_permissions
from hasteward_galera.plugin import plugin as galera
from hasteward_kubernetes.permissions import SCRATCH, missing_permissions
from hasteward_operator.policies.kinds import POLICIES, REPOSITORIES, RESTORES
from hasteward_standalone.plugin import plugin as standalone
from hasteward_testing.kubernetes import FakeKubernetes, Result
from hasteward_vault.plugin import plugin as vault

ROOT = Path(__file__).parents[2]
PAGE = ROOT / "docs" / "operate" / "security.md"


class Bound(FakeKubernetes):
    """An API server that allows only what a role grants."""

    def __init__(self, role: dict[str, Any]) -> None:
        super().__init__(program=lambda _pod, _argv, _stdin: Result())
        self.namespace = role["metadata"]["namespace"]
        self.rules = role["rules"]

    def may(
        self, verb: str, resource: Resource, namespace: str, subresource: str = "", *, name: str = ""
    ) -> bool:
        assert not name, "the role grants no object by its name"
        wanted = f"{resource.plural}/{subresource}" if subresource else resource.plural
        return namespace == self.namespace and any(
            resource.group in rule["apiGroups"] and wanted in rule["resources"] and verb in rule["verbs"]
            for rule in self.rules
        )


@pytest.fixture
def role() -> dict[str, Any]:
    block = re.search(r"^```yaml\n(.*?)^```", PAGE.read_text(encoding="utf-8"), re.MULTILINE | re.DOTALL)
    assert block is not None
    found: dict[str, Any] = yaml.safe_load(block[1])
    return found


NEEDED = required_permissions(
    plugin.info(),
    Capability.TRIAGE,
    Capability.DUMP,
    Capability.RESTORE,
    Capability.NATIVE,
    Capability.EXTRACT,
)
#: Only used to list the existing clusters when the requested one is missing; optional.
TO_HELP = Right("list", CLUSTERS.group, CLUSTERS.plural)


def granted(role: dict[str, Any]) -> set[Right]:
    return {
        Right(verb, group, *resource.split("/"))
        for rule in role["rules"]
        for group in rule["apiGroups"]
        for resource in rule["resources"]
        for verb in rule["verbs"]
    }


def test_the_role_of_the_page_is_what_is_needed(role: dict[str, Any]) -> None:
    assert granted(role) == {*NEEDED, TO_HELP}
    assert missing_permissions(Bound(role), role["metadata"]["namespace"], NEEDED) == []


def test_the_role_for_repairs_is_what_a_repair_and_all_else_needs() -> None:
    shipped = yaml.safe_load((ROOT / "deploy" / "rbac" / "repair.yaml").read_text(encoding="utf-8"))
    needed = required_permissions(plugin.info(), *set(Capability) - {Capability.RECOVER})
    listed = [
        right
        for one in (galera, standalone, vault)
        for right in required_permissions(one.info(), Capability.DISCOVER)
    ]

    policies = {Right("list", one.group, one.plural) for one in (POLICIES, REPOSITORIES)}
    once = {
        Right("get", RESTORES.group, RESTORES.plural),
        Right("patch", RESTORES.group, RESTORES.plural, "status"),
        Right("get", "", "namespaces"),
    }

    assert granted(shipped) == {*needed, *listed, *policies, *once}


def test_the_role_for_recoveries_is_what_they_need_beyond_a_repair() -> None:
    recover, repair = (
        granted(yaml.safe_load((ROOT / "deploy" / "rbac" / name).read_text(encoding="utf-8")))
        for name in ("recover.yaml", "repair.yaml")
    )

    assert recover == set(required_permissions(plugin.info(), Capability.RECOVER)) - repair
    assert {Right(verb, CLUSTERS.group, CLUSTERS.plural) for verb in ("create", "delete")} <= recover


def test_the_role_for_drills_is_what_a_scratch_server_takes() -> None:
    shipped = yaml.safe_load((ROOT / "deploy" / "verify" / "role.yaml").read_text(encoding="utf-8"))

    assert granted(shipped) == set(SCRATCH)


def test_a_role_without_exec_is_not_enough(role: dict[str, Any]) -> None:
    role["rules"] = [rule for rule in role["rules"] if "pods/exec" not in rule["resources"]]

    assert missing_permissions(Bound(role), "db", NEEDED) == ["get pods/exec", "create pods/exec"]
