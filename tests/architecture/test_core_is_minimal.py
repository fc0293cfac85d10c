"""Core is the framework: it stays small, and specifies only the hooks that it calls."""

from __future__ import annotations

import ast
import re
from pathlib import Path

import pytest

from hasteward.hookspecs import EngineHooks
from hasteward.plugins import built_in
from hasteward.plugins.declarations import CORE_HOOKS

pytestmark = pytest.mark.no_cover  # tracing doubles the time of walks over all sources

Sources = list[tuple[str, str, ast.Module]]
#: Lower it when something leaves core. A feature that would raise it belongs in a plugin.
MOST_LINES = 36_000
#: a call on an engine's hooks, on what `require` has returned, or of a hook by its name
CALL = r"""(?:hooks|spec|\))\.{0}\(|\)\.{0}$|(?:collect|call|ask|call_hook|post)\(\s*[^()]*?"{0}\""""


def text_of(sources: Sources, *, inside: str, without: str = "/hookspecs/") -> str:
    return "\n".join(text for place, text, _ in sources if place.startswith(inside) and without not in place)


def called(hooks: set[str], text: str) -> set[str]:
    return {hook for hook in hooks if re.search(CALL.format(hook), text, re.MULTILINE)}


def test_core_keeps_its_size(root: Path) -> None:
    lines = sum(file.read_bytes().count(b"\n") for file in (root / "core/src").rglob("*.py"))

    assert lines <= MOST_LINES


def test_the_hooks_of_an_engine_begin_with_the_four() -> None:
    hooks = [name for name in vars(EngineHooks) if name in CORE_HOOKS]

    assert hooks[:4] == ["triage", "dump", "restore", "heal"]


@pytest.mark.always
def test_core_calls_all_of_its_own_hooks_and_no_others(sources: Sources) -> None:
    assert called(set(built_in().declared), text_of(sources, inside="core/")) == set(CORE_HOOKS)


@pytest.mark.always
def test_engines_are_asked_only_whether_they_support_hooks_that_exist(sources: Sources) -> None:
    asked = set(re.findall(r'\.supports\("(\w+)"\)', text_of(sources, inside="")))

    assert asked
    assert asked <= set(built_in().declared)
