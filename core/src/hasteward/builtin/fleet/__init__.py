"""Judge the clusters of many repositories by their backups alone, for ``get status --fleet``; and retire."""

from __future__ import annotations

from hasteward.hookspecs import CommandSpec, hookimpl


@hookimpl
def commands() -> tuple[CommandSpec, ...]:
    """Its command."""
    return (
        CommandSpec(
            "retire",
            "Expect no more backups of a cluster.",
            f"{__name__}.command:COMMAND",
            section="Repositories",
        ),
    )
