"""Everything that an engine needs can be imported from `hasteward`."""

from __future__ import annotations

import ast
import importlib
import re
from pathlib import Path

import hasteward

ROOT = Path(__file__).parents[2]
SOURCE = Path(hasteward.__file__).with_suffix(".pyi").read_text(encoding="utf-8")


def test_a_type_checker_and_a_program_find_the_same_under_each_name() -> None:
    pairs = {name: home for home, name in re.findall(r"from (\S+) import \w+ as (\w+)", SOURCE)}

    assert set(pairs) == set(hasteward._facade.names())
    for name, home in pairs.items():
        module = importlib.import_module(home, "hasteward")
        assert getattr(hasteward, name) is getattr(module, name)


def test_engines_import_from_nowhere_else_in_core() -> None:
    offenders = [
        f"{path.relative_to(ROOT)}:{node.lineno}: {node.module}"
        for folder in (ROOT / "engines", *(ROOT / "tests" / "downstream").glob("hasteward-*"))
        for path in folder.rglob("src/**/*.py")
        for node in ast.walk(ast.parse(path.read_text(encoding="utf-8")))
        if isinstance(node, ast.ImportFrom)
        and (node.module or "").startswith("hasteward.")
        # hasteward-sql requires core's exact version for this
        and not (node.module == "hasteward.facade" and path.is_relative_to(ROOT / "engines/sql"))
    ]

    assert offenders == []
