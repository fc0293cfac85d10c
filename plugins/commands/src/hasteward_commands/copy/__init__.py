"""Copy backups to other repositories."""

from __future__ import annotations

from hasteward.hookspecs import CommandSpec, hookimpl


@hookimpl
def commands() -> tuple[CommandSpec, ...]:
    """Register the command ``copy``."""
    return (
        CommandSpec(
            "copy",
            "Copy backups to other repositories.",
            f"{__name__}.command:COMMAND",
            observed=True,
            section="Repositories",
            aliases=("sync",),
        ),
    )
