"""List the installed engines and plugins."""

from __future__ import annotations

from hasteward.hookspecs import CommandSpec, hookimpl


@hookimpl
def commands() -> tuple[CommandSpec, ...]:
    """Register the commands ``engines`` and ``plugins``."""
    return (
        CommandSpec(
            "engines",
            "List the installed engines and what they can do.",
            f"{__name__}.command:COMMAND",
            section="This installation",
        ),
        CommandSpec(
            "plugins",
            "List the built-in and installed plugins, with their hooks.",
            f"{__name__}.plugins:COMMAND",
            section="This installation",
        ),
    )
