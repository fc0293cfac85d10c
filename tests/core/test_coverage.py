"""Every branch of the rules, the streams and the operations is taken by a test: no other is there."""

from __future__ import annotations

import re
import subprocess
import sys
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[2]
ROOMS = ("domain", "streams", "operations", "repair")
#: the tests of a room lie in a folder of its name; what rests on settings or on real servers is tested there
TESTS = (
    *(f"tests/core/{room}" for room in ROOMS),
    "tests/core/config",
    "tests/core/cli/test_engine_options.py",
    "tests/core/builtin/undo/test_command.py",
    "tests/engines/standalone/test_identity.py",
    "tests/engines/cnpg/test_capture_member.py",
    "tests/engines/cnpg/test_promotion.py",
    "tests/engines/galera/test_starting.py",
)


@pytest.mark.long
@pytest.mark.timeout(1200)
def test_every_branch_of_these_rooms_is_taken(tmp_path: Path) -> None:
    measured = [f"--cov=hasteward.{room}" for room in ROOMS]
    done = subprocess.run(
        [
            *(sys.executable, "-m", "pytest", "-q", "-p", "no:cacheprovider", "-m", "not long", *TESTS),
            *("--deselect", "tests/core/pipelines/test_fault_sweep.py"),
            *("--cov-branch", "--cov-report=term-missing:skip-covered", "--cov-fail-under=100", *measured),
        ],
        cwd=ROOT,
        env={
            "PATH": str(Path(sys.executable).parent) + ":/usr/bin:/bin",
            "COVERAGE_FILE": str(tmp_path / "cov"),
        },
        capture_output=True,
        text=True,
        check=False,
    )

    missing = re.findall(r"^core/src.*$", done.stdout, re.MULTILINE)
    assert (done.returncode, missing) == (0, []), done.stdout[-3000:] + done.stderr[-1000:]
