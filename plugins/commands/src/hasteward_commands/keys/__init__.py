"""Manage the passwords of a repository."""

from __future__ import annotations

from hasteward.hookspecs import CommandSpec, hookimpl


@hookimpl
def commands() -> tuple[CommandSpec, ...]:
    """Register the ``key`` commands."""
    return (
        CommandSpec(
            "key list",
            "List the keys of a repository, one for each password.",
            f"{__name__}.list:COMMAND",
            section="Repositories",
        ),
        CommandSpec(
            "key add",
            "Add a password that opens a repository.",
            f"{__name__}.add:COMMAND",
            observed=True,
            section="Repositories",
        ),
        CommandSpec(
            "key rotate",
            "Change a repository's password, and store the new one.",
            f"{__name__}.rotate:COMMAND",
            observed=True,
            deletes=True,
            section="Repositories",
        ),
        CommandSpec(
            "key remove",
            "Remove a key, so that its password no longer opens the repository.",
            f"{__name__}.remove:COMMAND",
            observed=True,
            deletes=True,
            section="Repositories",
        ),
    )
