"""Find the entry points of plugins, and the names of the plugins that are switched off."""

from __future__ import annotations

import importlib
import importlib.util
import os
from collections.abc import Iterable
from dataclasses import dataclass
from typing import Any, Protocol

from hasteward.hookspecs import (
    ENGINE_GROUP,
    PLUGIN_GROUP,
)
from hasteward.plugins.bundled import STAND_INS, StandIn

DISABLE_VARIABLE = "HASTEWARD_DISABLE_PLUGINS"


class EntryPoint(Protocol):
    """The part of `importlib.metadata.EntryPoint` that is used here; tests pass their own."""

    @property
    def name(self) -> str:
        """The name on the left of the equals sign."""

    @property
    def group(self) -> str:
        """``hasteward.engines`` or ``hasteward.plugins``."""

    @property
    def value(self) -> str:
        """``module:object``."""

    def load(self) -> Any:
        """Import the object that `value` names."""


def installed_entry_points() -> Iterable[EntryPoint]:
    """Return the installed entry points of engines and of other plugins.

    Identical entry points of two distributions count once: an engine may have been installed by itself, and
    then again as a part of hasteward.
    """
    import importlib_metadata

    installed = importlib_metadata.entry_points()
    ours = (*installed.select(group=ENGINE_GROUP), *installed.select(group=PLUGIN_GROUP))
    distinct = {(entry.group, entry.name, entry.value): entry for entry in ours}
    return list(distinct.values())


@dataclass(frozen=True, slots=True)
class BuiltInEntryPoint:
    """The `EntryPoint` of a built-in plugin. `value` is the full name of its module."""

    value: str
    group = PLUGIN_GROUP

    @property
    def name(self) -> str:
        """The last component of the module's name, without the prefix ``hasteward_``."""
        return self.value.rpartition(".")[2].removeprefix("hasteward_")

    @property
    def project(self) -> str:
        """The project that has the plugin: ``commands``, or an optional group such as ``operator``."""
        return self.value.partition(".")[0].removeprefix("hasteward_")

    @property
    def is_installed(self) -> bool:
        """False if the plugin's project was left out of the build."""
        return importlib.util.find_spec(f"hasteward_{self.project}") is not None

    def load(self) -> Any:
        """Import the plugin's module. Return its stand-in if it is not installed."""
        if not self.is_installed:
            return STAND_INS.get(self.name, StandIn())
        return importlib.import_module(self.value)


def switched_off() -> frozenset[str]:
    """Return the names of the plugins and groups in ``HASTEWARD_DISABLE_PLUGINS``."""
    return frozenset(os.environ.get(DISABLE_VARIABLE, "").lower().replace(",", " ").split())


def plugin_and_group_names(entry: EntryPoint) -> set[str]:
    """Return the names by which a plugin can be switched off: its own name, and the name of its group.

    Only built-in plugins have a group. ``hasteward_operator.policies`` is in the group ``operator``.
    """
    if isinstance(entry, BuiltInEntryPoint) and entry.project != "commands":
        return {entry.name, entry.project}
    return {entry.name.lower()}
