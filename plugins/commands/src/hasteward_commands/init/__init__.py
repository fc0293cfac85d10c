"""Create a repository."""

from __future__ import annotations

from hasteward.hookspecs import CommandSpec, hookimpl


@hookimpl
def commands() -> tuple[CommandSpec, ...]:
    """Register the command ``init``."""
    return (
        CommandSpec(
            "init",
            "Create a repository.",
            f"{__name__}.command:COMMAND",
            observed=True,
            section="Repositories",
        ),
    )
