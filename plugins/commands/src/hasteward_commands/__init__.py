"""The commands of hasteward. Each folder is a plugin, and the package itself declares their hooks."""

from __future__ import annotations

from hasteward.hookspecs import hookimpl
from hasteward_commands.specs import CommandEngineHooks, CommandHooks


@hookimpl
def hookspecs() -> tuple[object, ...]:
    """Declare the hooks of this project."""
    return (CommandEngineHooks, CommandHooks)
