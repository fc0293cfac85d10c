"""``hasteward plugins``."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass
from typing import TYPE_CHECKING

from hasteward.app.output.document import Result
from hasteward.cli.command import Answer, Command

if TYPE_CHECKING:
    from hasteward.cli.inputs import Inputs
    from hasteward.cli.paint import Paint


@dataclass(frozen=True, slots=True)
class PluginData(Result):
    """A plugin. `kind` is ``built-in``, ``engine`` or ``plugin``; `origin` is the module or object."""

    name: str
    kind: str
    origin: str
    hooks: tuple[str, ...]
    commands: tuple[str, ...]
    options: tuple[str, ...]


@dataclass(frozen=True, slots=True)
class PluginsData(Result):
    """All plugins in the order of loading. `problems` are those that failed, and commands that clash."""

    plugins: tuple[PluginData, ...]
    problems: tuple[str, ...]
    switched_off: tuple[str, ...] = ()


def _text(data: PluginsData, paint: Paint) -> Iterable[str]:
    from hasteward.cli.render.units import table

    rows = [
        (plugin.name, plugin.kind, ", ".join(plugin.commands), ", ".join(plugin.hooks))
        for plugin in data.plugins
    ]
    yield from table(("PLUGIN", "KIND", "COMMANDS", "HOOKS"), rows)
    yield from (f"{paint.bad('problem:')} {text}" for text in data.problems)
    if data.switched_off:
        yield f"switched off: {', '.join(data.switched_off)}"


def _answer(inputs: Inputs) -> Answer:
    """List the loaded plugins, the broken or clashing plugins, and the plugins that are switched off."""
    plugins = inputs.execution.plugins
    rows = []
    for plugin in plugins.loaded:
        if plugin.is_built_in:
            kind = "built-in"
        elif plugin.is_engine:
            kind = "engine"
        else:
            kind = "plugin"
        # A command whose name was taken by another plugin is left out. Commands with a `mode` share their
        # name on purpose, as ``serve`` and ``serve --local`` do.
        commands = tuple(
            spec.name
            for spec in plugin.commands
            if spec.mode is not None or any(spec is registered for registered in plugins.commands)
        )
        options = tuple(option.name for option in plugin.options)
        rows.append(PluginData(plugin.name, kind, plugin.origin, plugin.hooks, commands, options))
    problems = [f"{broken.name} cannot be loaded: {broken.reason}" for broken in plugins.broken]
    problems += [f"{clash.name}: {clash.reason}" for clash in plugins.clashes]
    switched_off = tuple(entry.name for entry in plugins.off)
    return Answer(PluginsData(tuple(rows), tuple(problems), switched_off), _text)


COMMAND = Command(
    _answer,
    "Every feature of hasteward is a plugin. The list also shows plugins that cannot be loaded, and commands"
    " that are unavailable because another plugin uses their name.",
    data=PluginsData,
    examples=("hasteward plugins", "hasteward plugins --output json"),
)
