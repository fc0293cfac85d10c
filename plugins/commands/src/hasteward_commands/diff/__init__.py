"""Compare two backups, or the rows of a backup with the live data."""

from __future__ import annotations

from hasteward.hookspecs import CommandSpec, hookimpl


@hookimpl
def commands() -> tuple[CommandSpec, ...]:
    """Register the command ``diff``."""
    return (
        CommandSpec(
            "diff",
            "Find and recover lost rows (--rows), or compare two backups.",
            f"{__name__}.command:COMMAND",
            section="When something is wrong",
        ),
    )
