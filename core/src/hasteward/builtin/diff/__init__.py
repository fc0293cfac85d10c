"""Compare two backups."""

from __future__ import annotations

from hasteward.hookspecs import CommandSpec, hookimpl


@hookimpl
def commands() -> tuple[CommandSpec, ...]:
    """Its command."""
    return (
        CommandSpec(
            "diff",
            "Compare two backups: which databases and tables have grown.",
            f"{__name__}.command:COMMAND",
            section="Look around",
        ),
    )
