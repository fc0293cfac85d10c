"""RBAC authorization: a request is allowed if any rule of any binding allows it."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass
from typing import Any

from hasteward_lab.api.auth.identity import User
from hasteward_lab.api.resources import CLUSTER_ROLE_BINDINGS, CLUSTER_ROLES, ROLE_BINDINGS, ROLES
from hasteward_lab.api.store import Store

Object = dict[str, Any]

MASTERS = "system:masters"


@dataclass(frozen=True)
class Attributes:
    """The attributes of a request, for a resource or a non-resource URL."""

    user: User
    verb: str
    group: str = ""
    resource: str = ""
    subresource: str = ""
    namespace: str = ""
    name: str = ""
    path: str = ""

    @property
    def combined(self) -> str:
        """The resource as RBAC rules name it, for example `pods` or `pods/exec`."""
        return f"{self.resource}/{self.subresource}" if self.subresource else self.resource


@dataclass(frozen=True)
class Decision:
    """The result of an authorization; `reason` may be empty."""

    allowed: bool
    reason: str = ""


class Authorizer:
    """Evaluates the roles and bindings that are currently in the store."""

    def __init__(self, store: Store) -> None:
        self._store = store

    def decide(self, wanted: Attributes) -> Decision:
        """Authorize a request. The reason names the binding that allows it, or a role that is missing."""
        if MASTERS in wanted.user.groups:
            return Decision(allowed=True)
        missing_roles: list[str] = []
        for rule, source in self._granted_rules(wanted.user, wanted.namespace, missing_roles):
            if covers(rule, wanted):
                return Decision(allowed=True, reason=f"RBAC: allowed by {source}")
        return Decision(allowed=False, reason=f"RBAC: {missing_roles[0]}" if missing_roles else "")

    def rules(self, user: User, namespace: str) -> list[Object]:
        """Return every rule that applies to a user in a namespace."""
        if MASTERS in user.groups:
            return [EVERYTHING, EVERY_PATH]
        return [rule for rule, _ in self._granted_rules(user, namespace, [])]

    def _granted_rules(
        self, user: User, namespace: str, missing_roles: list[str]
    ) -> Iterator[tuple[Object, str]]:
        """Yield each rule granted to the user, cluster-wide or in the namespace, with its source as text.

        A message is appended to `missing_roles` for each bound role that does not exist.
        """
        for binding in self._store.listing(CLUSTER_ROLE_BINDINGS):
            yield from self._rules_of_binding(binding, "", user, missing_roles)
        if namespace:
            for binding in self._store.listing(ROLE_BINDINGS, namespace):
                yield from self._rules_of_binding(binding, namespace, user, missing_roles)

    def _rules_of_binding(
        self, binding: Object, namespace: str, user: User, missing_roles: list[str]
    ) -> Iterator[tuple[Object, str]]:
        """Yield each rule that a binding grants to the user, with a description of the binding.

        `namespace` is "" for a ClusterRoleBinding. If the bound role does not exist, a message is appended to
        `missing_roles`.
        """
        subjects = binding.get("subjects") or []
        subject = next(
            (candidate for candidate in subjects if _subject_matches(candidate, user, namespace)), None
        )
        if subject is None:
            return
        reference = binding["roleRef"]
        cluster_wide = reference["kind"] == "ClusterRole"
        resource = CLUSTER_ROLES if cluster_wide else ROLES
        role = self._store.find(resource, "" if cluster_wide else namespace, reference["name"])
        if role is None:
            plural = f"{reference['kind'].lower()}.rbac.authorization.k8s.io"
            missing_roles.append(f'{plural} "{reference["name"]}" not found')
            return
        name = binding["metadata"]["name"]
        binding_text = f'RoleBinding "{name}/{namespace}"' if namespace else f'ClusterRoleBinding "{name}"'
        subject_text = f'{subject["kind"]} "{_subject_name(subject, namespace)}"'
        for rule in role.get("rules") or []:
            yield rule, f'{binding_text} of {reference["kind"]} "{reference["name"]}" to {subject_text}'


EVERYTHING: Object = {"apiGroups": ["*"], "resources": ["*"], "verbs": ["*"]}
EVERY_PATH: Object = {"nonResourceURLs": ["*"], "verbs": ["*"]}


def _subject_name(subject: Object, namespace: str) -> str:
    """Format a subject's name for an RBAC message; a service account is `NAME/NAMESPACE`."""
    if subject["kind"] != "ServiceAccount":
        return str(subject["name"])
    return f"{subject['name']}/{subject.get('namespace') or namespace}"


def _subject_matches(subject: Object, user: User, namespace: str) -> bool:
    """Return whether a binding's subject is the user or one of its groups. `namespace` is the binding's."""
    kind, name = subject.get("kind"), subject.get("name", "")
    if kind == "User":
        return bool(user.name == name)
    if kind == "Group":
        return name in user.all_groups
    account_namespace = subject.get("namespace") or namespace
    if kind != "ServiceAccount" or not account_namespace:
        return False
    return user.name == f"system:serviceaccount:{account_namespace}:{name}"


def covers(rule: Object, wanted: Attributes) -> bool:
    """Return whether an RBAC rule allows the request."""
    if not _includes(rule.get("verbs"), wanted.verb):
        return False
    if wanted.path:
        return any(_path_matches(pattern, wanted.path) for pattern in rule.get("nonResourceURLs") or [])
    names = rule.get("resourceNames") or []
    return (
        _includes(rule.get("apiGroups"), wanted.group)
        and any(_resource_matches(resource, wanted) for resource in rule.get("resources") or [])
        and (not names or wanted.name in names)
    )


def _includes(values: list[str] | None, wanted: str) -> bool:
    """Return whether a list in an RBAC rule contains the value or the wildcard."""
    return "*" in (values or ()) or wanted in (values or ())


def _resource_matches(pattern: str, wanted: Attributes) -> bool:
    if pattern in {"*", wanted.combined}:
        return True
    return bool(wanted.subresource) and pattern == f"*/{wanted.subresource}"


def _path_matches(pattern: str, path: str) -> bool:
    if pattern.endswith("*"):
        return path.startswith(pattern[:-1])
    return pattern == path
