"""Identifies a server: by its own identifiers, and by the StatefulSet of its pod."""

from __future__ import annotations

from dataclasses import replace

from hasteward import (
    PODS,
    ClusterRef,
    EngineContext,
    Identity,
    Place,
    PodRef,
    short,
)
from hasteward_standalone.facts.settings import StandaloneSettings, parse_settings
from hasteward_standalone.operations import operations_on

#: the StatefulSet's UID is stable; that of a pod or of a Deployment's ReplicaSet changes
STATEFUL_SET_UID = "statefulset-uid"


def identify(context: EngineContext, cluster: ClusterRef) -> Identity | None:
    """Read the identifiers that tell this server from another of the same name.

    They are the server's own, and the UID of its StatefulSet if that stands for this server alone. Returns
    None for MongoDB and the directories of a pod, which have none.
    """
    wanted = parse_settings(context.options, some_paths=True)
    context = short(context)
    identified = operations_on(context, cluster, wanted).identify()
    if identified is None:
        return None
    identity, where = identified
    return replace(
        identity, identifiers={**identity.identifiers, **owner_identifiers(context, wanted, where)}
    )


def owner_identifiers(context: EngineContext, wanted: StandaloneSettings, where: Place) -> dict[str, str]:
    """Return the UID of the server's StatefulSet as an identifier, if that stands for this server alone."""
    if wanted.db_host:
        return {}  # one pod with client programs may serve many servers
    if wanted.selector:
        return {}  # some operators give each member a StatefulSet of its own
    return _stateful_set_identifier(context, where)


def _stateful_set_identifier(context: EngineContext, where: Place) -> dict[str, str]:
    """Return the UID of the pod's StatefulSet as an identifier; empty if there is no such owner."""
    if not isinstance(where, PodRef):
        return {}
    pods = context.kubernetes.list(PODS, where.namespace)
    for pod in pods:
        for owner in pod["metadata"].get("ownerReferences") or ():
            if pod["metadata"]["name"] == where.name and owner.get("kind") == "StatefulSet":
                return {STATEFUL_SET_UID: str(owner["uid"])}
    return {}
