"""Kubernetes behind core's ports: the API client, the Lease, the journal's ConfigMap and helper pods."""

from __future__ import annotations

from typing import TYPE_CHECKING

from hasteward.hookspecs import hookimpl

if TYPE_CHECKING:
    from hasteward.ports.kubernetes_clients import KubernetesClients
    from hasteward.ports.site import Site


@hookimpl
def kubernetes_clients() -> KubernetesClients:
    """Return what makes clients of the API server."""
    from hasteward_kubernetes.api.clients import Clients

    return Clients()


@hookimpl
def site() -> Site:
    """Return Kubernetes as the place where clusters run."""
    from hasteward_kubernetes.cluster_site import KubernetesSite

    return KubernetesSite()
