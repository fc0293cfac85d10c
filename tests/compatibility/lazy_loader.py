"""Stands in for a library that a798272d imports and that is no longer installed, beside `toy_program`."""

from __future__ import annotations

import ast
import importlib
from collections.abc import Callable
from pathlib import Path


def attach_stub(
    package: str, file: str
) -> tuple[Callable[[str], object], Callable[[], list[str]], list[str]]:
    """Return `__getattr__`, `__dir__` and `__all__` for the names that the package's stub imports."""
    modules = {}
    for statement in ast.parse(Path(file).with_suffix(".pyi").read_text()).body:
        if isinstance(statement, ast.ImportFrom):
            for alias in statement.names:
                modules[alias.name] = "." * statement.level + (statement.module or "")

    def load(name: str) -> object:
        if name not in modules:
            raise AttributeError(name)
        return getattr(importlib.import_module(modules[name], package), name)

    return load, lambda: list(modules), list(modules)
