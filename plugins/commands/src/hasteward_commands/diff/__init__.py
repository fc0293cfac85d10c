"""Compare two backups, or the rows of a backup with the live data."""

from __future__ import annotations

from hasteward.hookspecs import CommandSpec, hookimpl


@hookimpl
def commands() -> tuple[CommandSpec, ...]:
    """Register the command ``diff``."""
    return (
        CommandSpec(
            "diff",
            "Compare two backups, or find and recover lost rows (--rows).",
            f"{__name__}.command:COMMAND",
            section="Look around",
        ),
    )
