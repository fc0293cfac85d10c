"""Snapshots of a lab's objects and files, to detect what a command changed."""

from __future__ import annotations

import copy
import time
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any, Self

from hasteward_lab import kubeconfig
from hasteward_lab.lab import Lab

#: Verbs that change nothing.
_READS = {"get", "list", "watch"}
_GONE_WITHIN = 10.0
#: Creating these resources only asks a question; nothing is stored.
_SELF_REVIEWS = {"selfsubjectaccessreviews", "selfsubjectrulesreviews", "selfsubjectreviews"}
_RBAC_KINDS = {"Role", "ClusterRole", "RoleBinding", "ClusterRoleBinding"}


@dataclass(frozen=True, slots=True)
class Picture:
    """The resourceVersion of every API object and the digest of every file on every PVC."""

    objects: Mapping[str, str]
    files: Mapping[str, str]

    @classmethod
    def of(cls, lab: Lab) -> Self:
        """Take a snapshot. Leases are left out, because leaders renew them constantly."""
        objects = {
            name: row["metadata"]["resourceVersion"]
            for name, row in lab.objects().items()
            if row["kind"] != "Lease"
        }
        return cls(objects, lab.chaos.digests())

    def changed(self, later: Picture) -> list[str]:
        """Return the names of the objects and files that differ in `later`."""
        return [*_differing_keys(self.objects, later.objects), *_differing_keys(self.files, later.files)]


def _differing_keys(before: Mapping[str, str], after: Mapping[str, str]) -> list[str]:
    return sorted(name for name in before.keys() | after.keys() if before.get(name) != after.get(name))


def writes(lab: Lab, context: str) -> list[str]:
    """Return the audit log's write requests by a context's user, including rejected requests."""
    user = kubeconfig.user(context, lab.namespace).name
    return [
        f"{row['verb']} {row['resource']}/{row['subresource']} {row['namespace']}/{row['name']}"
        for row in lab.audit()
        if row["user"] == user
        and row["verb"] not in _READS
        and row["subresource"] != "exec"
        and row["resource"] not in _SELF_REVIEWS
    ]


def execs(lab: Lab, context: str) -> int:
    """Count the execs by a context's user since the audit log was cleared."""
    user = kubeconfig.user(context, lab.namespace).name
    return sum(row["user"] == user and row["subresource"] == "exec" for row in lab.audit())


def ours(lab: Lab) -> dict[str, Any]:
    """Return hasteward's leftovers in a lab: objects (except the Lease), annotations, labels and files."""
    leftovers: dict[str, Any] = {}
    for name, item in lab.objects().items():
        meta = item["metadata"]
        if item["kind"] in {"Pod", "ConfigMap", "Job"} and "hasteward" in meta["name"]:
            leftovers[name] = copy.deepcopy(item)
        tags = meta.get("annotations", {}) | meta.get("labels", {})
        our_tags = {key: value for key, value in tags.items() if "hasteward" in f"{key} {value}"}
        if our_tags and item["kind"] not in {"Secret", "ServiceAccount", "Lease"} | _RBAC_KINDS:
            leftovers[f"{name} metadata"] = our_tags
    return leftovers | {path: "" for path in lab.chaos.digests() if "hasteward" in path}


def nothing_of_ours(lab: Lab) -> None:
    """Assert that there are no leftovers, allowing ten seconds for deleted pods to terminate."""
    deadline = time.monotonic() + _GONE_WITHIN
    leftovers = ours(lab)
    while leftovers and time.monotonic() < deadline:
        time.sleep(0.2)
        leftovers = ours(lab)
    assert leftovers == {}
