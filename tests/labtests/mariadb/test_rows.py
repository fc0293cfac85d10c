"""Every row of the ranking of what an emulator must get right has its test, and each test its source."""

from __future__ import annotations

import ast
import re
from pathlib import Path

import pytest

pytestmark = pytest.mark.wide

#: the fifteenth, Backup and Restore objects, is not there: the reference says so
MODELLED = set(range(1, 15))


def functions() -> list[ast.FunctionDef]:
    trees = (ast.parse(path.read_text(encoding="utf-8")) for path in Path(__file__).parent.glob("test_*.py"))
    return [node for tree in trees for node in tree.body if isinstance(node, ast.FunctionDef)]


def test_each_modelled_row_has_a_test() -> None:
    found = {int(number) for test in functions() for number in re.findall(r"row_(\d\d)", test.name)}
    assert found == MODELLED


def test_each_of_these_tests_names_its_rank() -> None:
    rows = {test.name: ast.get_docstring(test) or "" for test in functions()}
    wrong = [
        name
        for name, text in rows.items()
        for number in re.findall(r"row_(\d\d)", name)
        if f"Rank {int(number)};" not in text
    ]
    assert wrong == []
