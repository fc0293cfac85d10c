"""Undo an unfinished repair, or a restore."""

from __future__ import annotations

from hasteward.hookspecs import CommandSpec, hookimpl


@hookimpl
def commands() -> tuple[CommandSpec, ...]:
    """Register the command ``undo``."""
    return (
        CommandSpec(
            "undo",
            "Undo the last restore, or an unfinished repair.",
            f"{__name__}.command:COMMAND",
            observed=True,
            section="When something is wrong",
            suggest_for=("rollback", "revert"),
        ),
    )
