"""`make docs` fails on each kind of fault that it promises to find."""

from __future__ import annotations

import os
import subprocess
import sys
from pathlib import Path

import pytest

pytestmark = pytest.mark.full_setup

DOCS = Path(__file__).parents[2] / "docs"


def test_a_broken_link_a_broken_anchor_and_a_page_that_is_not_listed_fail(tmp_path: Path) -> None:
    pages = {
        "README": "# Start\n\n## All\n\n* [Listed](listed.md)\n",
        "listed": "# Listed\n\n[good](README.md#all) [link](gone.md) [anchor](README.md#nowhere)\n",
        "forgotten": "# Forgotten\n",
    }
    (tmp_path / "docs").mkdir()
    for name, text in pages.items():
        (tmp_path / "docs" / f"{name}.md").write_text(text, encoding="utf-8")
    build = [sys.executable, "-m", "sphinx", "--quiet", "--fail-on-warning", "--conf-dir", DOCS, ".", "dist"]

    done = subprocess.run(build, cwd=tmp_path, capture_output=True, text=True, check=False)

    assert (done.returncode, done.stderr.count("WARNING")) == (1, 3), done.stderr
    assert all(word in done.stderr for word in ("gone.md", "nowhere", "forgotten.md"))


def test_a_public_name_without_a_docstring_fails(tmp_path: Path) -> None:
    module = '__all__ = ["A", "B", "C"]\n#: documented\nA = 1\nB = 2\nclass C: ...\n'
    (tmp_path / "terse.py").write_text(module, encoding="utf-8")
    variables = {**os.environ, "PYTHONPATH": str(Path(__file__).parents[2] / "tools/manual")}
    check = [sys.executable, "-c", "import api; api.public('terse')"]

    done = subprocess.run(check, cwd=tmp_path, env=variables, capture_output=True, text=True, check=False)

    assert (done.returncode, done.stderr.rpartition(": ")[2]) == (1, "terse.B, terse.C\n")
