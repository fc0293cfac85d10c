"""``hasteward schema COMMAND``."""

from __future__ import annotations

import json
from typing import TYPE_CHECKING

from hasteward.cli.catalog import Catalog
from hasteward.cli.command import Answer, Argument, Command
from hasteward.domain.errors import ExitCode

if TYPE_CHECKING:
    from hasteward.cli.inputs import Inputs


def _answer(inputs: Inputs) -> Answer:
    from hasteward_commands.about.json_schema import schema

    document = schema(" ".join(inputs.words("command")), Catalog(lambda: inputs.execution.plugins))
    return Answer(document, lambda data, _paint: json.dumps(data, indent=2).splitlines())


COMMAND = Command(
    _answer,
    "The schema describes what the command prints with --output json. It works for commands of plugins too.",
    arguments=(Argument("command", several=True),),
    exit_codes={ExitCode.INVALID: "there is no such command"},
    examples=("hasteward schema triage", "hasteward schema get backups"),
)
