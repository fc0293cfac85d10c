"""Remove the backups that a retention policy does not keep."""

from __future__ import annotations

from hasteward.hookspecs import CommandSpec, hookimpl


@hookimpl
def commands() -> tuple[CommandSpec, ...]:
    """Register ``prune``."""
    return (
        CommandSpec(
            "prune",
            "Delete old backups according to a retention policy.",
            f"{__name__}.command:COMMAND",
            observed=True,
            deletes=True,
            section="Repositories",
        ),
    )
