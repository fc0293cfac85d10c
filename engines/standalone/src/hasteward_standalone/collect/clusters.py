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
from hasteward_standalone.evidence import read
from hasteward_standalone.resources import GROUP, PLURAL

DATABASES = Resource(GROUP, "v1alpha1", PLURAL)


def discover(context: EngineContext, namespace: str) -> Reading[tuple[FoundCluster, ...]]:
    """The databases of `namespace`, or of all namespaces for ""."""
    listed = list_clusters(context, DATABASES, namespace, _found)
    return replace(listed, value=_named_apart(listed.value)) if isinstance(listed, Known) else listed


def _named_apart(found: tuple[FoundCluster, ...]) -> tuple[FoundCluster, ...]:
    """Several objects may have one target, for example for its database and its files. One keeps the target's
    name: that which has this name itself, or else the oldest. The others go by their own.
    """
    objects = [(one, one.declared_by) for one in found if one.declared_by]
    objects.sort(key=lambda row: (row[1].name != row[0].cluster.name, str(row[1].created), row[1].name))
    named: dict[ClusterRef, FoundCluster] = {}
    apart = []
    for one, declared in objects:
        if one.problem or named.setdefault(one.cluster, one) is one:
            apart.append(one)
        else:
            cluster = replace(one.cluster, name=declared.name)
            apart.append(replace(one, cluster=cluster, options={**one.options, "pod": one.cluster.name}))
    return tuple(sorted(apart, key=lambda one: (one.cluster.namespace, one.cluster.name)))


def _found(body: Json) -> FoundCluster:
    """The database, named after its pod, as on the command line. One on another host keeps the object's
    name, because its pod only has the client programs.
    """
    found = FoundCluster.of("standalone", DATABASES, body)
    try:
        spec = read(body)
        cluster = replace(found.cluster, name=spec.target or found.cluster.name)
    except InvalidInput as error:
        return replace(found, problem=error.message)
    if spec.host:
        return replace(found, options=spec.options() | {"pod": cluster.name})
    return replace(found, cluster=cluster, options=spec.options())
