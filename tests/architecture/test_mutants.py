"""Would the tests notice? Each small change to the pure modules and the streams must fail one of them.

The few that no test can notice are listed in surviving_mutants.txt, each with the reason why it changes
nothing that anybody could see. A new survivor fails this test, and so does one that is listed and gone.
"""

from __future__ import annotations

import re
import shutil
import subprocess
import sys
from pathlib import Path

import pytest
import sweeps
from contracts import MUTATED, ROOT, SOURCE

LIST = Path(__file__).with_name("surviving_mutants.txt")
#: files without a function have no mutants
FILES = [file.relative_to(SOURCE) for file in MUTATED if "def " in file.read_text(encoding="utf-8")]
#: in tests/core: quick tests beside the code, and with them builtin/FEATURE/test_NAME.py of a module there
TESTS = (
    "domain",
    "streams/test_argv.py",
    "streams/test_parts.py",
    "streams/test_proof.py",
    "builtin/prune/test_histories.py",
    *(f"builtin/{file.parent.name}/test_{file.name}" for file in FILES if "builtin" in file.parts),
)
CONFIG = """
[tool.mutmut]
source_paths = ["src"]
only_mutate = {files}
also_copy = ["tests", "src"]
pytest_add_cli_args = ["-p", "no:cacheprovider", "-m", "not long"]
pytest_add_cli_args_test_selection = ["tests/core"]
use_git_change_detection = false

[tool.pytest.ini_options]
addopts = ["--import-mode=importlib"]
pythonpath = ["tests"]
"""
#: the same examples for every mutant, however slow the machine is at the moment
CONFTEST = """
from hypothesis import HealthCheck, settings

settings.register_profile("mutants", derandomize=True, deadline=None, suppress_health_check=list(HealthCheck))
settings.load_profile("mutants")
"""


def workshop(folder: Path, files: list[Path]) -> None:
    """The package and its quick tests, in the layout that mutmut understands."""
    ignored = shutil.ignore_patterns("__pycache__")
    shutil.copytree(SOURCE / "hasteward", folder / "src/hasteward", ignore=ignored)
    for name in TESTS:
        source, target = ROOT / "tests/core" / name, folder / "tests/core" / name
        if source.is_dir():
            shutil.copytree(source, target, ignore=ignored)
        else:
            target.parent.mkdir(parents=True, exist_ok=True)
            shutil.copy(source, target)
    shutil.copy(sweeps.__file__, folder / "tests")
    (folder / "tests" / "conftest.py").write_text(CONFTEST)
    (folder / "pyproject.toml").write_text(CONFIG.format(files=[f"src/{file}" for file in files]))


def survivors(folder: Path) -> dict[str, str]:
    """Run every mutant; those that no test noticed, and how they ended. One that runs for ever is noticed."""
    mutmut = [sys.executable, "-m", "mutmut"]
    ran = subprocess.run(
        [*mutmut, "run", "--max-children", "2"], cwd=folder, capture_output=True, text=True, check=False
    )
    assert ran.returncode == 0, ran.stdout[-3000:] + ran.stderr[-3000:]
    told = subprocess.run([*mutmut, "results"], cwd=folder, capture_output=True, text=True, check=True)
    ended = re.findall(r"^\s*(hasteward\.\S+): (.+)$", told.stdout, re.MULTILINE)
    return {name: how for name, how in ended if how != "timeout"}


def listed(files: list[Path]) -> set[str]:
    modules = {".".join(file.with_suffix("").parts) for file in files}
    lines = LIST.read_text(encoding="utf-8").splitlines()
    names = {line.split()[0] for line in lines if line.strip() and not line.startswith("#")}
    return {name for name in names if name.rpartition(".")[0] in modules}


@pytest.mark.long
@pytest.mark.timeout(3000)
def test_every_mutant_is_noticed_or_justified(tmp_path: Path) -> None:
    files = sweeps.dice().sample(FILES, sweeps.size(4, len(FILES)))
    workshop(tmp_path, files)

    assert set(survivors(tmp_path)) == listed(files), files
