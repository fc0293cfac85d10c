"""Finds the definition of a name in the source: only there does a constant have its documentation."""

from __future__ import annotations

import ast
import functools
import importlib.util
import itertools
import re
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path


@dataclass(frozen=True)
class Definition:
    """A class, function, constant or alias of a module, or a member of a class."""

    module: str
    name: str
    node: ast.stmt

    @property
    def path(self) -> str:
        return f"{self.module}.{self.name}"

    def is_decorated(self, *words: str) -> bool:
        decorators = " ".join(map(ast.unparse, getattr(self.node, "decorator_list", ())))
        return any(word in decorators for word in words)

    @property
    def kind(self) -> str:
        if isinstance(self.node, ast.ClassDef):
            return "class"
        if isinstance(self.node, ast.FunctionDef):
            return "function"
        return "constant" if self.name.isupper() or self.name.islower() else "type"

    @property
    def doc(self) -> str:
        """The docstring. That of an assignment is the comment above it, whose lines begin with ``#:``."""
        if isinstance(self.node, ast.ClassDef | ast.FunctionDef):
            return ast.get_docstring(self.node) or ""
        above = map(str.strip, reversed(source(self.module).splitlines()[: self.node.lineno - 1]))
        comment = list(itertools.takewhile(lambda line: line.startswith("#:"), above))
        return "\n".join(line[3:] for line in reversed(comment))

    def members(self) -> Iterator[Definition]:
        """The constructor of a class, its public fields and methods, and its documented attributes."""
        for node in self.node.body if isinstance(self.node, ast.ClassDef) else ():
            name = _name_of(node)
            if re.match(r"__init__|__call__|__iter__|(?!test_)[A-Za-z]", name):
                yield Definition(self.module, name, node)
            if name == "__init__":
                assigned = (Definition(self.module, _name_of(line), line) for line in node.body)
                yield from (field for field in assigned if field.name[:1].isalpha() and field.doc)


@functools.cache
def source(module: str) -> str:
    """Return the text of a module, or of its stub if it lists its public names there."""
    file = Path(importlib.util.find_spec(module).origin)
    stub = file.with_suffix(".pyi")
    return (stub if stub.exists() else file).read_text(encoding="utf-8")


@functools.cache
def _statements(module: str) -> list[ast.stmt]:
    """Those of the top level and of ``if TYPE_CHECKING``."""
    top = ast.parse(source(module)).body
    return [inner for node in top for inner in (node.body if isinstance(node, ast.If) else [node])]


def _name_of(node: ast.stmt) -> str:
    match node:
        case ast.Assign(targets=[target]) | ast.AnnAssign(target=target):
            return ast.unparse(target).removeprefix("self.")
        case ast.TypeAlias(name=name):
            return name.id
    return getattr(node, "name", "")


@functools.cache
def find(module: str, name: str) -> Definition | None:
    """What `name` means in `module`, if hasteward defines it."""
    for node in _statements(module):
        if _name_of(node) == name:
            return Definition(module, name, node)
        if isinstance(node, ast.ImportFrom):
            origin = f"{module}.{node.module}" if node.level else node.module
            for alias in node.names:
                if origin.startswith("hasteward") and name == (alias.asname or alias.name):
                    return find(origin, alias.name)
    return None
