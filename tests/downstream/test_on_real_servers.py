"""Runs the example engine's real-server conformance tests in a fresh environment."""

from __future__ import annotations

import shutil
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest

from hasteward_lab.conformance import LabConformance

pytestmark = [pytest.mark.servers, pytest.mark.long, pytest.mark.timeout(900)]


def test_the_example_engine_passes_the_real_server_conformance_tests(
    run_on_the_lab: Callable[..., Any], toy: Path, tmp_path: Path
) -> None:
    for name in ("conftest.py", "test_on_real_servers.py"):
        shutil.copy(toy / "tests" / name, tmp_path)

    done = run_on_the_lab("python", "-m", "pytest", "-q", "-p", "no:cacheprovider", "-W", "error", "-rs")

    tests = [name for name in dir(LabConformance) if name.startswith("test_")]
    assert done.returncode == 0, done.stdout + done.stderr
    assert f"{len(tests) - 2} passed, 2 skipped" in done.stdout
    assert "keyval does not take restores back" in done.stdout
    assert "a restore brings back all there is" in done.stdout
