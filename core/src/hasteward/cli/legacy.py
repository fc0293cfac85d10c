"""The tables of commands and settings that earlier releases offered. `Catalog` has replaced them."""

from __future__ import annotations

from dataclasses import dataclass

from hasteward.cli.catalog import Catalog, plugin_settings
from hasteward.cli.command import Command, import_target
from hasteward.cli.shared import BASIC
from hasteward.config.setting import Setting

_CATALOG = Catalog()


@dataclass(frozen=True, slots=True)
class Entry:
    """A command and the module that defines it."""

    module: str
    help: str
    observed: bool = False

    def load(self) -> Command:
        """Import the command."""
        command: Command = import_target(self.module)
        return command


def load_verb(command: str) -> Command:
    """Import a built-in command. This is kept for users of earlier releases; `Catalog` replaces it."""
    return _CATALOG[command]


def every_setting() -> list[Setting]:
    """Return the settings of all built-in commands."""
    return _CATALOG.every_setting()


def settings_of(verb: Command) -> list[Setting]:
    """Return every setting that the command accepts."""
    observing = OBSERVING if verb.observed else ()
    return every_setting() if verb.every_setting else [*dict.fromkeys((*verb.settings, *BASIC, *observing))]


Verb = Command
VERBS = {name: Entry(spec.target, spec.help, spec.observed) for name, spec in _CATALOG.specs().items()}
GROUPS = {name.split()[0]: "" for name in VERBS if " " in name}
OBSERVED = tuple(name for name, entry in VERBS.items() if entry.observed)
OBSERVING = tuple(plugin_settings(_CATALOG.plugins()))
SETTINGS = tuple(every_setting())
BY_NAME = {setting.name: setting for setting in SETTINGS}
