"""Find the names in an engine's code that have changed since hasteward 0.1.0.

They keep working, so a run does not warn about them. Engines may import them inside functions, so this parses
the source files instead of looking at the loaded modules.
"""

from __future__ import annotations

import ast
import re
import sys
from collections.abc import Iterator
from pathlib import Path

import hasteward
from hasteward.deprecated import RENAMED

#: source without a match has no old name, and is not parsed
_SUSPECT = re.compile(
    "|".join([r"(?:from|import) hasteward\.", *(old.rpartition(".")[2] for old in RENAMED)])
)


def old_names(module: str) -> dict[str, str]:
    """The old names in the package of `module`, with their new names."""
    now = {f"hasteward.{home}.{name}": f"hasteward.{name}" for name, home in hasteward.HOMES.items()}
    now |= RENAMED
    used = {name for path in _files(module) for name in _used(path.read_text(encoding="utf-8"))}
    return {name: now[name] for name in sorted(used & now.keys())}


def _files(module: str) -> Iterator[Path]:
    """The source files of a package, or the file of a single module."""
    top = sys.modules.get(module.partition(".")[0])
    for folder in getattr(top, "__path__", ()):
        yield from Path(folder).rglob("*.py")
    if not hasattr(top, "__path__") and getattr(top, "__file__", None):
        yield Path(str(getattr(top, "__file__", "")))


def _used(source: str) -> Iterator[str]:
    """The full names that the source imports, or uses through an imported module."""
    if not _SUSPECT.search(source):
        return
    tree = ast.parse(source)
    modules: dict[str, str] = {}
    for node in ast.walk(tree):
        if isinstance(node, ast.ImportFrom) and not node.level:
            modules |= {each.asname or each.name: f"{node.module}.{each.name}" for each in node.names}
        elif isinstance(node, ast.Import):
            modules |= {each.asname: each.name for each in node.names if each.asname}
    yield from modules.values()
    for node in ast.walk(tree):
        if isinstance(node, ast.Attribute):
            first, _, rest = ast.unparse(node).partition(".")
            yield f"{modules.get(first, first)}.{rest}"
