"""Run restic itself on a repository."""

from __future__ import annotations

from hasteward.hookspecs import CommandSpec, hookimpl


@hookimpl
def commands() -> tuple[CommandSpec, ...]:
    """Register the command ``restic``."""
    return (
        CommandSpec(
            "restic",
            "Run restic on a repository, with its password and credentials.",
            f"{__name__}.command:COMMAND",
            section="Repositories",
        ),
    )
