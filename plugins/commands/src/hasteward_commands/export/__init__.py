"""Write a backup to a file."""

from __future__ import annotations

from hasteward.hookspecs import CommandSpec, hookimpl


@hookimpl
def commands() -> tuple[CommandSpec, ...]:
    """Register the command ``export``."""
    return (
        CommandSpec(
            "export",
            "Write a backup to an SQL file or an archive.",
            f"{__name__}.command:COMMAND",
            observed=True,
            section="Backup and restore",
        ),
    )
