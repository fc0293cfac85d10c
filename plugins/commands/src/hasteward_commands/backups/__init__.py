"""List the snapshots of a repository."""

from __future__ import annotations

from hasteward.hookspecs import CommandSpec, hookimpl


@hookimpl
def commands() -> tuple[CommandSpec, ...]:
    """Register the command ``get backups``."""
    return (
        CommandSpec(
            "get backups",
            "List the snapshots of a repository.",
            f"{__name__}.command:COMMAND",
            section="Look around",
            suggest_for=("backups", "snapshots", "list", "get snapshots", "get backup"),
        ),
    )
