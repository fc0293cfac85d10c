"""Ask the engines what runs on this machine."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING

from hasteward_kit.scratch.cleanup import TEMPLATE

if TYPE_CHECKING:
    from hasteward.plugins import Plugins
    from hasteward.ports.discovery import LocalCluster


def survey(plugins: Plugins, directories: tuple[str, ...] = ()) -> Iterator[tuple[str, LocalCluster]]:
    """Yield each cluster that an engine finds on this machine, with the engine's name.

    The scratch servers of restore tests are left out.
    """
    scratch_prefix = f"/{TEMPLATE.rstrip('X')}"
    for name, engine in sorted(plugins.engines.items()):
        if not engine.supports("survey"):
            continue
        for cluster in engine.hooks.survey(directories=directories):
            if scratch_prefix not in cluster.socket:
                yield name, cluster
