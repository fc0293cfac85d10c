"""Find the plugin for the place where a run's cluster is."""

from __future__ import annotations

from typing import TYPE_CHECKING, cast

from hasteward.plugins import built_in

if TYPE_CHECKING:
    from hasteward.ports.context import EngineContext
    from hasteward.ports.site import Site


def site_of(context: EngineContext) -> Site:
    """Return the cluster's site. Raises InvalidInput if its plugin is not loaded, so no run goes unlocked."""
    if context.via is None:
        return cast("Site", built_in().ask("kubernetes", "site", "a cluster in Kubernetes"))
    return cast("Site", built_in().ask("via", "site", "a cluster on a host"))
