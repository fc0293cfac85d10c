"""The template, copied as the how-to describes, is a working engine."""

from __future__ import annotations

import re
import shutil
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest

from hasteward_testing.conformance import TriageConformance

ROOT = Path(__file__).parents[2]
PAGE = ROOT / "docs" / "developers" / "engine-kubernetes.md"


@pytest.fixture
def mine(tmp_path: Path) -> Path:
    """A copy under another name, made as the first block of the page says."""
    template = "tests/downstream/hasteward-example"
    shutil.copytree(ROOT / template, tmp_path / template, ignore=shutil.ignore_patterns("__pycache__"))
    (block,) = re.findall(r"^```console\n(\$ cp .*?)^```", PAGE.read_text("utf-8"), re.MULTILINE | re.DOTALL)
    typed = [line[2:] for line in block.splitlines()]
    assert typed[-1].startswith("pip install "), "the last one is done by `mine_installed`, without a network"
    subprocess.run(["sh", "-ec", "\n".join(typed[:-1])], cwd=tmp_path, check=True)
    return tmp_path / "hasteward-mine"


@pytest.fixture
def mine_installed(mine: Path, wheel_of: Callable[[Path, Path], Path], tmp_path: Path) -> dict[str, str]:
    """An environment in which the copy is installed."""
    quiet = ["--quiet", "--disable-pip-version-check", "--no-compile", "--no-index", "--no-deps"]
    site = tmp_path / "site"
    subprocess.run(
        [sys.executable, "-m", "pip", "install", *quiet, "--target", site, wheel_of(mine, tmp_path)],
        check=True,
    )
    return {"PYTHONPATH": str(site)}


def test_it_is_listed_and_says_what_it_cannot_do(
    run: Callable[..., Any], mine_installed: dict[str, str]
) -> None:
    done = run("hasteward", "engines", **mine_installed)

    assert re.search(r"^mine +no +no +no +no +yes +no +mine, a database of yours$", done.stdout, re.MULTILINE)
    assert "not written yet" in done.stdout
    assert "example" not in done.stdout


def test_it_triages_and_is_conformant(
    run: Callable[..., Any], mine: Path, mine_installed: dict[str, str]
) -> None:
    done = run(
        "python", "-m", "pytest", "-q", "-p", "no:cacheprovider", "-rs", "-W", "error", mine, **mine_installed
    )

    triages = [name for name in vars(TriageConformance) if name.startswith("test_")]
    assert done.returncode == 0, done.stdout
    assert int(re.findall(r"(\d+) passed", done.stdout)[0]) >= len(triages)
    assert "triage" not in done.stdout, "none of these was skipped"
