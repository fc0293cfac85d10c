"""Show whether all clusters are healthy and protected."""

from __future__ import annotations

from hasteward.hookspecs import CommandSpec, hookimpl


@hookimpl
def commands() -> tuple[CommandSpec, ...]:
    """Register ``get status``."""
    return (
        CommandSpec(
            "get status",
            "Show whether all clusters are healthy and protected.",
            f"{__name__}.command:COMMAND",
            section="Look around",
            suggest_for=("status", "clusters", "get clusters"),
        ),
    )
