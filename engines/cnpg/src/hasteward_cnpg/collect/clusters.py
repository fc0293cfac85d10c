"""Discovers clusters: every Cluster object but our scratch ones. Lists their members' pods and claims."""

from __future__ import annotations

from dataclasses import replace

from hasteward import (
    PERSISTENT_VOLUME_CLAIMS,
    PODS,
    ClusterRef,
    EngineContext,
    FoundCluster,
    Json,
    Reading,
    list_clusters,
)
from hasteward_cnpg.facts.objects import name_of
from hasteward_cnpg.facts.scratch_cluster import as_kept
from hasteward_cnpg.resources import CLUSTERS, HIBERNATION, instance_selector, volume_selector


def discover(context: EngineContext, namespace: str) -> Reading[tuple[FoundCluster, ...]]:
    """The clusters in `namespace`, or all for ""."""
    return list_clusters(context, CLUSTERS, namespace, _found)


def _found(body: Json) -> FoundCluster | None:
    if as_kept(body):
        return None
    hibernation = (body["metadata"].get("annotations") or {}).get(HIBERNATION, "")
    return replace(FoundCluster.of("cnpg", CLUSTERS, body), paused=str(hibernation).lower() == "on")


def member_pods(context: EngineContext, cluster: ClusterRef) -> dict[str, Json]:
    """The members' pods by name."""
    listed = context.kubernetes.list(PODS, cluster.namespace, labels=instance_selector(cluster.name))
    return {name_of(pod): pod for pod in listed}


def data_claims(context: EngineContext, cluster: ClusterRef) -> list[Json]:
    """The claims of the members' data volumes."""
    labels = volume_selector(cluster.name)
    return context.kubernetes.list(PERSISTENT_VOLUME_CLAIMS, cluster.namespace, labels=labels)
