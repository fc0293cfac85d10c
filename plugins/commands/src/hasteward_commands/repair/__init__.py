"""Repair unhealthy members."""

from __future__ import annotations

from hasteward.hookspecs import CommandSpec, hookimpl


@hookimpl
def commands() -> tuple[CommandSpec, ...]:
    """Register the command ``repair``."""
    return (
        CommandSpec(
            "repair",
            "Repair the unhealthy members of a replicated cluster, with the least destructive method.",
            f"{__name__}.command:COMMAND",
            observed=True,
            section="When something is wrong",
            suggest_for=("heal", "fix"),
        ),
    )
