"""Write a first configuration file for this machine."""

from __future__ import annotations

from hasteward.hookspecs import CommandSpec, hookimpl


@hookimpl
def commands() -> tuple[CommandSpec, ...]:
    """Its command."""
    return (
        CommandSpec(
            "config init",
            "Find this machine's databases; write a configuration, a password and the repository.",
            f"{__name__}.command:COMMAND",
            section="Unattended",
        ),
    )
