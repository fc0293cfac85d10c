"""Lets a public module import each of its names on first use.

The names are listed once, in the stub beside the module, which type checkers read too. Some are defined by
bundled plugins, so core forwards them without importing a plugin itself.
"""

from __future__ import annotations

import importlib
import importlib.util
import os
import re
import sys

_EXPORT = re.compile(r"^from (\S+) import (\w+) as \2$", re.MULTILINE)


def is_installed(package: str) -> bool:
    """Return whether a package is there, and not only what a build keeps of a plugin that it leaves out."""
    spec = importlib.util.find_spec(package)
    if spec is None or spec.origin is None:
        return False
    return not os.path.exists(f"{os.path.dirname(spec.origin)}/left-out")  # noqa: PTH110, PTH120 - pathlib is slow to import


class Facade:
    """The public names of `module`, whose source is `file`. Each is imported when it is first used.

    The stub beside `file` lists them, as lines ``from .home import name as name``. The module sets its
    ``__getattr__`` to `load`.
    """

    def __init__(self, module: str, file: str) -> None:
        self._module = sys.modules[module]
        with open(f"{os.path.splitext(file)[0]}.pyi", encoding="utf-8") as stub:  # noqa: PTH122, PTH123 - pathlib is slow to import
            self._homes = {name: home for home, name in _EXPORT.findall(stub.read())}

    def names(self) -> list[str]:
        """Return the names for ``__all__``, without those of plugins that are not installed."""
        packages = {name: home.partition(".")[0] for name, home in self._homes.items()}
        absent = {name for name in set(packages.values()) if name and not is_installed(name)}
        return sorted(name for name, package in packages.items() if package not in absent)

    def load(self, name: str) -> object:
        """Import a public name. This is the module's ``__getattr__``."""
        if name not in self._homes:
            raise AttributeError(f"module {self._module.__name__!r} has no attribute {name!r}")
        value = getattr(importlib.import_module(self._homes[name], self._module.__package__), name)
        setattr(self._module, name, value)
        return value
