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
            "Stop expecting backups of a cluster that you have removed.",
            f"{__name__}.command:COMMAND",
            section="Repositories",
        ),
    )
