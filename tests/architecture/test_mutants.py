"""Would the tests notice? Each small change to the pure modules of core, to the streams, and to the code that
decides whose data is newest must fail one of them.

The few that no test can notice are listed in surviving_mutants.txt, each with the reason why it changes
nothing that anybody could see. A new survivor fails this test, and so does one that is listed and gone.

The rest of the engines' `analyse` and `plan` has thousands of mutants and slower tests, so it is sampled.

Each module is a test case: ``pytest tests/architecture/test_mutants.py -k snapshots.gaps``.
"""

from __future__ import annotations

import re
import shutil
import subprocess
import sys
from contextlib import chdir
from dataclasses import dataclass
from fnmatch import fnmatch
from pathlib import Path

import pytest
from contracts import CORE, ENGINES, PROJECT, ROOT, SOURCES, files_of

pytestmark = pytest.mark.timeout(3000)

LIST = Path(__file__).with_name("surviving_mutants.txt")
#: files without a function have no mutants
MUTATED_CORE = [file for file in CORE if "def " in file.read_text(encoding="utf-8")]
#: The tests of these modules, below tests. Those of any other module PATH/NAME.py are PATH/test_NAME.py.
TESTS = {
    "hasteward.domain.backups.history": ["core/domain", "plugins/commands/fleet/test_rules.py"],
    "hasteward.domain.backups.loss*": ["core/pipelines/backup"],
    "hasteward.domain.backups.new_rows": ["core/pipelines/backup/test_queues.py"],
    "hasteward.domain.backups.successors": ["core/pipelines/backup"],
    "hasteward.domain.recovery.*": [
        "core/domain/recovery",
        "core/pipelines/snapshots",
        "core/pipelines/logs/test_breaks.py",
        "core/pipelines/logs/test_recovering.py",
    ],
    "hasteward.domain.snapshots.lost_data": ["core/pipelines/backup"],
    "hasteward.domain.snapshots.pins": ["core/domain", "core/pipelines/backup/test_recurring_losses.py"],
    "hasteward.domain.*": ["core/domain"],
    "hasteward.streams.proof": [
        "core/streams/test_proof.py",
        "core/streams/test_parts.py",
        "core/streams/test_appendix.py",
    ],
    "hasteward.streams.wrapper": ["core/streams/test_argv.py"],
    "hasteward_commands.prune.*": [
        "plugins/commands/prune/test_rules.py",
        "plugins/commands/prune/test_histories.py",
        "plugins/commands/prune/test_spared.py",
    ],
    "hasteward_commands.copy.rules": [
        "plugins/commands/copy/test_rules.py",
        "plugins/commands/copy/test_records.py",
    ],
    "hasteward_commands.fleet.rules": [
        "plugins/commands/fleet/test_rules.py",
        "plugins/commands/fleet/test_facts.py",
    ],
    "hasteward_operator.policies.scheduled_tasks": [
        "core/scheduling/test_promise.py",
        "plugins/operator/policies/test_rules.py",
    ],
    "hasteward.scheduling.attention": [
        "core/scheduling/test_attention.py",
        "core/scheduling/test_attention_reasons.py",
    ],
}
#: The modules of `analyse` that decide whose data is newest. Their tests are in tests/engines/ENGINE/analyse.
NEWEST = {
    "cnpg": "authority promotion",
    "galera": "authority bootstrap components fence_release gtids hazard last_stop outage standing",
    "vault": "__init__ leadership survival",
}
#: The tenth mutant of every function. It is the same in each run, so no run fails by chance.
SAMPLE = "*__mutmut_10"
#: the share of that sample that may survive; lower it as tests are added
TOLERATED = 0.3
#: how many new survivors a failure prints as a diff
SHOWN = 10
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


