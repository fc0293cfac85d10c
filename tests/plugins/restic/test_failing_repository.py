"""``verify`` and ``run`` with kills, a full disk and a failing repository; the next run succeeds."""

from __future__ import annotations

import contextlib
import json
import os
import shutil
import subprocess
import sys
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from fault_sweep.rest_server import Backend

pytestmark = [pytest.mark.servers, pytest.mark.sweep(2), pytest.mark.timeout(600)]
PASSWORD = "correct horse battery"
JOBS = """\
restic_password_file = "{folder}/password"

[repositories.near]
backups_path = "{near}"

[repositories.far]
backups_path = "{folder}/far"

[clusters.papers]
engine = "standalone"
namespace = "office"
via = ""
db_type = "files"
path = ["{folder}/papers"]

[jobs.backup]
"""
ACCIDENTS = [
    "killed",
    pytest.param("answers 500", marks=pytest.mark.long),
    pytest.param("does not answer", marks=pytest.mark.long),
]


class LocalSite:
    """A directory of documents, and a local hasteward."""

    def __init__(self, folder: Path, location: Path, environment: dict[str, str]) -> None:
        self.folder, self.location = folder, location
        self.backend = Backend(location)
        for name in ("papers", "tmp"):
            (folder / name).mkdir()
        (folder / "papers" / "letter").write_bytes(os.urandom(200_000))
        (folder / "password").write_text(PASSWORD)
        (folder / "password").chmod(0o600)
        own = {name: str(folder / name) for name in ("HOME", "XDG_STATE_HOME")} | {"TMPDIR": f"{folder}/tmp"}
        self.environment = {**os.environ, **environment, **own, "RESTIC_PASSWORD": PASSWORD}

    @property
    def where(self) -> tuple[str, ...]:
        named = ("-e", "standalone", "-n", "office", "-c", "papers")
        return (*named, "--via", "", "--db-type", "files", f"--path={self.folder}/papers")

    def start(self, *words: str, **environment: str) -> subprocess.Popen[str]:
        return subprocess.Popen(
            [sys.executable, "-m", "hasteward.cli.main", *words, "--output", "json"],
            env=self.environment | environment,
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
            text=True,
        )

    def does(self, *words: str, status: int = 0, **environment: str) -> Any:
        """Run a command and return its JSON answer."""
        child = self.start(*words, **environment)
        said, errors = child.communicate()
        assert child.returncode == status, said + errors
        return json.loads(said)

    def broken(self, accident: str, step: tuple[str, str, int], *words: str) -> int:
        """Run a command with a fault at `step`, and return its exit code."""
        struck = self.backend.strike(step, code=500 if accident == "answers 500" else 0)
        child = self.start(*words, HASTEWARD_STALL_TIMEOUT="10")
        while not struck.reached.wait(0.1):
            assert child.poll() is None, child.communicate()
        if accident == "killed":
            child.kill()
        child.communicate()
        self.backend.calm()
        return child.returncode

    def scratch(self) -> list[str]:
        """The drills' leftover folders, after waiting for the cleanup process that outlives a drill."""
        end = time.monotonic() + 10
        while (left := [one.name for one in (self.folder / "tmp").iterdir()]) and time.monotonic() < end:
            time.sleep(0.1)
        return left


@pytest.fixture
def desk(location: Path, tmp_path: Path, environment: dict[str, str]) -> Iterator[LocalSite]:
    made = LocalSite(tmp_path, location, environment)
    yield made
    made.backend.stop()


@pytest.mark.long
@pytest.mark.parametrize("accident", ACCIDENTS)
def test_a_drill_that_breaks_off_leaves_no_verdict_and_no_folder(accident: str, desk: LocalSite) -> None:
    store = ("--backups-path", desk.backend.url)
    desk.does("backup", *desk.where, *store)

    ended = desk.broken(accident, ("GET", "data", 2), "verify", *desk.where, *store)

    assert ended == (-9 if accident == "killed" else 4)
    assert desk.scratch() == []
    assert [one["verdict"] for one in desk.does("get", "backups", *store)["data"]["backups"]] == [None]
    assert desk.does("verify", *desk.where, *store)["data"]["verdict"] == "verified"


@pytest.mark.long
def test_a_full_scratch_disk_fails_the_drill_and_a_full_repository_loses_the_verdict(
    desk: LocalSite, small_repository: Path
) -> None:
    store = ("--backups-path", str(small_repository))
    desk.does("backup", *desk.where, *store)
    ballast = small_repository.with_name("ballast")
    with contextlib.suppress(OSError), ballast.open("wb", buffering=0) as file:
        while file.write(bytes(4096)):
            pass

    # Simulates another process that fills the disk after the drill has checked for space.
    failed = desk.does("verify", *desk.where, *store, status=4, TMPDIR=str(small_repository.parent))
    untold = desk.does("verify", *desk.where, *store)

    assert "no space left on device" in failed["errors"][0]["message"].lower()
    assert "TMPDIR" in failed["errors"][0]["hint"]
    assert untold["data"]["verdict"] == "verified"
    assert [one["code"] for one in untold["warnings"]] == ["verify.not_stored"]
    ballast.unlink()
    assert desk.does("verify", *desk.where, *store)["warnings"] == []
    assert [one["verdict"] for one in desk.does("get", "backups", *store)["data"]["backups"]] == ["verified"]


@pytest.mark.parametrize("accident", [*ACCIDENTS, "full disk"])
def test_a_run_whose_repository_breaks_does_its_other_jobs_and_the_next_one_does_all(
    accident: str, desk: LocalSite, template: Path, small_repository: Path
) -> None:
    shutil.copytree(template, desk.folder / "far")
    near = str(small_repository) if accident == "full disk" else desk.backend.url
    config = desk.folder / "config.toml"
    config.write_text(JOBS.replace("{folder}", str(desk.folder)).replace("{near}", near))
    words = ("run", "--config", str(config))

    if accident == "full disk":
        ballast = small_repository.with_name("ballast")
        with contextlib.suppress(OSError), ballast.open("wb", buffering=0) as file:
            while file.write(bytes(4096)):
                pass
        jobs = desk.does(*words, status=5)["data"]["jobs"]
        assert [one["answer"]["exitCode"] for one in jobs] == [1, 0]
        ballast.unlink()
    else:
        ended = desk.broken(accident, ("POST", "data", 1), *words)
        assert ended == (-9 if accident == "killed" else 5)

    assert [one["answer"]["exitCode"] for one in desk.does(*words)["data"]["jobs"]] == [0, 0]
    assert desk.does("check", "--read-data", "--backups-path", near)["data"]["whole"]
