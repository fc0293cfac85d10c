"""Whether the libraries for Kubernetes are installed. A build with ``without=kubernetes`` lacks them."""

from __future__ import annotations

from importlib.util import find_spec

from hasteward.domain.errors import ProgramMissing
from hasteward.domain.suggestion import Hint, ShellCommand


def has_client() -> bool:
    """Return whether the official client is installed, without loading it."""
    spec = find_spec("kubernetes")
    # A mere folder of that name, as for manifests, has no origin.
    return spec is not None and spec.origin is not None


def require_client() -> None:
    """Raise ProgramMissing unless the official client is installed."""
    if has_client():
        return
    error = ProgramMissing(
        "this needs the Kubernetes client, which is not installed",
        hint=Hint(
            "install hasteward again without the setting without=kubernetes, or run this in its"
            " environment: ",
            ShellCommand(
                "pip", "install", "kubernetes>=37,<38", "websocket-client>=1.8,<2", "websockets>=15"
            ),
        ),
        code="kubernetes.no_client",
    )
    error.retryable = False
    raise error
