"""Read all BackupPolicies, and find the policy of a cluster."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from datetime import datetime

from hasteward.domain.errors import HastewardError
from hasteward.ports.discovery import FoundCluster
from hasteward.ports.kubernetes import ApiNotFound, Kubernetes
from hasteward_operator.policies.kinds import POLICIES
from hasteward_operator.policies.missing_clusters import MissingCluster, unaccepted
from hasteward_operator.policies.objects import not_installed, policy_spec
from hasteward_operator.policies.rules import ClusterPolicy, PolicySpec, cluster_policy


@dataclass(frozen=True, slots=True)
class Policies:
    """All BackupPolicies, with what the operator reports in their status."""

    #: the valid policies by name
    specs: Mapping[str, PolicySpec] = field(default_factory=dict)
    #: the error messages of the invalid policies
    broken: tuple[str, ...] = ()
    #: why the operator cannot write to the object of a cluster or repository, by its name
    unwritten: Mapping[str, str] = field(default_factory=dict)
    #: when each policy was created
    created: Mapping[str, datetime] = field(default_factory=dict)
    #: why the operator cannot list clusters, by policy and engine
    unlisted: Mapping[tuple[str, str], str] = field(default_factory=dict)
    #: the protected clusters that the operator no longer finds
    missing: tuple[MissingCluster, ...] = ()

    def of(self, cluster: FoundCluster) -> ClusterPolicy | None:
        """Return the cluster's policy with its annotations applied, or None if it has no policy."""
        return cluster_policy(self.specs, cluster.annotations, str(cluster.cluster))


def read_policies(kubernetes: Kubernetes) -> Policies:
    """Read all BackupPolicies. Raise InvalidInput if their CRD is missing, or an Api* error."""
    try:
        bodies = kubernetes.list(POLICIES, "")
    except ApiNotFound as error:
        raise not_installed("BackupPolicies") from error
    specs = {}
    broken = []
    unwritten = {}
    created = {}
    unlisted = {}
    for body in bodies:
        name = str(body["metadata"]["name"])
        try:
            specs[name] = policy_spec(body)
        except HastewardError as error:
            broken.append(error.message)
        if timestamp := body["metadata"].get("creationTimestamp"):
            created[name] = datetime.fromisoformat(timestamp)
        status = body.get("status") or {}
        for row in status.get("unwritten") or ():
            unwritten[row["name"]] = row["message"]
        for row in status.get("unlisted") or ():
            unlisted[name, row["engine"]] = row["message"]
    return Policies(specs, tuple(broken), unwritten, created, unlisted, tuple(unaccepted(bodies)))
