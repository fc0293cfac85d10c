"""Discovers clusters. A MariaDB may also be a single server, or use asynchronous replication."""

from __future__ import annotations

from dataclasses import replace

from hasteward import EngineContext, FoundCluster, Json, Reading, list_clusters
from hasteward_galera.facts.objects import is_galera
from hasteward_galera.resources import MARIADBS

WITHOUT_GALERA = (
    "spec.galera.enabled is not set, so it is backed up and restored, but not triaged or repaired"
)


def discover(context: EngineContext, namespace: str) -> Reading[tuple[FoundCluster, ...]]:
    """The clusters in `namespace`, or all for ""."""
    return list_clusters(context, MARIADBS, namespace, _found)


def _found(body: Json) -> FoundCluster:
    return replace(
        FoundCluster.of("galera", MARIADBS, body), untriaged="" if is_galera(body) else WITHOUT_GALERA
    )
