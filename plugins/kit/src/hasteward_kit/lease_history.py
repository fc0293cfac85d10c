"""Keep the history of restores on a cluster's Lease."""

from __future__ import annotations

from hasteward.domain.cluster import ClusterRef
from hasteward.ports.context import EngineContext
from hasteward_kit.domain.restore_history import Restores
from hasteward_kubernetes.lease import annotate_lease, lease_annotation

_RESTORES = "hasteward.prplanit.com/restores"


def restores_on_lease(context: EngineContext, cluster: ClusterRef) -> Restores:
    """Read the history of restores from an annotation of the cluster's Lease.

    This is for clusters that have no place of their own for the history that would survive a restore.
    """
    return Restores.read(lease_annotation(context, cluster, _RESTORES))


def record_on_lease(context: EngineContext, cluster: ClusterRef, restores: Restores) -> None:
    """Store the history of restores on the cluster's Lease, where `restores_on_lease` reads it.

    The Lease must be held.
    """
    annotate_lease(context, cluster, _RESTORES, restores.text)
