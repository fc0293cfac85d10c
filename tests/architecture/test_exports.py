"""What the packages export."""

from __future__ import annotations

import ast
import re
from pathlib import Path

import pytest

from hasteward import testing
from hasteward.app import front

pytestmark = pytest.mark.no_cover  # tracing doubles the time of walks over all sources

Sources = list[tuple[str, str, ast.Module]]


@pytest.mark.always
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


def test_the_test_kit_has_the_conformance_classes_of_the_manual(root: Path) -> None:
    page = (root / "docs/developers/conformance.md").read_text(encoding="utf-8")
    listed = set(re.findall(r"`(\w+Conformance)`", page.partition("## On real servers")[0]))

    assert {getattr(testing, name).__name__ for name in testing.__all__ if "Conformance" in name} == listed


@pytest.mark.always
def test_the_front_has_every_request_that_is_made_of_public_values(sources: Sources) -> None:
    requests = {
        node.name
        for place, _, tree in sources
        for node in tree.body
        if place.startswith("plugins/") and isinstance(node, ast.ClassDef) and node.name.endswith("Request")
    }

    internal = {"Api", "Serve", "Local", "Worker", "Containers", "InstallTimer", "TimerStatus", "RemoveTimer"}
    assert requests - set(front.__all__) == {f"{name}Request" for name in internal}
