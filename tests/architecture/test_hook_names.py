"""Importing a module replaces a function of that name in its package. A hook would be lost in silence."""

from __future__ import annotations

import ast
import inspect
import pkgutil

from hasteward.plugins.bundled import bundle


def test_no_function_of_a_built_in_plugin_is_named_like_one_of_its_modules() -> None:
    clashes = []
    for plugin in (entry.load() for entry in bundle().entry_points):
        modules = {module.name for module in pkgutil.iter_modules(getattr(plugin, "__path__", []))}
        statements = ast.parse(inspect.getsource(plugin)).body
        functions = {statement.name for statement in statements if isinstance(statement, ast.FunctionDef)}
        clashes += [f"{plugin.__name__}.{name}" for name in functions & modules]

    assert clashes == []
