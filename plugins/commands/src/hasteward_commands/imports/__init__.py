"""Make a backup of a dump that another tool has made."""

from __future__ import annotations

from hasteward.hookspecs import CommandSpec, hookimpl


@hookimpl
def commands() -> tuple[CommandSpec, ...]:
    """Register the command ``import``."""
    return (
        CommandSpec(
            "import",
            "Turn a dump that another tool has made into a backup.",
            f"{__name__}.command:COMMAND",
            observed=True,
            section="Backup and restore",
        ),
    )
