"""Make clients of the API server. The libraries are imported only when a cluster is used."""

from __future__ import annotations

from contextlib import closing
from typing import TYPE_CHECKING, Any

from hasteward_kubernetes.api.kubeconfig import default_namespace, is_configured
from hasteward_kubernetes.api.libraries import has_client

if TYPE_CHECKING:
    from hasteward.ports.kubernetes_clients import Terminal
    from hasteward.ports.request import Access
    from hasteward_kubernetes.api.rest import KubernetesApi


class Clients:
    """Implements `hasteward.ports.kubernetes_clients.KubernetesClients`."""

    def is_available(self) -> bool:
        """Return whether this process runs in a pod or has a kubeconfig, and has the client to use it."""
        return is_configured() and has_client()

    def default_namespace(self, access: Access) -> str:
        """Return the namespace of the kubeconfig's context, as kubectl uses it; "" if it has none."""
        return default_namespace(access.kubeconfig, access.context or None)

    def connect(self, access: Access, terminal: Terminal | None, **timeouts: Any) -> KubernetesApi:
        """Create a client, whose credential plugin may use the `terminal`."""
        from hasteward_kubernetes.api.configuration import load

        # This comes first, because it reports the missing libraries that the next import needs.
        configuration = load(access.kubeconfig, access.context or None, terminal).configuration
        from hasteward_kubernetes.api.rest import KubernetesApi

        return KubernetesApi(configuration, **timeouts)

    def server_version(self, access: Access, terminal: Terminal | None) -> str:
        """Return the version of the API server, for example ``v1.31.4``."""
        with closing(self.connect(access, terminal, read_seconds=10)) as api:
            return api.version()
