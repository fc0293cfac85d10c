"""Reads other objects that refer to a cluster. A kind that the API server does not have counts as absent."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from hasteward import (
    ApiNotFound,
    ClusterRef,
    EngineContext,
    Known,
    Resource,
    Unread,
    attempt,
)
from hasteward_cnpg.facts.objects import replica_source
from hasteward_cnpg.facts.related_objects import RelatedObjects, gitops_managers, parse_declared
from hasteward_cnpg.resources import CLUSTERS, DATABASES, POOLERS, PUBLICATIONS, SUBSCRIPTIONS


def read_related_objects(context: EngineContext, cluster: ClusterRef) -> Known[RelatedObjects] | Unread:
    """Read the Poolers, Databases, Publications and Subscriptions that refer to the cluster.

    If any list cannot be read, the whole result is Unread, so that the list is not mistaken for empty.
    """
    return attempt("the objects that refer to the cluster", lambda: _list_related_objects(context, cluster))


def _list_related_objects(context: EngineContext, cluster: ClusterRef) -> RelatedObjects:
    """List and parse the objects that refer to the cluster. A kind whose CRD is missing has no objects."""
    body: Mapping[str, Any] = context.kubernetes.get(CLUSTERS, cluster.namespace, cluster.name)

    def list_objects(resource: Resource) -> list[dict[str, Any]]:
        try:
            return context.kubernetes.list(resource, cluster.namespace)
        except ApiNotFound:
            return []

    return RelatedObjects(
        poolers=parse_declared(list_objects(POOLERS), cluster.name),
        databases=parse_declared(list_objects(DATABASES), cluster.name),
        publications=parse_declared(list_objects(PUBLICATIONS), cluster.name),
        subscriptions=parse_declared(list_objects(SUBSCRIPTIONS), cluster.name),
        source=replica_source(body),
        keepers=gitops_managers(body),
    )
