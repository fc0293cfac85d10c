"""Checks the commands that hasteward prints to be pasted, such as those after ``next:``."""

from __future__ import annotations

import functools
import os
import re
import shlex
from collections.abc import Callable, Mapping

from hasteward.cli.catalog import installed
from hasteward.cli.parsing import parser
from hasteward.cli.render.units import COMMAND_LABEL
from hasteward.domain.errors import HastewardError
from hasteward.plugins import Plugins

#: a label, perhaps after the name of a phase, and a command of hasteward
_PRINTED = re.compile(rf"^(?:[\w-]+:)?{COMMAND_LABEL.pattern}(hasteward .*)$", re.MULTILINE)
_COLOUR = re.compile(r"\x1b\[[0-9;]*m")
_END_OF_COMMAND = {"|", "&&", ">", "<", "#"}


def printed_commands(output: str) -> list[str]:
    """Return the labelled commands of hasteward in the output of a run."""
    return _PRINTED.findall(_COLOUR.sub("", output))


def fault_of(command: str, plugins: Callable[[], Plugins]) -> str:
    """Return why a command must not be printed; "" if the real parser takes it and it asks before it acts."""
    try:
        words = shlex.split(command)[1:]
    except ValueError as error:
        return str(error)
    end = next((index for index, word in enumerate(words) if word in _END_OF_COMMAND), len(words))
    if "--help" in words:
        return ""  # the parser would print the help
    try:
        asked = parser.parse(words[:end], plugins)
    except (parser.UsageProblem, HastewardError) as error:
        return str(error)
    if isinstance(asked, parser.Invocation) and asked.given.get("yes"):
        return "--yes confirms a plan that nobody has seen"
    return ""


@functools.cache
def _fault_with_installed_plugins(command: str) -> str:
    return fault_of(command, installed().plugins)


def check_printed_commands(output: str, plugins: Callable[[], Plugins]) -> None:
    """Assert that the commands in the output of a run with these `plugins` can be pasted."""
    for command in printed_commands(output):
        fault = fault_of(command, plugins)
        assert not fault, f"hasteward has printed `{command}`: {fault}"


def check_output_of_process(output: str, environment: Mapping[str, str]) -> None:
    """Assert that the commands in the output of a process with this `environment` can be pasted."""
    if environment.get("PYTHONPATH") != os.environ.get("PYTHONPATH"):
        return  # it may have plugins whose commands and options this process does not know
    for command in printed_commands(output):
        fault = _fault_with_installed_plugins(command)
        assert not fault, f"hasteward has printed `{command}`: {fault}"
