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
from pkgutil import resolve_name

import hasteward
from hasteward.deprecated import RENAMED

#: source without a match has no old name, and is not parsed
_SUSPECT = re.compile(
    "|".join([r"(?:from|import) hasteward\.", *(old.rpartition(".")[2] for old in RENAMED)])
)


def old_names(module: str) -> dict[str, str]:
    """Return the old names that the package of `module` uses, each with its new name."""
    if module.startswith("hasteward."):
        return {}  # the toy engine is a part of core, which rightly imports its own private modules
    used_names: set[str] = set()
    for path in _source_files(module):
        used_names.update(_used_names(path.read_text(encoding="utf-8")))
    new_names = {}
    for name in sorted(used_names):
        new_name = RENAMED.get(name) or _public_name(name)
        if new_name:
            new_names[name] = new_name
    return new_names


def _public_name(full_name: str) -> str | None:
    """Return ``hasteward.NAME`` if `full_name` is that same object in a private module of core, else None.

    For example, an engine should write ``hasteward.Refused`` for ``hasteward.domain.errors.Refused``.
    """
    module, _, name = full_name.rpartition(".")
    is_private_module = module.startswith("hasteward.") and module != "hasteward.app.front"
    if not is_private_module or name not in vars(hasteward)["__all__"]:
        return None
    try:
        value = resolve_name(f"{module}:{name}")
    except (ImportError, AttributeError, ValueError):
        return None
    return f"hasteward.{name}" if value is getattr(hasteward, name) else None


def _source_files(module: str) -> Iterator[Path]:
    """Yield the source files of the top-level package of `module`, or its only file if it is no package."""
    top = sys.modules.get(module.partition(".")[0])
    for folder in getattr(top, "__path__", ()):
        yield from Path(folder).rglob("*.py")
    if not hasattr(top, "__path__") and getattr(top, "__file__", None):
        yield Path(str(getattr(top, "__file__", "")))


def _used_names(source: str) -> Iterator[str]:
    """Yield the full names that the source imports, or uses through an imported module."""
    # source that can contain no outdated name is not worth parsing
    if not _SUSPECT.search(source):
        return
    tree = ast.parse(source)
    modules: dict[str, str] = {}
    for node in ast.walk(tree):
        if isinstance(node, ast.ImportFrom) and not node.level:
            modules |= {alias.asname or alias.name: f"{node.module}.{alias.name}" for alias in node.names}
        elif isinstance(node, ast.Import):
            modules |= {alias.asname: alias.name for alias in node.names if alias.asname}
    yield from modules.values()
    for node in ast.walk(tree):
        if isinstance(node, ast.Attribute):
            first, _, rest = ast.unparse(node).partition(".")
            yield f"{modules.get(first, first)}.{rest}"
