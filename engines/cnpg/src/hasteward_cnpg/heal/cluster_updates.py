"""Changes the Cluster with compare-and-swap, so that changes by others are kept."""

from __future__ import annotations

from collections.abc import Callable

from hasteward import ApiConflict, EngineContext, Json, Resource, Wait
from hasteward_cnpg.facts.objects import mapping
from hasteward_cnpg.heal.client import POLL_SECONDS, ClusterClient
from hasteward_cnpg.resources import CLUSTERS

_PATCH_ATTEMPTS = 20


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
    wait = Wait(context, "heal", "others to stop changing the Cluster")
    for attempt in range(1, _PATCH_ATTEMPTS + 1):
        body = context.kubernetes.get(CLUSTERS, cluster.namespace, cluster.name)
        patch = change(body)
        if patch is None:
            return
        metadata = dict(mapping(patch.get("metadata")))
        metadata["resourceVersion"] = mapping(body.get("metadata")).get("resourceVersion")
        patch = {**patch, "metadata": metadata}
        try:
            context.check_lease()
            context.kubernetes.patch(resource, cluster.namespace, cluster.name, patch)
        except ApiConflict:
            if attempt == _PATCH_ATTEMPTS:
                raise
            wait.sleep(POLL_SECONDS)
        else:
            return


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
