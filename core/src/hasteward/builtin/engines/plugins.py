"""``hasteward plugins``."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass
from typing import TYPE_CHECKING

from hasteward.app.document import Result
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

    rows = [(one.name, one.kind, ", ".join(one.commands), ", ".join(one.hooks)) for one in data.plugins]
    yield from table(("PLUGIN", "KIND", "COMMANDS", "HOOKS"), rows)
    yield from (f"{paint.bad('problem:')} {text}" for text in data.problems)
    if data.switched_off:
        yield f"switched off: {', '.join(data.switched_off)}"


def _answer(inputs: Inputs) -> Answer:
    plugins = inputs.execution.plugins
    rows = tuple(
        PluginData(
            one.name,
            "built-in" if one.is_built_in else "engine" if one.is_engine else "plugin",
            one.origin,
            one.hooks,
            tuple(
                spec.name
                for spec in one.commands
                if spec.mode is not None or any(spec is kept for kept in plugins.commands)
            ),
            tuple(option.name for option in one.options),
        )
        for one in plugins.loaded
    )
    problems = [f"{one.name} cannot be loaded: {one.reason}" for one in plugins.broken]
    problems += [f"{one.name}: {one.reason}" for one in plugins.clashes]
    return Answer(PluginsData(rows, tuple(problems), tuple(entry.name for entry in plugins.off)), _text)


COMMAND = Command(
    _answer,
    "Every feature of hasteward is a plugin. It also names the plugins that cannot be loaded, and commands"
    " that are left out because their name is taken.",
    data=PluginsData,
    examples=("hasteward plugins", "hasteward plugins --output json"),
)
