"""Check a repository for damage."""

from __future__ import annotations

from hasteward.hookspecs import CommandSpec, hookimpl


@hookimpl
def commands() -> tuple[CommandSpec, ...]:
    """Register the command ``check``."""
    return (
        CommandSpec(
            "check",
            "Check a repository for damage, and show which backups can be restored.",
            f"{__name__}.command:COMMAND",
            observed=True,
            section="Repositories",
        ),
    )
