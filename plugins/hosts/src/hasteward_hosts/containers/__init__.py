"""Make clusters of the labelled containers of Docker or podman, and list them."""

from __future__ import annotations

from typing import TYPE_CHECKING

from hasteward.hookspecs import CommandSpec, hookimpl

if TYPE_CHECKING:
    from hasteward.cli.inputs import Inputs
    from hasteward.ports.discovery import NamedCluster


@hookimpl
def named_clusters(inputs: Inputs) -> list[NamedCluster]:
    """Return a cluster for each labelled container, including those that have gone."""
    from hasteward.cli.cluster_tables import has_containers

    if not has_containers(inputs.settings.file):
        return []
    from hasteward_hosts.containers.discovery import Containers

    return Containers(inputs.settings.file, inputs.execution).clusters()


@hookimpl
def commands() -> tuple[CommandSpec, ...]:
    """Declare ``get containers``."""
    return (
        CommandSpec(
            "get containers",
            "List containers, and show which of them are backed up.",
            f"{__name__}.command:COMMAND",
            section="Look around",
            suggest_for=("containers", "get container"),
        ),
    )
