"""Restore a backup into a scratch server, and compare."""

from __future__ import annotations

from hasteward.hookspecs import CommandSpec, hookimpl


@hookimpl
def commands() -> tuple[CommandSpec, ...]:
    """Register the command ``verify``."""
    return (
        CommandSpec(
            "verify",
            "Test a backup by restoring it into a scratch server.",
            f"{__name__}.command:COMMAND",
            observed=True,
            section="Backup and restore",
        ),
    )
