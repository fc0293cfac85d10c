"""Ask the engines what runs on this machine."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING

from hasteward.kit.dead_scratch import TEMPLATE

if TYPE_CHECKING:
    from hasteward.plugins import Plugins
    from hasteward.ports.discovery import LocalCluster


def survey(plugins: Plugins, directories: tuple[str, ...] = ()) -> Iterator[tuple[str, LocalCluster]]:
    """What each engine finds, with the engine's name. The scratch servers of drills are left out."""
    for name, engine in sorted(plugins.engines.items()):
        for cluster in engine.hooks.survey(directories=directories) if engine.supports("survey") else ():
            if f"/{TEMPLATE.rstrip('X')}" not in cluster.socket:
                yield name, cluster
