"""Report the health of a cluster."""

from __future__ import annotations

from hasteward.hookspecs import CommandSpec, hookimpl


@hookimpl
def commands() -> tuple[CommandSpec, ...]:
    """Register the command ``triage``."""
    return (
        CommandSpec(
            "triage",
            "Report the health of a replicated cluster, with the evidence.",
            f"{__name__}.command:COMMAND",
            observed=True,
            section="When something is wrong",
        ),
    )
