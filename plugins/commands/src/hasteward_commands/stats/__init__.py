"""Show the space that backups take."""

from __future__ import annotations

from hasteward.hookspecs import CommandSpec, hookimpl


@hookimpl
def commands() -> tuple[CommandSpec, ...]:
    """Register the command ``stats``."""
    return (
        CommandSpec(
            "stats",
            "Show how much space the backups of each cluster take, and how they grow.",
            f"{__name__}.command:COMMAND",
            section="Look around",
        ),
    )
