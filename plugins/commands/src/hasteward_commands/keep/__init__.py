"""Hold one backup under a label, or release it."""

from __future__ import annotations

from hasteward.hookspecs import CommandSpec, hookimpl


@hookimpl
def commands() -> tuple[CommandSpec, ...]:
    """Register the command ``keep``."""
    return (
        CommandSpec(
            "keep",
            "Hold one backup under a label, whatever the retention policy says.",
            f"{__name__}.command:COMMAND",
            observed=True,
            section="Repositories",
        ),
    )
