"""Mount a repository as files."""

from __future__ import annotations

from hasteward.hookspecs import CommandSpec, hookimpl


@hookimpl
def commands() -> tuple[CommandSpec, ...]:
    """Register the command ``mount``."""
    return (
        CommandSpec(
            "mount",
            "Mount the backups of a repository as files in a directory.",
            f"{__name__}.command:COMMAND",
            section="Look around",
        ),
    )
