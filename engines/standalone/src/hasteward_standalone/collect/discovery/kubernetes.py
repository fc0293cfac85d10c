"""Finds the databases declared by StandaloneDatabase objects."""

from __future__ import annotations

from dataclasses import replace

from hasteward import (
    ClusterRef,
    EngineContext,
    FoundCluster,
    InvalidInput,
    Json,
    Known,
    Reading,
    Resource,
    list_clusters,
)
from hasteward_standalone.resources import GROUP, PLURAL

DATABASES = Resource(GROUP, "v1alpha1", PLURAL)


def discover(context: EngineContext, namespace: str) -> Reading[tuple[FoundCluster, ...]]:
    """List the declared databases of `namespace`, or of all namespaces if it is ""."""
    listed = list_clusters(context, DATABASES, namespace, _declared_cluster)
    return replace(listed, value=_with_unique_names(listed.value)) if isinstance(listed, Known) else listed


def _with_unique_names(databases: tuple[FoundCluster, ...]) -> tuple[FoundCluster, ...]:
    """Return the databases sorted, with different cluster names for objects that have the same target.

    A pod may have one object for its database and another for its files. The object that is named like the
    target, or else the oldest, keeps the target's name. The others use their object's name.
    """
    ranked = []
    for database in databases:
        if declared := database.declared_by:
            rank = (declared.name != database.cluster.name, str(declared.created), declared.name)
            ranked.append((rank, database, declared.name))
    name_holders: dict[ClusterRef, FoundCluster] = {}
    unique = []
    for _, database, object_name in sorted(ranked, key=lambda row: row[0]):
        if database.problem or name_holders.setdefault(database.cluster, database) is database:
            unique.append(database)
        else:
            cluster = replace(database.cluster, name=object_name)
            options = {**database.options, "pod": database.cluster.name}
            unique.append(replace(database, cluster=cluster, options=options))
    return tuple(sorted(unique, key=lambda database: (database.cluster.namespace, database.cluster.name)))


def _declared_cluster(body: Json) -> FoundCluster:
    """Convert a StandaloneDatabase object into a cluster. An invalid spec becomes its `problem`.

    The cluster is named after its pod, as on the command line. A database on another host keeps the object's
    name, because its pod only has the client programs.
    """
    # pydantic is slow to import, and most commands that look for a cluster find no such object
    from hasteward_standalone.evidence import parse_spec

    database = FoundCluster.of("standalone", DATABASES, body)
    try:
        spec = parse_spec(body)
        cluster = replace(database.cluster, name=spec.target or database.cluster.name)
    except InvalidInput as error:
        return replace(database, problem=error.message)
    if spec.host:
        return replace(database, options=spec.options() | {"pod": cluster.name})
    return replace(database, cluster=cluster, options=spec.options())
