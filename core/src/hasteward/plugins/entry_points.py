"""Find the entry points of plugins, and the names of the plugins that are switched off."""

from __future__ import annotations

import os
from collections.abc import Iterable
from typing import Any, Protocol

from hasteward.hookspecs import (
    ENGINE_GROUP,
    PLUGIN_GROUP,
)
from hasteward.plugins.bundled import OPTIONAL_PROJECTS, BuiltInEntryPoint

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


def switched_off() -> frozenset[str]:
    """Return the names of the plugins and groups in ``HASTEWARD_DISABLE_PLUGINS``."""
    return frozenset(os.environ.get(DISABLE_VARIABLE, "").lower().replace(",", " ").split())


def plugin_and_group_names(entry: EntryPoint) -> set[str]:
    """Return the names by which a plugin can be switched off: its own name, and the name of its group.

    Only optional built-in plugins have one. ``hasteward_operator.policies`` is in the group ``operator``.
    """
    if isinstance(entry, BuiltInEntryPoint) and entry.is_essential:
        return set()
    if isinstance(entry, BuiltInEntryPoint) and entry.project in OPTIONAL_PROJECTS:
        return {entry.name, entry.project}
    return {entry.name.lower()}
