"""Compare two backups, or the rows of a backup with the live data."""

from __future__ import annotations

from hasteward.hookspecs import CommandSpec, hookimpl


@hookimpl
def commands() -> tuple[CommandSpec, ...]:
    """Its command."""
    return (
        CommandSpec(
            "diff",
            "Compare two backups; with --rows, find and get back lost rows.",
            f"{__name__}.command:COMMAND",
            section="Look around",
        ),
    )
