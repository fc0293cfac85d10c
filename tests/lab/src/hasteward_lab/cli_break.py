"""`hasteward lab break`: every action of `chaos.actions` as a command."""

from __future__ import annotations

import argparse
import sys
from typing import Any

from hasteward_lab.chaos.actions import ACTIONS, Action, Argument, action
from hasteward_lab.lab import Lab


def add_parser(parser: argparse.ArgumentParser) -> None:
    """Add a subcommand for each action."""
    actions = parser.add_subparsers(dest="action", required=True, metavar="ACTION")
    for definition in ACTIONS:
        text = f"{definition.text} (undo: {definition.undo})" if definition.undo else definition.text
        subparser = actions.add_parser(definition.name, help=text, description=text)
        for argument in definition.arguments:
            _add_argument(subparser, argument)


def _add_argument(parser: argparse.ArgumentParser, argument: Argument) -> None:
    if argument.flag:
        parser.add_argument(argument.name, action="store_true", help=argument.text)
        return
    options: dict[str, Any] = {"nargs": "*"} if argument.many else {}
    if argument.choices:
        options["choices"] = argument.choices
    if argument.name.startswith("--"):
        options.update(default=argument.default, metavar=argument.name.lstrip("-").upper())
    elif argument.choices:
        options["metavar"] = argument.name.upper()
    text = f"{argument.text}: {', '.join(argument.choices)}" if argument.choices else argument.text
    parser.add_argument(argument.name, type=argument.kind, help=text, **options)


def run(arguments: argparse.Namespace) -> int:
    """Run one action and print its result."""
    chosen = action(arguments.action)
    result = chosen.call(Lab.attach(arguments.name), _argument_values(chosen, arguments))
    undo_hint = f"; undo: hasteward lab break --name {arguments.name} {chosen.undo}" if chosen.undo else ""
    result_text = f": {result}" if result is not None else ""
    sys.stderr.write(f"{chosen.name}{result_text}{undo_hint}\n")
    return 0


def _argument_values(chosen: Action, arguments: argparse.Namespace) -> dict[str, Any]:
    """Return the parsed values of the action's own arguments, by Python name (`one_way`)."""
    names = [argument.name.lstrip("-").replace("-", "_") for argument in chosen.arguments]
    return {name: getattr(arguments, name) for name in names}
