"""`make test-all` on a project of a few tests: what it runs, what it records, and where it goes on."""

from __future__ import annotations

import os
import re
import signal
import subprocess
import sys
from collections import Counter
from pathlib import Path

import pytest
from whole_run.stages import all_stages
from worker_groups import ROOT

SUPPORT = ROOT / "tests" / "support"
MAKEFILE = f"""
PYTEST = PYTHONPATH={SUPPORT} {sys.executable} -m pytest --disable-plugin-autoload --import-mode=importlib
type docs lint test test-always:
\t@true
test-shard:
\t@$(PYTEST) $(PYTEST_ARGS)
test-long:
\t@echo "$(SEED)" >>"$$TRACE.seeds"
"""
CONFTEST = """
from pathlib import Path
from stopwatch import Resume, Stopwatch

def pytest_addoption(parser):
    parser.addoption("--stopwatch", type=Path)
    parser.addoption("--resume", action="store_true")

def pytest_configure(config):
    config.pluginmanager.register(Stopwatch(config.option.stopwatch))
    config.pluginmanager.register(Resume(config.option.stopwatch))
"""
#: The second case does what the file `second` says, and the others pass.
TESTS = """
import os, signal, pytest
from pathlib import Path

@pytest.mark.parametrize("case", ["first", "second", "third"])
def test_case(case):
    with open(os.environ["TRACE"], "a") as trace:
        print(case, file=trace)
    conduct = Path("second").read_text() if case == "second" else "pass"
    if conduct == "hang":
        Path(os.environ["TRACE"] + ".hanging").write_text(str(os.getpid()))
        signal.pause()
    assert conduct == "pass"
"""
SCRIPT = '#!/bin/sh\n[ "$1" != --list ] || echo only\n'


class Project:
    def __init__(self, folder: Path) -> None:
        self.root = folder / "project"
        self.trace = folder / "trace"
        self.hanging = folder / "trace.hanging"
        os.mkfifo(self.hanging)
        files = {
            ".gitignore": ".make\n",
            ".ci/demo": SCRIPT,
            ".ci/install": SCRIPT,
            "tools/setup": SCRIPT,
            "Makefile": MAKEFILE,
            "pytest.ini": "",
            "conftest.py": CONFTEST,
            "tests/costs.tsv": "tests/core/test_it.py::test_case\t1\n",
            "tests/core/test_it.py": TESTS,
        }
        for name, text in files.items():
            file = self.root / name
            file.parent.mkdir(parents=True, exist_ok=True)
            file.write_text(text)
            file.chmod(0o755)
        self._git("init")

    def _git(self, *arguments: str) -> str:
        argv = ["git", "-c", "user.name=test", "-c", "user.email=test@example.org", *arguments]
        return subprocess.run(argv, cwd=self.root, capture_output=True, text=True, check=True).stdout.strip()

    def commit(self, second: str) -> str:
        (self.root / "second").write_text(second)
        self._git("add", ".")
        self._git("commit", "-m", second)
        return self._git("rev-parse", "--short", "HEAD")

    def start(self, *arguments: str, seed: str = "") -> subprocess.Popen[str]:
        return subprocess.Popen(
            [sys.executable, "-m", "whole_run", *arguments],
            cwd=self.root,
            env=os.environ | {"PYTHONPATH": str(SUPPORT), "TRACE": str(self.trace), "SEED": seed},
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
        )

    def run(self, *arguments: str, status: int = 0, seed: str = "") -> str:
        process = self.start(*arguments, seed=seed)
        output, _ = process.communicate()
        assert process.returncode == status, output
        return output

    def cases_run(self) -> list[str]:
        return self.trace.read_text().split()


@pytest.fixture
def project(tmp_path: Path) -> Project:
    return Project(tmp_path)


def row(output: str, stage: str) -> list[str]:
    """Return a stage's cells in the table, without its minutes."""
    (line,) = re.findall(rf"^{stage} .*", output, re.MULTILINE)
    return [cell for cell in re.split(" {2,}", line)[1:] if not re.fullmatch(r"\d+\.\d", cell)]


