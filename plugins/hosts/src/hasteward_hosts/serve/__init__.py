"""Run the jobs of this machine's file by their schedules, until stopped."""

from __future__ import annotations

from hasteward.hookspecs import CommandSpec, hookimpl


@hookimpl
def commands() -> tuple[CommandSpec, ...]:
    """Declare ``serve --local``."""
    return (
        CommandSpec(
            "serve",
            "With --local, run the jobs of this machine.",
            f"{__name__}.command:COMMAND",
            section="Schedules and notifications",
            mode="local",
        ),
    )
