"""Discovers clusters: every Cluster object but our scratch ones. Lists their members' pods and claims."""

from __future__ import annotations

from collections import defaultdict
from dataclasses import replace

from hasteward import (
    PERSISTENT_VOLUME_CLAIMS,
    PODS,
    ClusterRef,
    EngineContext,
    FoundCluster,
    Json,
    KeptKind,
    Known,
    Reading,
    list_clusters,
)
from hasteward_cnpg.facts.objects import name_of
from hasteward_cnpg.facts.scratch_cluster import as_kept
from hasteward_cnpg.resources import (
    CLUSTERS,
    HIBERNATION,
    LABEL_RECOVERY_OF,
    RECONCILIATION,
    instance_selector,
    volume_selector,
)


def discover(context: EngineContext, namespace: str) -> Reading[tuple[FoundCluster, ...]]:
    """The clusters in `namespace`, or all for ""."""
    scratch_names: defaultdict[ClusterRef, list[str]] = defaultdict(list)

    def convert(body: Json) -> FoundCluster | None:
        scratch = as_kept(body)
        if scratch is None:
            return _found(body)
        metadata = body["metadata"]
        if scratch.kind is KeptKind.LEFTOVER and "deletionTimestamp" not in metadata:
            source = ClusterRef("cnpg", metadata["namespace"], metadata["labels"][LABEL_RECOVERY_OF])
            scratch_names[source].append(scratch.name)
        return None

    listing = list_clusters(context, CLUSTERS, namespace, convert)
    if not isinstance(listing, Known) or not scratch_names:
        return listing
    clusters = [
        replace(source, scratch_clusters=tuple(scratch_names[source.cluster])) for source in listing.value
    ]
    return replace(listing, value=tuple(clusters))


def _found(body: Json) -> FoundCluster:
    annotations = body["metadata"].get("annotations") or {}
    return replace(
        FoundCluster.of("cnpg", CLUSTERS, body),
        paused=str(annotations.get(HIBERNATION)).lower() == "on",
        failover_off=str(annotations.get(RECONCILIATION)).lower() == "disabled",
    )


def member_pods(context: EngineContext, cluster: ClusterRef) -> dict[str, Json]:
    """The members' pods by name."""
    listed = context.kubernetes.list(PODS, cluster.namespace, labels=instance_selector(cluster.name))
    return {name_of(pod): pod for pod in listed}


def data_claims(context: EngineContext, cluster: ClusterRef) -> list[Json]:
    """The claims of the members' data volumes."""
    labels = volume_selector(cluster.name)
    return context.kubernetes.list(PERSISTENT_VOLUME_CLAIMS, cluster.namespace, labels=labels)
