"""Detect commands and options whose names another plugin, or core, already uses."""

from __future__ import annotations

from collections.abc import Collection, Iterable
from dataclasses import replace
from typing import NamedTuple

from hasteward.domain.errors import InvalidInput
from hasteward.domain.option import Kind
from hasteward.hookspecs import (
    CommandSpec,
)
from hasteward.plugins.plugin import Broken, Plugin


def distinct_commands(plugins: Iterable[Plugin]) -> tuple[tuple[CommandSpec, ...], tuple[Broken, ...]]:
    """Return the plugins' commands, and a `Broken` for each command whose name was already taken.

    A word cannot be both a command and a group, as ``get`` is in ``get backups``. Plugins may share a command
    such as ``serve`` if each declares a `mode` of it; the later plugins then only extend its help.
    """
    commands: dict[str, CommandSpec] = {}
    owners: dict[str, str] = {}
    clashes = []
    for plugin in plugins:
        for spec in plugin.commands:
            group = spec.name.rpartition(" ")[0]
            base = commands.get(spec.name)
            if spec.mode and base and base.mode is not None:
                commands[spec.name] = replace(base, help=f"{base.help} {spec.help}")
                continue
            taken = ""
            if spec.name in owners:
                taken = spec.name
            elif group in commands:
                taken = group
            if taken:
                reason = f"its command {spec.name!r} is left out: {owners[taken]} already has {taken!r}"
                clashes.append(Broken(plugin.name, plugin.origin, reason))
                continue
            commands[spec.name] = spec
            owners[spec.name] = plugin.origin
            owners.setdefault(group, plugin.origin)
    return tuple(commands.values()), tuple(clashes)


class Reservation(NamedTuple):
    """The use of an option name: the shape of its value, and the engine that declared it first."""

    shape: Kind
    #: "" if the name belongs to core or to a plugin that is no engine
    engine: str


def initial_reservations(reserved: Collection[str], loaded: Iterable[Plugin]) -> dict[str, Reservation]:
    """Return the option names that no further plugin may use.

    These are core's own settings (`reserved`), and the options of the `loaded` plugins. No engine can share
    them, so their shape does not matter.
    """
    names = list(reserved)
    for plugin in loaded:
        names.extend(option.name for option in plugin.options)
    return dict.fromkeys(names, Reservation(Kind.TEXT, engine=""))


def reserve_options(plugin: Plugin, reservations: dict[str, Reservation]) -> None:
    """Add the plugin's options to `reservations`, or raise InvalidInput if a name is invalid or taken.

    Only engines can share an option name, and only if its value has the same shape for all of them.
    """
    engine = plugin.name if plugin.is_engine else ""
    own: dict[str, Reservation] = {}
    for option in plugin.options:
        if option.problem:
            raise InvalidInput(option.problem)
        if option.name in own:
            raise InvalidInput(f"it declares option {option.name!r} twice")
        shape, owner = reservations.get(option.name, Reservation(option.shape, engine))
        if option.name in reservations and not owner:
            raise InvalidInput(f"option {option.name!r} has the name of one of hasteward's own settings")
        if owner and not plugin.is_engine:
            raise InvalidInput(f"option {option.name!r} has the name of an option of engine {owner}")
        if shape is not option.shape:
            raise InvalidInput(
                f"option {option.name!r} is {option.shape.value} here and {shape.value} for engine {owner}"
            )
        own[option.name] = Reservation(shape, owner)
    reservations.update(own)
