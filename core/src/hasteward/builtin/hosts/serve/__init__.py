"""Work by schedules until stopped: as the operator in Kubernetes, or by the jobs of this machine's file."""

from __future__ import annotations

from hasteward.hookspecs import CommandSpec, hookimpl


@hookimpl
def commands() -> tuple[CommandSpec, ...]:
    """Its command."""
    return (
        CommandSpec(
            "serve",
            "Run the operator; with --local, the jobs of this machine.",
            f"{__name__}.command:COMMAND",
            section="Unattended",
        ),
    )
