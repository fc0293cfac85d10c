"""Accept the gaps of a cluster's backups."""

from __future__ import annotations

from hasteward.hookspecs import CommandSpec, hookimpl


@hookimpl
def commands() -> tuple[CommandSpec, ...]:
    """Register the command ``accept``."""
    return (
        CommandSpec(
            "accept",
            "Confirm that data is missing from the backups on purpose.",
            f"{__name__}.command:COMMAND",
            observed=True,
            section="Backup and restore",
        ),
    )
