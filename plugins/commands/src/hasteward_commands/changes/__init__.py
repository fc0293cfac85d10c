"""List the transactions that may have been accidents."""

from __future__ import annotations

from hasteward.hookspecs import CommandSpec, hookimpl


@hookimpl
def commands() -> tuple[CommandSpec, ...]:
    """Register the command ``get changes``."""
    return (
        CommandSpec(
            "get changes",
            "List recent drops, truncations and mass changes.",
            f"{__name__}.command:COMMAND",
            section="When something is wrong",
            suggest_for=("changes",),
        ),
    )
