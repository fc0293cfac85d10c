"""Find the plugins that come with hasteward.

A search for entry points takes longer than a quick command. So each bundled project lists its plugins in its
file ``plugins.txt``, and core knows only the names of the projects. A line there has a number that orders the
plugins, the module, and the word ``essential`` if the plugin cannot be switched off.
"""

from __future__ import annotations

import functools
import importlib
import importlib.util
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from hasteward.facade import is_installed
from hasteward.hookspecs import PLUGIN_GROUP

ESSENTIAL_PROJECTS = ("commands", "kit", "kubernetes", "monitoring", "pitr", "restic", "via")
#: Each is a group that ``HASTEWARD_DISABLE_PLUGINS`` can switch off. A build without one keeps only the
#: modules that declare its commands and options, so that their use is refused by name.
OPTIONAL_PROJECTS = ("hosts", "notices", "operator", "s3")


@dataclass(frozen=True, slots=True)
class BuiltInEntryPoint:
    """The `EntryPoint` of a built-in plugin. `value` is the full name of its module."""

    value: str
    is_essential: bool = False
    group = PLUGIN_GROUP

    @property
    def name(self) -> str:
        """The last component of the module's name, without the prefix ``hasteward_``."""
        return self.value.rpartition(".")[2].removeprefix("hasteward_")

    @property
    def project(self) -> str:
        """The project that has the plugin, such as ``commands`` or ``operator``."""
        return self.value.partition(".")[0].removeprefix("hasteward_")

    @property
    def is_installed(self) -> bool:
        """False if the plugin's project was left out of the build."""
        return self.project not in absent_groups()

    def load(self) -> Any:
        """Import the plugin's module."""
        return importlib.import_module(self.value)


@dataclass(frozen=True, slots=True)
class Bundle:
    """The built-in plugins in their order. `damaged` has the reason for each project whose list is lost."""

    entry_points: tuple[BuiltInEntryPoint, ...]
    damaged: tuple[tuple[str, str], ...] = ()


@functools.cache
def bundle() -> Bundle:
    """Read the lists of all bundled projects, without importing anything of them."""
    numbered: list[tuple[int, BuiltInEntryPoint]] = []
    damaged = []
    for project in (*ESSENTIAL_PROJECTS, *OPTIONAL_PROJECTS):
        try:
            numbered += _listed_plugins(f"hasteward_{project}")
        except (ImportError, OSError, ValueError) as error:
            damaged.append((project, f"{type(error).__name__}: {error}"))
    numbered.sort(key=lambda row: row[0])
    return Bundle(tuple(entry for _, entry in numbered), tuple(damaged))


def _listed_plugins(package: str) -> list[tuple[int, BuiltInEntryPoint]]:
    """Return the number and the entry point of each plugin in the package's list."""
    spec = importlib.util.find_spec(package)
    if spec is None or spec.origin is None:
        raise ModuleNotFoundError(f"No module named {package!r}")
    lines = Path(spec.origin).with_name("plugins.txt").read_text(encoding="utf-8").splitlines()
    rows = [line.split() for line in lines if line and not line.startswith("#")]
    if not rows:
        raise ValueError(f"the file plugins.txt of {package} is empty")
    return [(int(number), BuiltInEntryPoint(module, "essential" in marks)) for number, module, *marks in rows]


@functools.cache
def absent_groups() -> frozenset[str]:
    """Return the optional projects that were left out of the build."""
    return frozenset(project for project in OPTIONAL_PROJECTS if not is_installed(f"hasteward_{project}"))
