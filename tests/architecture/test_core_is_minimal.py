"""Core is the framework: it stays small, and specifies only the hooks that it calls."""

from __future__ import annotations

import re
from pathlib import Path

import pytest

from hasteward.hookspecs import EngineHooks
from hasteward.plugins import built_in
from hasteward.plugins.declarations import CORE_HOOKS

pytestmark = pytest.mark.no_cover  # tracing doubles the time of walks over all sources

#: Lower it when something leaves core. A feature that would raise it belongs in a plugin.
MOST_LINES = 36_000
#: a call on an engine's hooks, or on what `require` has returned
METHOD = re.compile(r"(?:hooks|spec|\))\.(\w+)(?:\(|$)", re.MULTILINE)
#: the arguments of a call that names its hook
BY_NAME = re.compile(r"\b(?:collect|call|ask|call_hook|post)\(([^()]*)")


def text_of(root: Path, *patterns: str) -> str:
    files = [file for pattern in patterns for file in root.glob(f"{pattern}/src/**/*.py")]
    return "\n".join(file.read_text(encoding="utf-8") for file in files if file.parent.name != "hookspecs")


def called(text: str) -> set[str]:
    named = re.findall(r'"(\w+)"', " ".join(BY_NAME.findall(text)))
    return {*METHOD.findall(text), *named}


def test_core_keeps_its_size(root: Path) -> None:
    lines = sum(file.read_bytes().count(b"\n") for file in (root / "core/src").rglob("*.py"))

    assert lines <= MOST_LINES


def test_the_hooks_of_an_engine_begin_with_the_four() -> None:
    hooks = [name for name in vars(EngineHooks) if name in CORE_HOOKS]

    assert hooks[:4] == ["triage", "dump", "restore", "heal"]


def test_core_calls_all_of_its_own_hooks_and_no_others(root: Path) -> None:
    assert called(text_of(root, "core")) & set(built_in().declared) == set(CORE_HOOKS)


def test_engines_are_asked_only_whether_they_support_hooks_that_exist(root: Path) -> None:
    asked = set(re.findall(r'\.supports\("(\w+)"\)', text_of(root, "core", "plugins/*", "console")))

    assert asked
    assert asked <= set(built_in().declared)
