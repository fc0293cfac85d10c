"""The retention of each cluster in a repository, from its BackupPolicy."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, field, fields
from datetime import datetime
from functools import cache, partial
from itertools import chain
from typing import TYPE_CHECKING

from hasteward.app.clusters import Search, discovering_engines
from hasteward.domain.backups.retention_policy import ConfiguredRetention, Policy, widen_policy
from hasteward.domain.cluster import ClusterRef
from hasteward.domain.errors import DependencyError
from hasteward.domain.snapshots.listing import LOG_TYPES, Snapshot, SnapshotEntry
from hasteward_commands.prune.rules import PruneDecision, decide

if TYPE_CHECKING:
    from hasteward.app.execution import Execution
    from hasteward.ports.discovery import FoundCluster

#: engine, namespace and name of a cluster, as snapshots are tagged
ClusterKey = tuple[str, str, str]
#: the retention of a BackupPolicy is unknown unless both plugins are loaded
POLICY_PLUGINS = ("policies", "operator")


def key_of(snapshot: Snapshot) -> ClusterKey:
    """Return the key of the cluster to which a snapshot belongs."""
    tags = snapshot.tags
    if tags.type in LOG_TYPES:
        engine, _, rest = tags.subject.partition("/")
        namespace, _, name = rest.partition("/")
        return engine.lower(), namespace, name
    return tags.engine.lower(), tags.namespace, tags.cluster


def cluster_key(cluster: ClusterRef) -> ClusterKey:
    """Return the key that `key_of` gives for the snapshots of this cluster."""
    return cluster.engine.lower(), cluster.namespace, cluster.name


@dataclass(frozen=True, slots=True)
class NamesakeRetention(ConfiguredRetention):
    """The retention of one of several clusters under one name, whose backups have these `identities`."""

    identities: frozenset[str] = frozenset()


@dataclass(frozen=True, slots=True)
class Retentions:
    """The retention policies by cluster. Snapshots of other clusters are not pruned. `sources` are the jobs
    and BackupPolicies that the prune has taken rules from. `namesakes` has the policies that keep more of the
    backups with certain identity tags.
    """

    policies: Mapping[ClusterKey, Policy]
    sources: Mapping[ClusterKey, tuple[str, ...]] = field(default_factory=dict)
    namesakes: Mapping[tuple[ClusterKey, frozenset[str]], Policy] = field(default_factory=dict)

    def covers(self, snapshot: Snapshot) -> bool:
        """Return whether there is a policy for the snapshot's cluster."""
        return key_of(snapshot) in self.policies

    def decide(self, backups: Sequence[SnapshotEntry], now: datetime) -> list[PruneDecision]:
        """Decide on the backups of each cluster by its own policy. Return the decisions newest first."""
        by_cluster: dict[ClusterKey, list[SnapshotEntry]] = defaultdict(list)
        for entry in backups:
            by_cluster[key_of(entry.snapshot)].append(entry)
        decisions = []
        for key, cluster_backups in by_cluster.items():
            own = {tags: policy for (name, tags), policy in self.namesakes.items() if name == key}
            others = frozenset(entry.snapshot.tags.identity for entry in cluster_backups).difference(*own)
            for identities, policy in (own | {others: self.policies[key]}).items():
                # Each policy sees all backups, because pins and gaps reach from one cluster to its successor.
                decisions += [
                    decision
                    for decision in decide(cluster_backups, policy, now)
                    if decision.entries[0].snapshot.tags.identity in identities
                ]
        return sorted(decisions, key=lambda decision: decision.entries[0].snapshot.time, reverse=True)


def widened_by(
    policies: Mapping[ClusterKey, Policy],
    configured: Iterable[ConfiguredRetention],
    rules: Sequence[str],
    now: datetime,
) -> Retentions:
    """Raise each cluster's policy to the `configured` retentions that keep more, and note their sources.

    Only the fields of `Policy` that `rules` names are raised. A retention that names no cluster applies to
    all.
    """
    widest = dict(policies)
    sources: dict[ClusterKey, tuple[str, ...]] = {}
    of_namesakes = []
    for retention in configured:
        if isinstance(retention, NamesakeRetention):
            of_namesakes.append(retention)
            continue
        named = {cluster_key(cluster) for cluster in retention.clusters}
        keys = widest.keys() & named if named else set(widest)
        for key in keys:
            wider = widen_policy(widest[key], retention.policy, rules, now)
            if wider != widest[key]:
                widest[key] = wider
                sources[key] = (*sources.get(key, ()), retention.source)
    namesakes: dict[tuple[ClusterKey, frozenset[str]], Policy] = {}
    for retention in of_namesakes:
        for key in widest.keys() & set(map(cluster_key, retention.clusters)):
            policy = namesakes.get((key, retention.identities), widest[key])
            if (wider := widen_policy(policy, retention.policy, rules, now)) != policy:
                namesakes[key, retention.identities] = wider
    return Retentions(widest, sources, namesakes)


def read_retentions(run: Execution, search: Search) -> Retentions:
    """Ask the plugins for the retention of each cluster, for ``--by-policy``.

    If several retentions apply to a cluster, each rule gets the value that keeps the most.
    """
    for name in POLICY_PLUGINS:
        run.plugins.require(name, "--by-policy")
    clusters = cache(partial(find_clusters, run, search, "and are not pruned"))
    answers = run.plugins.collect(
        "cluster_retention", run=run, access=search.access, clusters=clusters, by_policy=True
    )
    declared = list(chain.from_iterable(answers))
    policies = {}
    for retention in declared:
        for cluster in retention.clusters:
            policies[cluster_key(cluster)] = retention.policy
    all_rules = [rule.name for rule in fields(Policy)]
    return widened_by(policies, declared, all_rules, run.begun)


def find_clusters(
    run: Execution, search: Search, consequence: str, *, needed: Collection[str] = ()
) -> list[FoundCluster]:
    """Return the clusters of all engines. Raise DependencyError if no engine can list its clusters.

    Raise it too if one of the `needed` engines fails. Warn of any other that fails; `consequence` says in
    that warning what follows for the prune.
    """
    engines = discovering_engines(run)
    listed, unread = search.all(run, engines)
    if unread and len(unread) == len(engines):
        _, first_failure = unread[0]
        raise DependencyError(
            f"no cluster and its policy could be read: {first_failure.reason}",
            hint="" if search.namespace else "give --namespace",
            code="policy.unread",
        )
    for engine, why in unread:
        if engine.info.name in needed:
            raise DependencyError(
                f"the clusters of {engine.info.name} cannot be listed: {why.reason}", code="policy.unread"
            )
        text = f"the clusters of {engine.info.name} cannot be listed {consequence}: {why.reason}"
        run.warn("policy.unread", text)
    return [cluster for _, cluster in listed]
