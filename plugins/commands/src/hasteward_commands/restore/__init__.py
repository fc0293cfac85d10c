"""Restore a backup."""

from __future__ import annotations

from hasteward.hookspecs import CommandSpec, hookimpl


@hookimpl
def commands() -> tuple[CommandSpec, ...]:
    """Register the command ``restore``."""
    return (
        CommandSpec(
            "restore",
            "Restore a backup, or recover to a point in time (--at).",
            f"{__name__}.command:COMMAND",
            observed=True,
            section="Backup and restore",
        ),
    )
