"""Runs mutmut on a copy of a package and of the tests."""

from __future__ import annotations

import re
import shutil
import subprocess
import sys
from contextlib import chdir
from dataclasses import dataclass
from fnmatch import fnmatch
from pathlib import Path

from contracts import PROJECT, ROOT, SOURCES

from tests.architecture.support.survivors import Mutant, functions_in

#: pytest starts once for each mutant, so it loads no plugins and explains no failures
CONFIG = """
[tool.mutmut]
source_paths = ["src"]
only_mutate = {files}
also_copy = ["tests", "src", "deploy", "docs"]
pytest_add_cli_args = ["-p", "no:cacheprovider", "-m", "{marks}"]
pytest_add_cli_args_test_selection = {tests}
use_git_change_detection = false

[tool.pytest.ini_options]
addopts = ["--import-mode=importlib", "--disable-plugin-autoload", "--assert=plain"]
pythonpath = {pythonpath}
"""
#: The same examples for every mutant, however slow the machine is. A failing example is not shrunk.
CONFTEST = """
from hypothesis import HealthCheck, Phase, settings

settings.register_profile(
    "mutants",
    derandomize=True,
    deadline=None,
    suppress_health_check=list(HealthCheck),
    phases=[Phase.explicit, Phase.generate],
    report_multiple_bugs=False,
)
settings.load_profile("mutants")
"""


@dataclass(frozen=True)
class Outcome:
    tried: int
    survivors: set[str]


def in_source(file: Path) -> Path:
    return next(file.relative_to(source) for source in SOURCES if file.is_relative_to(source))


def module_name(file: Path) -> str:
    return ".".join(in_source(file).with_suffix("").parts).removesuffix(".__init__")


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


def mutmut(folder: Path, *arguments: str) -> str:
    command = [sys.executable, "-m", "mutmut", *arguments]
    ran = subprocess.run(command, cwd=folder, capture_output=True, text=True, check=False)
    assert ran.returncode == 0, ran.stdout[-3000:] + ran.stderr[-3000:]
    return ran.stdout


def try_mutants(folder: Path, pattern: str = "*") -> Outcome:
    """Run the tests on each mutant whose name matches. A mutant that runs for ever counts as noticed."""
    mutmut(folder, "run", "--max-children", "1", pattern)
    report = mutmut(folder, "results", "--all", "true")
    results = re.findall(r"^\s*(hasteward\S+): (.+)$", report, re.MULTILINE)
    tried = {name: result for name, result in results if fnmatch(name, pattern)}
    assert tried, report
    survivors = {name for name, result in tried.items() if result not in {"killed", "timeout"}}
    return Outcome(len(tried), survivors)


def surviving_mutants(folder: Path, file: Path) -> list[Mutant]:
    """Run the tests on all mutants of the file, and return those that no test has noticed."""
    mutants = mutants_of(folder, file)
    if (
        not mutants
    ):  # mutmut changes neither properties nor f-strings, and fails if it finds nothing to change
        return []
    return [mutants[name] for name in sorted(try_mutants(folder).survivors)]


def mutants_of(folder: Path, file: Path) -> dict[str, Mutant]:
    """Return the file's mutants by mutmut's name for them, without running any."""
    source = file.read_text(encoding="utf-8")
    with chdir(folder):  # mutmut reads its settings from there
        from mutmut.mutation.file_mutation import mutate_file_contents
        from mutmut.utils.format_utils import orig_function_and_class_names_from_key

        mutated = mutate_file_contents(str(file), source)

    module = module_name(file)
    original_code = functions_in(source)
    mutated_code = functions_in(mutated.code)
    mutants = {}
    for name in mutated.mutant_names:
        full_name = f"{module}.{name}"
        function, class_name = orig_function_and_class_names_from_key(full_name)
        prefix = f"{class_name}." if class_name else ""
        mutants[full_name] = Mutant(
            module=module,
            function=prefix + function,
            original_code=original_code[prefix + function],
            mutated_code=mutated_code[prefix + name],
        )
    return mutants
