"""Back a cluster up."""

from __future__ import annotations

from hasteward.hookspecs import CommandSpec, hookimpl


@hookimpl
def commands() -> tuple[CommandSpec, ...]:
    """Register the command ``backup``."""
    return (
        CommandSpec(
            "backup",
            "Back up databases or files to a restic repository.",
            f"{__name__}.command:COMMAND",
            observed=True,
            section="Backup and restore",
            suggest_for=("dump", "save"),
        ),
    )
