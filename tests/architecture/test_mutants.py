"""Would the tests notice? Each small change to the pure modules of core, to the streams, and to the code that
decides whose data is newest must fail one of them.

The few that no test can notice are listed in surviving_mutants.txt, each with the reason why it changes
nothing that anybody could see. A new survivor fails this test, and so does one that is listed and gone.

The rest of the engines' `analyse` and `plan` has thousands of mutants and slower tests, so it is sampled.
"""

from __future__ import annotations

import re
import shutil
import subprocess
import sys
from fnmatch import fnmatch
from pathlib import Path

import pytest
import sweeps
from contracts import CORE, ENGINES, PROJECT, ROOT, SOURCES, files_of

pytestmark = [pytest.mark.long, pytest.mark.timeout(3000)]

LIST = Path(__file__).with_name("surviving_mutants.txt")
#: files without a function have no mutants
FILES = [file for file in CORE if "def " in file.read_text(encoding="utf-8")]
#: in tests/core: quick tests beside the code, and with them builtin/FEATURE/test_NAME.py of a module there
TESTS = (
    "domain",
    "streams/test_argv.py",
    "streams/test_parts.py",
    "streams/test_proof.py",
    "builtin/prune/test_histories.py",
    *(f"builtin/policies/test_{name}.py" for name in ("promise", "rules", "schedule")),
    *(f"builtin/{file.parent.name}/test_{file.name}" for file in FILES if file.match("builtin/*/*")),
)
#: The modules of `analyse` that decide whose data is newest. Their tests are in tests/engines/ENGINE/analyse.
NEWEST = {
    "cnpg": "authority promotion",
    "galera": "bootstrap components gtids hazard outage release standing verdict",
    "vault": "__init__ survival verdict",
}
#: The tenth mutant of every function. It is the same in each run, so no run fails by chance.
SAMPLE = "*__mutmut_10"
#: the share of that sample that may survive; lower it as tests are added
TOLERATED = 0.3
CONFIG = """
[tool.mutmut]
source_paths = ["src"]
only_mutate = {files}
also_copy = ["tests", "src", "deploy", "docs"]
pytest_add_cli_args = ["-p", "no:cacheprovider", "-m", "{marks}"]
pytest_add_cli_args_test_selection = {tests}
use_git_change_detection = false

[tool.pytest.ini_options]
addopts = ["--import-mode=importlib"]
pythonpath = {pythonpath}
"""
#: the same examples for every mutant, however slow the machine is at the moment
CONFTEST = """
from hypothesis import HealthCheck, settings

settings.register_profile("mutants", derandomize=True, deadline=None, suppress_health_check=list(HealthCheck))
settings.load_profile("mutants")
"""


def in_source(file: Path) -> Path:
    return next(file.relative_to(source) for source in SOURCES if file.is_relative_to(source))


def workshop(folder: Path, files: list[Path], tests: list[str], marks: str = "not long") -> None:
    """A copy of the package of these files and of the tests, in the layout that mutmut understands."""
    ignored = shutil.ignore_patterns("__pycache__")
    shutil.copytree(next(filter(files[0].is_relative_to, SOURCES)), folder / "src", ignore=ignored)
    for name in ("tests", "deploy", "docs"):
        shutil.copytree(ROOT / name, folder / name, ignore=ignored)
    (folder / "tests" / "conftest.py").write_text(CONFTEST)
    config = CONFIG.format(
        files=[f"src/{in_source(file)}" for file in files],
        tests=tests,
        marks=marks,
        pythonpath=PROJECT["tool"]["pytest"]["ini_options"]["pythonpath"],
    )
    (folder / "pyproject.toml").write_text(config)


def survivors(folder: Path, *only: str) -> tuple[set[str], int]:
    """The mutants that no test noticed, and how many were tried. One that runs for ever is noticed."""

    def mutmut(*arguments: str) -> str:
        command = [sys.executable, "-m", "mutmut", *arguments]
        ran = subprocess.run(command, cwd=folder, capture_output=True, text=True, check=False)
        assert ran.returncode == 0, ran.stdout[-3000:] + ran.stderr[-3000:]
        return ran.stdout

    mutmut("run", "--max-children", "2", *only)
    ended = re.findall(r"^\s*(hasteward\S+): (.+)$", mutmut("results", "--all", "true"), re.MULTILINE)
    tried = {name: how for name, how in ended if all(fnmatch(name, pattern) for pattern in only)}
    return {name for name, how in tried.items() if how not in {"killed", "timeout"}}, len(tried)


def listed(files: list[Path]) -> set[str]:
    modules = {".".join(in_source(file).with_suffix("").parts).removesuffix(".__init__") for file in files}
    lines = LIST.read_text(encoding="utf-8").splitlines()
    names = {line.split()[0] for line in lines if line.strip() and not line.startswith("#")}
    return {name for name in names if name.rpartition(".")[0] in modules}


def deciding(engine: str) -> list[Path]:
    return files_of(*(f"hasteward_{engine}.analyse.{name}" for name in NEWEST.get(engine, "").split()))


def test_every_mutant_of_core_is_noticed_or_justified(tmp_path: Path) -> None:
    files = sweeps.dice().sample(FILES, sweeps.size(4, len(FILES)))
    workshop(tmp_path, files, [f"tests/core/{name}" for name in TESTS])

    assert survivors(tmp_path)[0] == listed(files), files


@pytest.mark.sweep(3)
@pytest.mark.parametrize(
    ("engine", "module"), [(one, name) for one in NEWEST for name in NEWEST[one].split()]
)
def test_every_mutant_that_decides_whose_data_is_newest_is_noticed_or_justified(
    tmp_path: Path, engine: str, module: str
) -> None:
    files = files_of(f"hasteward_{engine}.analyse.{module}")
    workshop(tmp_path, files, [f"tests/engines/{engine}/analyse"])

    assert survivors(tmp_path)[0] == listed(files)


@pytest.mark.sweep(1)
@pytest.mark.parametrize("engine", ENGINES)
def test_most_other_mutants_of_an_engine_are_noticed(tmp_path: Path, engine: str) -> None:
    files = sorted({*ENGINES[engine]} - {*deciding(engine)})
    # the other tests of standalone run restic
    tests = ["test_files_patterns.py", "test_files_plan.py"] if engine == "standalone" else [""]
    workshop(
        tmp_path,
        files,
        [f"tests/engines/{engine}/{name}" for name in tests],
        "not long and not wide and not servers",
    )

    unnoticed, tried = survivors(tmp_path, SAMPLE)

    assert len(unnoticed) < TOLERATED * tried, (
        f"`mutmut show NAME` in {tmp_path} prints each of {sorted(unnoticed)}"
    )
