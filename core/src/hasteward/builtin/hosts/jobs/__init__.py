"""Run the jobs of the configuration file."""

from __future__ import annotations

from hasteward.hookspecs import CommandSpec, hookimpl


@hookimpl
def commands() -> tuple[CommandSpec, ...]:
    """Its commands."""
    return (
        CommandSpec(
            "run",
            "Run the jobs of the configuration file.",
            f"{__name__}.command:COMMAND",
            observed=True,
            section="Unattended",
        ),
        CommandSpec(
            "get jobs",
            "List the jobs of the configuration file, with their last and next run.",
            f"{__name__}.listing:COMMAND",
            section="Unattended",
        ),
    )
