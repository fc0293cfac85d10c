"""The slices of `make test-long`."""

from __future__ import annotations

import subprocess
import sys
from pathlib import Path

import pytest
from slices import STARTS, slice_of


@pytest.mark.parametrize(
    ("file", "number"),
    [
        ("architecture/test_mutants.py", 28),
        ("console/web/test_browser.py", 1),
        ("engines/cnpg/on_lab/test_stopping.py", 10),
        ("engines/cnpg/on_lab/test_walks.py", 11),
        ("unheard_of/test_new.py", 27),
    ],
)
def test_a_file_is_in_the_slice_that_starts_last_before_it(file: str, number: int) -> None:
    assert slice_of(file) == number


def test_every_slice_has_long_tests(root: Path) -> None:
    """pytest fails if it finds no test, and only the weekly run would show that."""
    tests = root / "tests"
    long_files = [file for file in tests.rglob("test_*.py") if "mark.long" in file.read_text()]

    assert {slice_of(str(file.relative_to(tests))) for file in long_files} == set(STARTS)


def test_pytest_collects_only_the_files_of_the_slice(root: Path) -> None:
    argv = [sys.executable, "-m", "pytest", "--collect-only", "--quiet", "-m", "long", "--slice=22"]

    output = subprocess.run(argv, cwd=root, capture_output=True, text=True, check=True).stdout

    files = {Path(line.partition("::")[0]) for line in output.splitlines() if "::" in line}
    assert {str(file.parent) for file in files} == {"tests/labtests/api", "tests/labtests/chaos"}
