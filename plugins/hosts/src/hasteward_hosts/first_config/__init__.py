"""Write a first configuration file for this machine, and name what the file lacks later."""

from __future__ import annotations

from typing import TYPE_CHECKING

from hasteward.hookspecs import CommandSpec, hookimpl

if TYPE_CHECKING:
    from hasteward.cli.inputs import Inputs
    from hasteward_monitoring.scheduling.evidence import Evidence


@hookimpl
def evidence(inputs: Inputs) -> list[Evidence]:
    """Report the servers and container data on this machine that no backup covers."""
    from hasteward_hosts.first_config.uncovered_data import uncovered
    from hasteward_monitoring.scheduling.evidence import Evidence

    facts = tuple(uncovered(inputs))
    return [Evidence("", facts)] if facts else []


@hookimpl
def commands() -> tuple[CommandSpec, ...]:
    """Declare ``config init``."""
    return (
        CommandSpec(
            "config init",
            "Find this machine's databases, and set up their backups.",
            f"{__name__}.command:COMMAND",
            section="Get started",
        ),
    )
