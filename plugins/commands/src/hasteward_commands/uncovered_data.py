"""Ask which data of this machine no backup covers."""

from __future__ import annotations

from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from hasteward.cli.inputs import Inputs
    from hasteward_monitoring.scheduling.evidence import Uncovered


def uncovered_data(inputs: Inputs) -> list[Uncovered]:
    """Return the data on this machine that belongs to no configured cluster, and so is not backed up.

    Only the plugin `first_config`, which surveys the machine, is asked for its evidence. The other plugins
    would read the repositories.
    """
    facts: list[Uncovered] = []
    for plugin in inputs.execution.plugins.loaded:
        if plugin.name == "first_config":
            for evidence in plugin.call("evidence", inputs=inputs, listings=None):
                facts.extend(evidence.facts)
    return facts
