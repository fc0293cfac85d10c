"""Save the data of every member, as evidence before a decision."""

from __future__ import annotations

from hasteward.hookspecs import CommandSpec, hookimpl


@hookimpl
def commands() -> tuple[CommandSpec, ...]:
    """Register the command ``capture``."""
    return (
        CommandSpec(
            "capture",
            "Save the data of every member of a replicated cluster, and change nothing.",
            f"{__name__}.command:COMMAND",
            observed=True,
            section="When something is wrong",
            suggest_for=("evidence", "forensics", "preserve"),
        ),
    )
