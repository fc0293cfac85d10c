"""Check that everything hasteward needs is in place."""

from __future__ import annotations

from hasteward.hookspecs import CommandSpec, hookimpl


@hookimpl
def commands() -> tuple[CommandSpec, ...]:
    """Register the command ``doctor``."""
    return (
        CommandSpec(
            "doctor",
            "Check that everything hasteward needs is in place.",
            f"{__name__}.command:COMMAND",
            section="Get started",
        ),
    )
