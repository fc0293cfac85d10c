"""The web console and the HTTP API of hasteward.

It decides nothing itself. It runs hasteward's commands in processes of their own and shows their JSON; in
Kubernetes, it creates the objects that the operator carries out.
"""

from __future__ import annotations

from hasteward import CommandSpec, hookimpl


@hookimpl
def commands() -> tuple[CommandSpec, ...]:
    """Declare the commands. Every start of hasteward imports this module, so it imports nothing else."""
    return (
        CommandSpec(
            "console",
            "Serve the web console and the HTTP API.",
            f"{__name__}.command:COMMAND",
            section="Look around",
            suggest_for=("ui", "web", "dashboard"),
        ),
        CommandSpec(
            "get locks",
            "List the locks of a repository.",
            f"{__name__}.locks:COMMAND",
            section="Repositories",
        ),
    )
