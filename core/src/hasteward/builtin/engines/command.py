"""``hasteward engines``."""

from __future__ import annotations

from typing import TYPE_CHECKING

from hasteward.cli.command import Command, Work

if TYPE_CHECKING:
    from hasteward.cli.inputs import Inputs


def _work(_inputs: Inputs) -> Work:
    from hasteward.builtin.engines.request import EnginesRequest
    from hasteward.builtin.engines.text import engines

    return Work(EnginesRequest(), engines)


COMMAND = Command(
    _work,
    "An engine supports one kind of database with one operator, and is installed as its own package. If an"
    " engine uses names of hasteward 0.1.0 that have changed, they keep working and are listed with their new"
    " names.",
    data="hasteward.builtin.engines.request:EnginesData",
    examples=("hasteward engines", "hasteward engines --output json"),
)
