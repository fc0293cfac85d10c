"""The retention of each cluster in a repository, from its BackupPolicy."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field, fields
from datetime import datetime
from functools import cache, partial
from itertools import chain
from typing import TYPE_CHECKING

from hasteward.app.clusters import Search, discovering
from hasteward.builtin.prune.rules import PruneDecision, decide
from hasteward.domain.cluster import ClusterRef
from hasteward.domain.errors import DependencyError
from hasteward.domain.retention_policy import ConfiguredRetention, Policy, widened
from hasteward.domain.snapshot import Snapshot, SnapshotEntry

if TYPE_CHECKING:
    from hasteward.app.execution import Execution
    from hasteward.ports.discovery import FoundCluster

#: engine, namespace and name of a cluster, as snapshots are tagged
Key = tuple[str, str, str]
#: the retention of a BackupPolicy is unknown unless both plugins are loaded
POLICY_PLUGINS = ("policies", "operator")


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

    def decide(self, found: Sequence[SnapshotEntry], now: datetime) -> list[PruneDecision]:
        """The decisions for all clusters, newest first."""
        groups: dict[Key, list[SnapshotEntry]] = defaultdict(list)
        for entry in found:
            groups[key_of(entry.snapshot)].append(entry)
        decisions = [one for key, own in groups.items() for one in decide(own, self.policies[key], now)]
        return sorted(decisions, key=lambda one: one.entries[0].snapshot.time, reverse=True)


def widened_by(
    policies: Mapping[Key, Policy],
    configured: Iterable[ConfiguredRetention],
    rules: Sequence[str],
    now: datetime,
) -> Retentions:
    """`policies`, with those of `rules` (fields of `Policy`) from `configured` that keep more there."""
    widest = dict(policies)
    sources: dict[Key, tuple[str, ...]] = {}
    for retention in configured:
        for key in widest.keys() & (set(map(cluster_key, retention.clusters)) or widest.keys()):
            wider = widened(widest[key], retention.policy, rules, now)
            if wider != widest[key]:
                widest[key], sources[key] = wider, (*sources.get(key, ()), retention.source)
    return Retentions(widest, sources)


def read_retentions(run: Execution, search: Search) -> Retentions:
    """The retentions that are in effect, for ``--by-policy``."""
    for name in POLICY_PLUGINS:
        run.plugins.require(name, "--by-policy")
    clusters = cache(partial(find_clusters, run, search, "and are not pruned"))
    answers = run.plugins.collect(
        "cluster_retention", run=run, access=search.access, clusters=clusters, by_policy=True
    )
    declared = list(chain.from_iterable(answers))
    named = {
        cluster_key(cluster): retention.policy for retention in declared for cluster in retention.clusters
    }
    return widened_by(named, declared, [rule.name for rule in fields(Policy)], run.begun)


def find_clusters(run: Execution, search: Search, consequence: str) -> list[FoundCluster]:
    """The clusters of all engines; DependencyError if none lists its own. `consequence` ends the warning."""
    engines = discovering(run)
    found, unread = search.all(run, engines)
    if unread and len(unread) == len(engines):
        raise DependencyError(
            f"no cluster and its policy could be read: {unread[0][1].reason}",
            hint="" if search.namespace else "give --namespace",
            code="policy.unread",
        )
    for engine, why in unread:
        text = f"the clusters of {engine.info.name} cannot be listed {consequence}: {why.reason}"
        run.warn("policy.unread", text)
    return [cluster for _, cluster in found]
