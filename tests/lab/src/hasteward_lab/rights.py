"""Compares the permissions that a role grants with those that the audit log shows as used."""

from __future__ import annotations

import itertools
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import yaml

# Every authenticated user may create these; our roles need not grant them.
_SELF_REVIEWS = {"selfsubjectaccessreviews", "selfsubjectrulesreviews", "selfsubjectreviews"}
_STREAMS = {"pods/exec", "pods/attach", "pods/portforward"}


@dataclass(frozen=True, order=True)
class Right:
    """One verb on one resource, as a rule names it."""

    group: str
    resource: str
    verb: str

    def __str__(self) -> str:
        return f"{self.verb} {self.resource}{'.' + self.group if self.group else ''}"


@dataclass(frozen=True)
class Difference:
    """The privileges that were used without being granted, or granted without being used."""

    not_granted: frozenset[Right]
    not_used: frozenset[Right]

    def __bool__(self) -> bool:
        return bool(self.not_granted or self.not_used)

    def __str__(self) -> str:
        lines = [f"used, not granted: {right}" for right in sorted(self.not_granted)]
        lines += [f"granted, not used: {right}" for right in sorted(self.not_used)]
        return "\n".join(lines)


def granted(folder: Path, role: str) -> frozenset[Right]:
    """Return the privileges of a role in `deploy/rbac`: `view`, `backup` or `repair`."""
    rules = yaml.safe_load((folder / f"{role}.yaml").read_text(encoding="utf-8"))["rules"]
    privileges = set()
    for rule in rules:
        for group, resource, verb in itertools.product(rule["apiGroups"], rule["resources"], rule["verbs"]):
            privileges.add(Right(group, resource, verb))
    return frozenset(privileges)


def used(audit: Iterable[Mapping[str, Any]], role: str) -> frozenset[Right]:
    """Return the privileges that a role's service account used in any namespace, even in denied calls."""
    privileges = set()
    for call in audit:
        if not call["user"].endswith(f":hasteward-{role}") or call["resource"] in _SELF_REVIEWS:
            continue
        suffix = f"/{call['subresource']}" if call["subresource"] else ""
        resource = f"{call['resource']}{suffix}"
        privileges.add(Right(call["group"], resource, call["verb"]))
        if resource in _STREAMS and call["verb"] == "get":
            # A WebSocket is authorized twice: as `get` and as `create`.
            privileges.add(Right(call["group"], resource, "create"))
    return frozenset(privileges)


def compare(audit: Iterable[Mapping[str, Any]], folder: Path, role: str) -> Difference:
    """Compare the audit log of a test suite with a shipped role, in both directions."""
    allowed = granted(folder, role)
    needed = used(audit, role)
    return Difference(not_granted=needed - allowed, not_used=allowed - needed)
