"""Record the runs of this machine, and list them."""

from __future__ import annotations

from collections.abc import Mapping

from hasteward.hookspecs import CommandSpec, ObserverSpec, hookimpl


@hookimpl
def commands() -> tuple[CommandSpec, ...]:
    """Its command."""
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
def observers() -> Mapping[str, ObserverSpec]:
    """The one that writes the record."""
    from hasteward.builtin.runs.recording import Recording

    return {"runs": Recording()}
