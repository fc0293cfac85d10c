"""Find the clusters that are declared by objects of one kind."""

from __future__ import annotations

from collections.abc import Callable

from hasteward.domain.errors import HastewardError
from hasteward.domain.reading import Absent, Forbidden, Reading, Unread
from hasteward.ports.context import EngineContext
from hasteward.ports.discovery import FoundCluster
from hasteward.ports.kubernetes import ApiForbidden, ApiNotFound, Json, Resource
from hasteward.ports.reading import attempt


def list_clusters(
    context: EngineContext,
    resource: Resource,
    namespace: str,
    found: Callable[[Json], FoundCluster | None],
    *,
    labels: str = "",
) -> Reading[tuple[FoundCluster, ...]]:
    """Return one cluster for each object of `resource` in `namespace` ("" for all), for the hook `discover`.

    `found` converts an object to a cluster, often with `FoundCluster.of`; it returns None for an object that
    is not the engine's. If the API server does not know the kind, no cluster can exist, and the result is
    Absent.
    """
    try:
        objects = context.kubernetes.list(resource, namespace, labels=labels)
    except ApiNotFound:
        return Absent(f"the API server does not know {resource.title}")
    except ApiForbidden as error:
        return Forbidden(error.message)
    except HastewardError as error:
        return Unread(error.message)
    return attempt(
        f"the list of {resource.title}",
        lambda: tuple(cluster for cluster in map(found, objects) if cluster is not None),
    )
