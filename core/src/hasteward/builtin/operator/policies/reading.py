"""Read all BackupPolicies, and find that of a cluster."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from datetime import datetime

from hasteward.builtin.operator.policies.kinds import POLICIES
from hasteward.builtin.operator.policies.objects import not_installed, policy_spec
from hasteward.builtin.operator.policies.rules import ClusterPolicy, PolicySpec, cluster_policy
from hasteward.domain.errors import HastewardError
from hasteward.ports.discovery import FoundCluster
from hasteward.ports.kubernetes import ApiNotFound, Kubernetes


@dataclass(frozen=True, slots=True)
class Policies:
    """The valid BackupPolicies by name, and the errors of the others. `unwritten` says why the operator
    cannot write to the objects of clusters and repositories, by their names. `unlisted` says why it cannot
    list clusters, by policy and engine.
    """

    specs: Mapping[str, PolicySpec] = field(default_factory=dict)
    broken: tuple[str, ...] = ()
    unwritten: Mapping[str, str] = field(default_factory=dict)
    created: Mapping[str, datetime] = field(default_factory=dict)
    unlisted: Mapping[tuple[str, str], str] = field(default_factory=dict)

    def of(self, found: FoundCluster) -> ClusterPolicy | None:
        """The policy of a cluster, including its annotations; None if it has none."""
        return cluster_policy(self.specs, found.annotations, str(found.cluster))


def read_policies(kubernetes: Kubernetes) -> Policies:
    """Read all BackupPolicies. Raises InvalidInput if the definition is missing, and the Api* errors."""
    try:
        bodies = kubernetes.list(POLICIES, "")
    except ApiNotFound as error:
        raise not_installed("BackupPolicies") from error
    specs, broken = {}, []
    for body in bodies:
        try:
            specs[str(body["metadata"]["name"])] = policy_spec(body)
        except HastewardError as error:
            broken.append(error.message)
    rows = (row for body in bodies for row in (body.get("status") or {}).get("unwritten") or ())
    metas = (body["metadata"] for body in bodies if body["metadata"].get("creationTimestamp"))
    created = {one["name"]: datetime.fromisoformat(one["creationTimestamp"]) for one in metas}
    unlisted = {
        (body["metadata"]["name"], row["engine"]): row["message"]
        for body in bodies
        for row in (body.get("status") or {}).get("unlisted") or ()
    }
    return Policies(specs, tuple(broken), {row["name"]: row["message"] for row in rows}, created, unlisted)
