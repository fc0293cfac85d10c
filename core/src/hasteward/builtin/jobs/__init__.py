"""Run the jobs of the configuration file."""

from __future__ import annotations

from hasteward.hookspecs import CommandSpec, hookimpl


@hookimpl
def commands() -> tuple[CommandSpec, ...]:
    """Its command."""
    return (
        CommandSpec(
            "run",
            "Run the jobs of the configuration file, one after the other.",
            f"{__name__}.command:COMMAND",
            observed=True,
            section="Unattended",
        ),
    )
