"""List and remove what restores have kept."""

from __future__ import annotations

from hasteward.hookspecs import CommandSpec, hookimpl


@hookimpl
def commands() -> tuple[CommandSpec, ...]:
    """Register the commands ``discard`` and ``get kept``."""
    return (
        CommandSpec(
            "discard",
            "Delete the old data that restores have kept, to free its space.",
            f"{__name__}.command:DISCARD",
            observed=True,
            deletes=True,
            section="Backup and restore",
            suggest_for=("cleanup", "drop"),
        ),
        CommandSpec(
            "get kept",
            "List the old data that restores have kept for `undo`.",
            f"{__name__}.command:GET",
            section="Look around",
            suggest_for=("kept",),
        ),
    )
