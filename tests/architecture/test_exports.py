"""What a package exports under the name of one of its modules."""

from __future__ import annotations

import ast

import pytest

pytestmark = pytest.mark.no_cover  # tracing doubles the time of walks over all sources

Sources = list[tuple[str, str, ast.Module]]


def test_an_export_named_like_a_module_comes_from_that_module(
    sources: Sources,
) -> None:
    """Otherwise the name would refer to the module or to the export, depending on import order."""
    modules = {place for place, _, _ in sources}
    offenders = [
        f"{place}:{node.lineno}: {alias.name}"
        for place, _, tree in sources
        if place.endswith("/__init__.py")
        for node in tree.body
        if isinstance(node, ast.ImportFrom)
        for alias in node.names
        if place.replace("__init__", alias.asname or alias.name) in modules
        # from the module, or the module itself
        if (node.module or "").rpartition(".")[2] not in {alias.asname or alias.name, place.split("/")[-2]}
    ]

    assert offenders == []
