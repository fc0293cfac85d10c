"""``hasteward engines``."""

from __future__ import annotations

from typing import TYPE_CHECKING

from hasteward.cli.command import Command, Work

if TYPE_CHECKING:
    from hasteward.cli.inputs import Inputs


def _work(_inputs: Inputs) -> Work:
    from hasteward_commands.engines.request import EnginesRequest
    from hasteward_commands.engines.text import engines

    return Work(EnginesRequest(), engines)


COMMAND = Command(
    _work,
    "An engine is a separately installed package that adds support for a kind of database.",
    data="hasteward_commands.engines.request:EnginesData",
    examples=("hasteward engines", "hasteward engines --output json"),
)
