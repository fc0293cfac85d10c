"""List the known repositories."""

from __future__ import annotations

from hasteward.hookspecs import CommandSpec, hookimpl


@hookimpl
def commands() -> tuple[CommandSpec, ...]:
    """Register the command ``get repositories``."""
    return (
        CommandSpec(
            "get repositories",
            "List the known repositories and their state.",
            f"{__name__}.command:COMMAND",
            section="Repositories",
            suggest_for=("repositories", "get repository"),
        ),
    )
