"""Changes the Cluster with compare-and-swap, so that changes by others are kept."""

from __future__ import annotations

from collections.abc import Callable

from hasteward import EngineContext, Json, Resource, Wait, compare_and_swap
from hasteward_cnpg.facts.objects import mapping
from hasteward_cnpg.heal.client import ClusterClient
from hasteward_cnpg.resources import CLUSTERS


def update_cluster(
    context: EngineContext,
    client: ClusterClient,
    change: Callable[[Json], Json | None],
    resource: Resource = CLUSTERS,
) -> None:
    """Patch the Cluster with compare-and-swap, and retry if somebody else has changed it meanwhile.

    `change` gets the current Cluster object and returns a merge patch, or None if there is nothing to do.
    `resource` is what gets patched: the Cluster itself, or its status subresource.
    """
    cluster = client.cluster
    compare_and_swap(
        context,
        resource,
        cluster.namespace,
        cluster.name,
        read=lambda: context.kubernetes.get(CLUSTERS, cluster.namespace, cluster.name),
        change=change,
        wait=Wait(context, "heal", "others to stop changing the Cluster"),
    )


def update_annotation(
    context: EngineContext, client: ClusterClient, name: str, transform: Callable[[str | None], str | None]
) -> None:
    """Set an annotation of the Cluster to what `transform` returns for its current value.

    None stands for a missing annotation, both as the argument and as the result.
    """

    def change(body: Json) -> Json | None:
        current = annotation_of(body, name)
        wanted = transform(current)
        return None if wanted == current else {"metadata": {"annotations": {name: wanted}}}

    update_cluster(context, client, change)


def read_annotation(context: EngineContext, client: ClusterClient, name: str) -> str | None:
    """Read an annotation of the Cluster; None if it is not set."""
    return annotation_of(
        context.kubernetes.get(CLUSTERS, client.cluster.namespace, client.cluster.name), name
    )


def annotation_of(body: Json, name: str) -> str | None:
    """Return an annotation of the Cluster object `body`; None if it is not set."""
    value = mapping(mapping(body.get("metadata")).get("annotations")).get(name)
    return None if value is None else str(value)
