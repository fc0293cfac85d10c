"""List the containers of Docker or podman. `hasteward.cli.containers` makes clusters of them."""

from __future__ import annotations

from hasteward.hookspecs import CommandSpec, hookimpl


@hookimpl
def commands() -> tuple[CommandSpec, ...]:
    """Its command."""
    return (
        CommandSpec(
            "get containers",
            "List the containers that are backed up, those that have gone, and databases without a label.",
            f"{__name__}.command:COMMAND",
            section="Look around",
            suggest_for=("containers", "get container"),
        ),
    )
