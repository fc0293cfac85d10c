"""``get status --fleet``, which assesses the clusters of many repositories by their backups, and
``retire``.
"""

from __future__ import annotations

from hasteward.hookspecs import CommandSpec, hookimpl


@hookimpl
def commands() -> tuple[CommandSpec, ...]:
    """Register ``retire``."""
    return (
        CommandSpec(
            "retire",
            "Expect no more backups of a cluster.",
            f"{__name__}.command:COMMAND",
            section="Repositories",
        ),
    )
