"""List what a backup holds."""

from __future__ import annotations

from hasteward.hookspecs import CommandSpec, hookimpl


@hookimpl
def commands() -> tuple[CommandSpec, ...]:
    """Register the command ``ls``."""
    text = "List the databases, tables or files in a backup."
    return (CommandSpec("ls", text, f"{__name__}.command:COMMAND", section="Look around"),)
