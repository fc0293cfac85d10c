"""Install a restic that hasteward accepts."""

from __future__ import annotations

from hasteward.hookspecs import CommandSpec, hookimpl


@hookimpl
def commands() -> tuple[CommandSpec, ...]:
    """Register the command ``install-restic``."""
    return (
        CommandSpec(
            "install-restic",
            "Install a supported version of restic for hasteward's own use.",
            f"{__name__}.command:COMMAND",
            section="Get started",
        ),
    )
