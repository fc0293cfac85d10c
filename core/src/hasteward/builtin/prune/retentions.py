"""The retention of each cluster in a repository, from its BackupPolicy."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from datetime import datetime
from typing import TYPE_CHECKING

from hasteward.app.clusters import Search
from hasteward.builtin.prune.rules import Decision, decide
from hasteward.domain.capability import Capability
from hasteward.domain.cluster import ClusterRef
from hasteward.domain.errors import DependencyError
from hasteward.domain.retention_policy import Policy
from hasteward.domain.snapshot import Snapshot, SnapshotEntry

if TYPE_CHECKING:
    from hasteward.app.execution import Execution
    from hasteward.builtin.operator.policies.rules import ClusterPolicy
    from hasteward.ports.discovery import FoundCluster

    #: the clusters that have a policy, and warnings with their codes
    ClusterPolicies = tuple[list[tuple[FoundCluster, ClusterPolicy]], list[tuple[str, str]]]

#: engine, namespace and name of a cluster, as snapshots are tagged
Key = tuple[str, str, str]


def key_of(snapshot: Snapshot) -> Key:
    """The cluster of a snapshot."""
    tags = snapshot.tags
    return tags.engine.lower(), tags.namespace, tags.cluster


def cluster_key(cluster: ClusterRef) -> Key:
    """The key that the snapshots of a cluster have."""
    return cluster.engine.lower(), cluster.namespace, cluster.name


@dataclass(frozen=True, slots=True)
class Retentions:
    """The retention policies by cluster. Snapshots of other clusters are not pruned. `sources` are the jobs
    and BackupPolicies that a prune by hand has taken rules from.
    """

    policies: Mapping[Key, Policy]
    sources: Mapping[Key, tuple[str, ...]] = field(default_factory=dict)

    def covers(self, snapshot: Snapshot) -> bool:
        """Whether there is a policy for the cluster of a snapshot."""
        return key_of(snapshot) in self.policies

    def decide(self, found: Sequence[SnapshotEntry], now: datetime) -> list[Decision]:
        """The decisions for all clusters, newest first."""
        groups: dict[Key, list[SnapshotEntry]] = defaultdict(list)
        for entry in found:
            groups[key_of(entry.snapshot)].append(entry)
        decisions = [one for key, own in groups.items() for one in decide(own, self.policies[key], now)]
        return sorted(decisions, key=lambda one: one.entries[0].snapshot.time, reverse=True)


def read_retentions(run: Execution, search: Search) -> Retentions:
    """The retentions of the active policies. A cluster whose retention is not known for sure is left out,
    with a warning.
    """
    found, warnings = read_cluster_policies(run, search, "and are not pruned")
    for code, text in warnings:
        run.warn(code, text)
    retentions: dict[Key, Policy] = {}
    for cluster, policy in found:
        if cluster.problem or not policy.active:
            continue
        for problem in policy.problems:
            run.warn("policy.invalid", f"{cluster.cluster}: {problem}")
        if policy.retention is not None:
            retentions[cluster_key(cluster.cluster)] = policy.retention
    return Retentions(retentions)


def read_cluster_policies(run: Execution, search: Search, consequence: str) -> ClusterPolicies:
    """Find the clusters of all engines, and read their policies. `consequence` is that for unlisted clusters.

    Raises DependencyError if no engine can list its clusters, and the errors of `read_policies`.
    """
    from hasteward.builtin.operator.policies.reading import read_policies

    policies = read_policies(run.kubernetes(search.access))
    warnings = [("policy.invalid", text) for text in policies.broken]
    engines = [
        engine for _, engine in sorted(run.plugins.engines.items()) if engine.supports(Capability.DISCOVER)
    ]
    found, unread = search.all(run, engines)
    if unread and len(unread) == len(engines):
        raise DependencyError(
            f"no cluster and its policy could be read: {unread[0][1].reason}",
            hint="" if search.namespace else "give --namespace",
            code="policy.unread",
        )
    for engine, why in unread:
        text = f"the clusters of {engine.info.name} cannot be listed {consequence}: {why.reason}"
        warnings.append(("policy.unread", text))
    return [(cluster, policy) for _, cluster in found if (policy := policies.of(cluster))], warnings
