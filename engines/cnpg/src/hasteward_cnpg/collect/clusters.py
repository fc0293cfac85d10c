"""Discovers clusters: every Cluster object is one."""

from __future__ import annotations

from dataclasses import replace

from hasteward import EngineContext, FoundCluster, Json, Reading, list_clusters
from hasteward_cnpg.resources import CLUSTERS, HIBERNATION


def discover(context: EngineContext, namespace: str) -> Reading[tuple[FoundCluster, ...]]:
    """The clusters in `namespace`, or all for ""."""
    return list_clusters(context, CLUSTERS, namespace, _found)


def _found(body: Json) -> FoundCluster:
    hibernation = (body["metadata"].get("annotations") or {}).get(HIBERNATION, "")
    return replace(FoundCluster.of("cnpg", CLUSTERS, body), paused=str(hibernation).lower() == "on")