def test_after_a_fix_only_the_failed_case_runs_and_the_table_has_both_commits(project: Project) -> None:
    broken = project.commit("fail")
    before = project.run(status=1)
    fixed = project.commit("pass")

    after = project.run()

    assert row(before, "shard-1") == ["failed", broken, "1 failed, 2 passed"]
    assert row(after, "shard-1") == ["passed", f"{broken} {fixed}", "2 passed, 1 passed after failing"]
    assert row(after, "install-only") == ["passed", broken]
    assert "6 of 6 stages have passed" in after
    assert project.cases_run() == ["first", "second", "third", "second"]


def test_what_is_not_committed_is_not_tested(project: Project) -> None:
    broken = project.commit("fail")
    (project.root / "second").write_text("pass")

    output = project.run("shard", status=1)

    assert f"are left out: this tests {broken}" in output
    assert row(output, "cheap") == ["not run"]


def test_an_interrupted_run_goes_on_with_the_case_that_it_was_in(project: Project) -> None:
    commit = project.commit("hang")
    process = project.start()
    project.hanging.read_text()

    process.terminate()

    output, _ = process.communicate()
    assert process.returncode == 1
    assert row(output, "shard-1") == ["interrupted", commit, "1 passed"]
    assert row(output, "sweep-core") == ["not run"]
    project.commit("pass")
    project.run()
    assert project.cases_run() == ["first", "second", "second", "third"]


def test_no_run_begins_while_a_test_of_a_killed_run_still_uses_the_clone(project: Project) -> None:
    commit = project.commit("hang")
    process = project.start()
    test_process = int(project.hanging.read_text())

    process.kill()

    process.communicate()
    try:
        assert "is still running" in project.run(status=2)
        assert row(project.run("--table", status=1), "shard-1") == ["running or killed", commit]
    finally:
        os.kill(test_process, signal.SIGKILL)


def test_again_runs_a_stage_whole_and_only_a_new_beginning_changes_the_sample(project: Project) -> None:
    project.commit("pass")
    project.run("shard", "sweep", seed="7")

    project.run("--again", "shard", "sweep")
    refusal = project.run(seed="8", status=2)
    project.run("--again", seed="8")

    assert "began with SEED=7" in refusal
    assert project.cases_run() == ["first", "second", "third"] * 3
    assert project.trace.with_suffix(".seeds").read_text().split() == ["7", "7", "8"]


def test_an_unknown_stage_is_refused_before_anything_is_forgotten(project: Project) -> None:
    commit = project.commit("pass")
    project.run("demo")

    assert "no stage is called 'shard-2'" in project.run("--again", "demo", "shard-2", status=2)
    assert row(project.run("--table", "demo"), "demo-only") == ["passed", commit]


def test_a_damaged_record_is_refused_and_no_case_counts_once_it_is_deleted(project: Project) -> None:
    project.commit("pass")
    project.run("shard")
    broken = project.commit("fail")
    record = project.root / ".make/all/record.json"
    record.write_text("")

    refusal = project.run("shard", status=2)
    record.unlink()
    output = project.run("shard", status=1)

    assert "delete it to begin anew" in refusal
    assert row(output, "shard-1") == ["failed", broken, "1 failed, 2 passed"]


def test_a_case_that_was_noted_only_in_part_runs_again(project: Project) -> None:
    project.commit("fail")
    project.run("shard", status=1)
    cases = project.root / ".make/all/shard-1.cases"
    cases.write_text(cases.read_text()[:-10])
    project.commit("pass")

    output = project.run("shard")

    assert row(output, "shard-1")[-1] == "2 passed, 1 passed after failing"
    assert project.cases_run() == ["first", "second", "third", "second", "third"]


def test_a_failed_case_that_was_removed_stays_in_the_table(project: Project) -> None:
    broken = project.commit("fail")
    project.run("shard", status=1)
    (project.root / "tests/core/test_it.py").write_text(TESTS.replace('"second", ', ""))
    removed = project.commit("fail")

    output = project.run("shard")

    assert row(output, "shard-1") == ["passed", f"{broken} {removed}", "1 gone after failing, 2 passed"]


def test_every_test_file_is_in_exactly_one_stage_of_the_sweep() -> None:
    paths = [ROOT / path for stage in all_stages(ROOT, seed=0) for path in stage.pytest_arguments or ()]

    swept = Counter(
        file for path in paths for file in ([path] if path.is_file() else path.rglob("test_*.py"))
    )

    assert swept == Counter((ROOT / "tests").rglob("test_*.py"))
