"""Find the plugin for the place where a run's cluster is."""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING, NoReturn, cast

from hasteward.domain.errors import InvalidInput
from hasteward.plugins import built_in

if TYPE_CHECKING:
    from hasteward.ports.context import EngineContext
    from hasteward.ports.kubernetes import Kubernetes
    from hasteward.ports.site import Site


def site_of(context: EngineContext) -> Site:
    """Return the cluster's site. Raises InvalidInput if its plugin is not loaded, so no run goes unlocked."""
    if context.via is None:
        return cast("Site", built_in().ask("kubernetes", "site", "a cluster in Kubernetes"))
    return cast("Site", built_in().ask("via", "site", "a cluster on a host"))


def confined_to_site(context: EngineContext) -> EngineContext:
    """Return a context that, on a host, refuses every use of the API server.

    An engine may support ``--via`` for backups only. Its repair would then change the cluster of the same
    name in Kubernetes, without that cluster's Lease and journal.
    """
    if context.via is None:
        return context
    return replace(context, kubernetes=cast("Kubernetes", _NoKubernetes()))


class _NoKubernetes:
    def __getattr__(self, name: str) -> NoReturn:
        raise InvalidInput(
            "this engine's repair needs Kubernetes, so it does not work with --via",
            hint="omit --via if the cluster is in Kubernetes; otherwise the engine cannot repair it",
            code="via.no_repair",
        )