def selected_tests(file: Path) -> list[str]:
    """Return the paths of the tests that must notice the mutants of a module of core."""
    for pattern, paths in TESTS.items():
        if fnmatch(module_name(file), pattern):
            return [f"tests/{path}" for path in paths]
    project = str(file.relative_to(ROOT)).partition("/src/")[0]
    return [str(Path("tests", project, *in_source(file).parent.parts[1:], f"test_{file.name}"))]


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


def has_mutants(folder: Path, file: Path) -> bool:
    """mutmut changes neither properties nor f-strings, and fails if it finds nothing to change."""
    with chdir(folder):  # mutmut reads its settings from there
        from mutmut.mutation.file_mutation import mutate_file_contents

        mutated = mutate_file_contents(str(file), file.read_text(encoding="utf-8"))
    return bool(mutated.mutant_names)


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


def listed_mutants() -> set[str]:
    lines = LIST.read_text(encoding="utf-8").splitlines()
    return {line.split()[0] for line in lines if line.strip() and not line.startswith("#")}


def assert_only_listed_mutants_survive(folder: Path, file: Path) -> None:
    survivors = try_mutants(folder).survivors if has_mutants(folder, file) else set()
    listed = {name for name in listed_mutants() if name.rpartition(".")[0] == module_name(file)}

    new = sorted(survivors - listed)
    diffs = "".join(mutmut(folder, "show", name) for name in new[:SHOWN])
    assert not new, f"{diffs}`mutmut show NAME` in {folder} prints each of {new}"
    assert not listed - survivors, f"remove from {LIST.name}: {sorted(listed - survivors)}"


def deciding(engine: str) -> list[Path]:
    return files_of(*(f"hasteward_{engine}.analyse.{name}" for name in NEWEST.get(engine, "").split()))


def test_every_pure_module_of_core_has_tests_for_its_mutants() -> None:
    paths = {path for file in MUTATED_CORE for path in selected_tests(file)}

    assert [path for path in paths if not (ROOT / path).exists()] == [], "add the file, or a line to TESTS"


def test_every_listed_mutant_belongs_to_a_module_that_is_mutated() -> None:
    files = MUTATED_CORE + [file for engine in NEWEST for file in deciding(engine)]
    modules = {module_name(file) for file in files}

    assert [name for name in listed_mutants() if name.rpartition(".")[0] not in modules] == []


@pytest.mark.long
@pytest.mark.sweep(8)
@pytest.mark.parametrize("file", MUTATED_CORE, ids=module_name)
def test_every_mutant_of_core_is_noticed_or_justified(tmp_path: Path, file: Path) -> None:
    workshop(tmp_path, [file], selected_tests(file))

    assert_only_listed_mutants_survive(tmp_path, file)


@pytest.mark.long
@pytest.mark.sweep(3)
@pytest.mark.parametrize(
    ("engine", "file"),
    [pytest.param(engine, file, id=module_name(file)) for engine in NEWEST for file in deciding(engine)],
)
def test_every_mutant_that_decides_whose_data_is_newest_is_noticed_or_justified(
    tmp_path: Path, engine: str, file: Path
) -> None:
    workshop(tmp_path, [file], [f"tests/engines/{engine}/analyse"])

    assert_only_listed_mutants_survive(tmp_path, file)


@pytest.mark.long
@pytest.mark.sweep(1)
@pytest.mark.parametrize("engine", ENGINES)
def test_most_other_mutants_of_an_engine_are_noticed(tmp_path: Path, engine: str) -> None:
    files = sorted({*ENGINES[engine]} - {*deciding(engine)})
    # the other tests of standalone run restic
    tests = ["files/plan"] if engine == "standalone" else [""]
    workshop(
        tmp_path,
        files,
        [f"tests/engines/{engine}/{name}" for name in tests],
        "not long and not full_setup and not servers",
    )

    outcome = try_mutants(tmp_path, SAMPLE)

    assert len(outcome.survivors) < TOLERATED * outcome.tried, (
        f"`mutmut show NAME` in {tmp_path} prints each of {sorted(outcome.survivors)}"
    )
