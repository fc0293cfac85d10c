"""Discovers the Cluster objects, except hasteward's scratch clusters, and lists their pods and PVCs."""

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
    """List the clusters in `namespace`, or in all namespaces if it is "".

    Scratch clusters are not listed. A leftover scratch cluster is named in the entry of its source cluster.
    """
    scratch_names: defaultdict[ClusterRef, list[str]] = defaultdict(list)

    def convert(body: Json) -> FoundCluster | None:
        """Return the Cluster's list entry, or None for a scratch cluster, which is noted if left over."""
        scratch = as_kept(body)
        if scratch is None:
            return _to_found_cluster(body)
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


def _to_found_cluster(body: Json) -> FoundCluster:
    """Convert a Cluster object to a list entry, noting hibernation and disabled reconciliation."""
    annotations = body["metadata"].get("annotations") or {}
    return replace(
        FoundCluster.of("cnpg", CLUSTERS, body),
        paused=str(annotations.get(HIBERNATION)).lower() == "on",
        failover_off=str(annotations.get(RECONCILIATION)).lower() == "disabled",
    )


def member_pods(context: EngineContext, cluster: ClusterRef) -> dict[str, Json]:
    """Return the members' pods by name."""
    pods = context.kubernetes.list(PODS, cluster.namespace, labels=instance_selector(cluster.name))
    return {name_of(pod): pod for pod in pods}


def data_claims(context: EngineContext, cluster: ClusterRef) -> list[Json]:
    """Return the PVCs of the members' data volumes."""
    labels = volume_selector(cluster.name)
    return context.kubernetes.list(PERSISTENT_VOLUME_CLAIMS, cluster.namespace, labels=labels)
