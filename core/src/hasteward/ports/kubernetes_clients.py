"""What makes clients of the Kubernetes API from a kubeconfig, or from a pod's account."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import AbstractContextManager
from typing import TYPE_CHECKING, Protocol

if TYPE_CHECKING:
    from hasteward.ports.kubernetes import Kubernetes
    from hasteward.ports.request import Access

#: Lends the user's terminal to another program. Its value shows a piece of that program's standard error.
Terminal = Callable[[], AbstractContextManager[Callable[[str], None]]]


class KubernetesClients(Protocol):
    """Its methods raise InvalidInput for a bad kubeconfig, and DependencyError."""

    def is_available(self) -> bool:
        """Return whether this process runs in a pod or has a kubeconfig, and has the libraries to use it."""

    def default_namespace(self, access: Access) -> str:
        """Return the namespace of the kubeconfig's context; "" if it has none."""

    def connect(self, access: Access, terminal: Terminal | None) -> Kubernetes:
        """Create a client, whose credential plugin may use the `terminal`."""

    def server_version(self, access: Access, terminal: Terminal | None) -> str:
        """Return the version of the API server."""
