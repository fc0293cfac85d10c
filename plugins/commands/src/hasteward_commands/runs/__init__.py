"""Record the runs of this machine, and list them."""

from __future__ import annotations

from collections.abc import Mapping

from hasteward.hookspecs import CommandSpec, ObserverHooks, hookimpl


@hookimpl
def commands() -> tuple[CommandSpec, ...]:
    """Register the command ``get runs``."""
    return (
        CommandSpec(
            "get runs",
            "List the last runs on this machine, or show one.",
            f"{__name__}.command:COMMAND",
            section="Look around",
            suggest_for=("runs", "history", "log", "logs", "get run"),
        ),
    )


@hookimpl
def observers() -> Mapping[str, ObserverHooks]:
    """Return the observer that writes the record of each run."""
    from hasteward_commands.runs.recording import Recording

    return {"runs": Recording()}
