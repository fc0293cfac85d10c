"""Discovers clusters. A MariaDB may also be a single server, or use asynchronous replication."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from hasteward import PODS, ClusterRef, EngineContext, FoundCluster, Json, Reading, list_clusters
from hasteward_galera.resources import MARIADBS, SUSPENDED_BY

SINGLE_SERVER = "it has neither Galera nor replication, so it is backed up and restored, but not triaged"


def discover(context: EngineContext, namespace: str) -> Reading[tuple[FoundCluster, ...]]:
    """List the MariaDB objects in `namespace`, or in all namespaces if it is ""."""
    return list_clusters(context, MARIADBS, namespace, _to_found_cluster)


def _to_found_cluster(body: Json) -> FoundCluster:
    """Convert a MariaDB object to a list entry, noting whether it can be triaged and has failover off."""
    # slow to import, and the search for a cluster of another engine often finds no MariaDB
    from hasteward_galera.facts.objects import is_galera, is_replicated, mapping

    can_be_triaged = is_galera(body) or is_replicated(body)
    is_suspended = bool(mapping(body.get("spec")).get("suspend"))
    return replace(
        FoundCluster.of("galera", MARIADBS, body),
        untriaged="" if can_be_triaged else SINGLE_SERVER,
        untriaged_without_exec=is_replicated(body),
        failover_off=is_suspended and SUSPENDED_BY in mapping(body["metadata"].get("annotations")),
    )


def member_pods(context: EngineContext, cluster: ClusterRef) -> Sequence[Json]:
    """Return the pods of a MariaDB; none if it does not exist."""
    selector = f"app.kubernetes.io/instance={cluster.name},app.kubernetes.io/name=mariadb"
    return context.kubernetes.list(PODS, cluster.namespace, labels=selector)
