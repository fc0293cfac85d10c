"""The engine of the page on the four hooks: its conformance, and a repair through the real command line."""

from __future__ import annotations

import os
import re
import shlex
import shutil
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest
from office import Office, until

PAGE = (Path(__file__).parents[2] / "docs/developers/four-hooks.md").read_text(encoding="utf-8")
ENGINE, CONFORMANCE = re.findall(r"^```python\n(.*?)^```", PAGE, re.MULTILINE | re.DOTALL)
LINES = "colour=blue\nsize=3\n"
LAGGING = "colour=blue\n"


class Mirror:
    """A machine with the page's engine, and a database whose replica lags."""

    def __init__(self, folder: Path) -> None:
        self.office = Office(folder)
        self.office.install_engine("mirror", "hasteward_mirror", ENGINE)
        self.data = folder / "data"
        self.data.mkdir()
        (self.data / "0").write_text(LINES)
        (self.data / "1").write_text(LAGGING)
        self.programs = folder / "bin"
        self.programs.mkdir()
        self.office.environment["HASTEWARD_MIRROR_FOLDER"] = str(self.data)
        self.office.environment["PATH"] = f"{self.programs}:{os.environ['PATH']}"
        self.journals = folder / "state/hasteward/journals"

    def files(self) -> dict[str, str]:
        return {path.name: path.read_text() for path in self.data.iterdir()}

    def run(self, line: str, status: int = 0) -> str:
        done = self.office(*shlex.split(line.partition("hasteward ")[2]))
        output = done.stdout + done.stderr
        assert done.returncode == status, output
        assert not re.search(r"\b(Lease|ConfigMap|pods?|kubectl|Kubernetes)\b", output), output
        return output

    @contextmanager
    def repair_killed_after(self, program: str, flags: str) -> Iterator[None]:
        """Run a repair that hangs during the block, once `program` has run. Then kill it with SIGKILL."""
        reached = self.office.folder / "reached"
        shim = self.programs / program
        shim.write_text(f'#!/bin/sh\n{shutil.which(program)} "$@"\n: > {reached}\nexec sleep 60\n')
        shim.chmod(0o755)
        with self.office.start("repair", "--yes", *shlex.split(flags)) as process:
            try:
                until(reached.exists, process)
                shim.unlink()
                yield
            finally:
                process.kill()


@pytest.fixture
def mirror(tmp_path: Path) -> Mirror:
    return Mirror(tmp_path)


def next_command(output: str) -> str:
    return str(re.findall("next: (hasteward .*)", output)[0])


@pytest.mark.servers
def test_the_commands_of_the_page_work(mirror: Mirror) -> None:
    triage, backup, repair, restore = re.findall(r"^\$ (hasteward .*)", PAGE, re.MULTILINE)

    assert "it lacks 7 bytes" in mirror.run(triage, status=20)
    mirror.run(backup)
    mirror.run(repair)
    assert mirror.files() == {"0": LINES, "1": LINES}
    assert list(mirror.journals.glob("*.json")) == []
    assert len(mirror.office.data("get", "backups", "-e", "mirror")["backups"]) == 2, "one is the escrow"

    (mirror.data / "0").write_text("lost\n")
    mirror.run(restore)
    assert mirror.files() == {"0": LINES, "1": LINES, "0.old": "lost\n", "1.old": LINES}


@pytest.mark.servers
def test_a_killed_repair_is_reported_and_undone_through_its_own_prefix(mirror: Mirror) -> None:
    flags = "-e mirror -c notes --via 'env A=1'"
    with mirror.repair_killed_after("cp", flags):
        assert "a repair is running, or was interrupted" in mirror.run(f"hasteward triage {flags}", status=20)
        assert "another run of hasteward is working" in mirror.run(
            f"hasteward repair {flags} --yes", status=21
        )

    report = mirror.run(f"hasteward triage {flags}", status=20)
    assert ": a repair was interrupted" in report
    assert "--via 'env A=1'" in next_command(report)
    assert "is running or unfinished" in mirror.run(f"hasteward restore {flags} --yes", status=21)
    assert "planned for" in mirror.run(f"hasteward repair {flags} --yes --mirror-folder /other", status=21)
    refusal = mirror.run("hasteward undo -e mirror -c notes --via ''", status=21)
    assert "1.new" in mirror.files()
    mirror.run(next_command(refusal))

    assert mirror.files() == {"0": LINES, "1": LAGGING}
    assert list(mirror.journals.glob("*.json")) == []


@pytest.mark.servers
def test_a_repair_that_is_killed_past_its_point_of_no_return_shows_in_the_status(mirror: Mirror) -> None:
    mirror.office.configured('[clusters.notes]\nengine = "mirror"\nvia = ""\n')
    with mirror.repair_killed_after("mv", "-c notes"):
        assert "repair" not in mirror.office("get", "status").stdout

    status = mirror.run("hasteward get status", status=20)
    assert re.search(r"the repair of run \w+ was interrupted", status)
    assert "cannot undo any more" in mirror.run("hasteward undo -c notes", status=21)
    mirror.run(re.findall("hasteward repair .*", status)[0])

    assert mirror.files() == {"0": LINES, "1": LINES}
    assert list(mirror.journals.glob("*.json")) == []


@pytest.mark.servers
def test_without_a_state_folder_a_repair_neither_saves_nor_changes_anything(mirror: Mirror) -> None:
    mirror.journals.parent.mkdir(parents=True)
    mirror.journals.write_text("not a folder")

    output = mirror.run("hasteward repair -e mirror -c notes --via '' --yes", status=4)

    assert "cannot write the journal" in output
    assert mirror.files() == {"0": LINES, "1": LAGGING}
    assert mirror.office.data("get", "backups", "-e", "mirror")["backups"] == []


@pytest.mark.servers
@pytest.mark.timeout(600)
def test_it_is_conformant_and_the_tests_leave_the_home_alone(tmp_path: Path) -> None:
    (tmp_path / "hasteward_mirror.py").write_text(ENGINE)
    (tmp_path / "test_conformance.py").write_text(CONFORMANCE)
    state = tmp_path / "state"

    command = [sys.executable, "-m", "pytest", "--verbose", "--show-capture=no"]
    environment = os.environ | {"XDG_STATE_HOME": str(state)}
    done = subprocess.run(command, cwd=tmp_path, env=environment, capture_output=True, text=True, check=False)

    assert done.returncode == 0, done.stdout
    for subject in ("repair_that_fails_or_is_killed", "undo_takes_back", "the_old_or_the_new"):
        assert re.search(rf"{subject}\w* PASSED", done.stdout)
    assert not state.exists()


@pytest.mark.servers
def test_a_repair_on_a_host_that_uses_the_api_server_is_not_conformant(tmp_path: Path) -> None:
    walk = "        hw.walk("
    (tmp_path / "hasteward_mirror.py").write_text(
        ENGINE.replace(walk, f'        context.kubernetes.list(hw.PODS, "test")\n{walk}')
    )
    (tmp_path / "test_conformance.py").write_text(CONFORMANCE)

    command = [sys.executable, "-m", "pytest", "-k", "makes_it_healthy"]
    done = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, check=False)

    assert done.returncode == 1
    assert "InvalidInput: this engine's repair needs Kubernetes" in done.stdout
