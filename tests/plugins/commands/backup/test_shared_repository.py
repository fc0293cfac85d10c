"""Commands wait for a prune or a check that has the repository to itself. Real restic, and a directory."""

from __future__ import annotations

import json
import os
import re
import shutil
import signal
import subprocess
import sys
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, field
from pathlib import Path

import pytest
from fault_sweep.rest_server import Backend
from real_restic import PASSWORD

from hasteward_restic.program import ResticProgram

pytestmark = pytest.mark.servers

PROGRAM = str(Path(sys.executable).with_name("hasteward"))
ONLY_LAST = ("--keep-last=1", "--keep-daily=0", "--keep-weekly=0", "--keep-monthly=0")
#: Logs each start of restic. It also runs, once, the script `before-COMMAND` if that exists.
WRAPPER = """#!/bin/sh
echo "$1" >>{folder}/calls
if mv {folder}/before-"$1" {folder}/script 2>/dev/null; then sh {folder}/script; fi
exec {restic} "$@"
"""


@dataclass
class Machine:
    """A host that backs up the directory `site`."""

    folder: Path
    repository: str
    stack: ExitStack
    settings: list[str] = field(default_factory=list)
    #: with a prefix, the directory is saved as a stream
    via: str = ""

    def start(self, *words: str) -> subprocess.Popen[str]:
        cluster = ['engine = "standalone"', 'namespace = "web"', 'db_type = "files"', f'via = "{self.via}"']
        lines = ["[clusters.site]", *cluster, f'path = ["{self.folder}/site"]', *self.settings]
        (self.folder / "config.toml").write_text("\n".join(lines))
        environment = os.environ | {
            "PATH": f"{self.folder}:{os.environ['PATH']}",
            "HASTEWARD_CONFIG": str(self.folder / "config.toml"),
            "HASTEWARD_BACKUPS_PATH": self.repository,
            "RESTIC_PASSWORD": PASSWORD,
        }
        process = subprocess.Popen(
            [PROGRAM, *words], env=environment, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True
        )
        self.stack.enter_context(process)
        self.stack.callback(process.kill)
        return process

    def run(self, *words: str, status: int = 0) -> str:
        return finish(self.start(*words), status)

    def restic_calls(self, *words: str) -> list[str]:
        """Run a command, and return the restic commands that it has started."""
        (self.folder / "calls").unlink(missing_ok=True)
        self.run(*words)
        return sorted((self.folder / "calls").read_text().split())


def finish(process: subprocess.Popen[str], status: int = 0) -> str:
    output = process.stdout.read()
    assert process.wait() == status, output
    return output


def until_it_waits(process: subprocess.Popen[str]) -> str:
    output = ""
    while "waiting for up to" not in output:
        line = process.stdout.readline()
        assert line, output
        output += line
    return output


@pytest.fixture
def machine(location: Path, program: ResticProgram, tmp_path: Path) -> Iterator[Machine]:
    (tmp_path / "site").mkdir()
    (tmp_path / "site/page").write_text("first")
    (tmp_path / "restic").write_text(WRAPPER.format(folder=tmp_path, restic=program.path))
    (tmp_path / "restic").chmod(0o755)
    with ExitStack() as stack:
        yield Machine(tmp_path, str(location), stack)


@pytest.fixture
def exclusive_lock(location: Path, request: pytest.FixtureRequest, tmp_path: Path) -> Path:
    """A copy of the file of an exclusive lock, which nobody here knows to be dead. It is not in place."""
    pid = request.getfixturevalue("pruning")
    (lock,) = (location / "locks").iterdir()
    copy = Path(shutil.copy(lock, tmp_path))
    os.kill(pid, signal.SIGCONT)
    os.waitid(os.P_PID, pid, os.WEXITED | os.WNOWAIT)
    shutil.rmtree(Path.home() / ".local/state/hasteward/locks")
    return copy


@contextmanager
def in_place(lock: Path, location: Path) -> Iterator[None]:
    placed = Path(shutil.copy(lock, location / "locks"))
    yield
    placed.unlink()


def test_restic_is_started_no_more_often_than_needed(machine: Machine) -> None:
    machine.via = "env"
    restore = ("restore", "-c", "site", f"--into={machine.folder}/back", "--yes")

    dry_run = machine.restic_calls("backup", "-c", "site", "--dry-run")
    machine.run("backup", "-c", "site")

    assert dry_run == ["cat", "snapshots", "version"]
    # the lock, the manifest, the data, and the listing, which also identifies the repository
    assert machine.restic_calls(*restore) == ["backup", "dump", "dump", "snapshots", "version"]
    assert machine.restic_calls("backup", "-c", "site") == ["backup", "backup", "snapshots", "version"]


def test_no_dump_starts_before_the_repository_is_locked(machine: Machine, location: Path) -> None:
    machine.via = "env"
    seen = machine.folder / "locks-seen"
    (machine.folder / "before-backup").write_text("sleep 2")
    (machine.folder / "tar").write_text(
        f'#!/bin/sh\ncase "$1" in --format=*) ls {location}/locks | wc -l >>{seen} ;; esac\n'
        f'exec {shutil.which("tar")} "$@"\n'
    )
    (machine.folder / "tar").chmod(0o755)

    machine.run("backup", "-c", "site")

    assert int(seen.read_text().split()[0]) > 0


def test_a_refused_backup_leaves_no_lock(machine: Machine, location: Path) -> None:
    machine.via = "env"
    (machine.folder / "site/page").unlink()

    machine.run("backup", "-c", "site", status=21)

    assert "backup" in (machine.folder / "calls").read_text().split()
    assert [*location.glob("locks/*"), *location.glob("snapshots/*")] == []


def test_a_missing_repository_is_reported_before_an_option_that_the_engine_lacks(machine: Machine) -> None:
    machine.run("backup", "-c", "site", "--database=shop", status=3)
    machine.repository = str(machine.folder / "nowhere")

    machine.run("backup", "-c", "site", "--database=shop", status=10)


def test_a_backup_waits_before_its_hook_and_is_saved_afterwards(
    machine: Machine, exclusive_lock: Path, location: Path
) -> None:
    mark = machine.folder / "stopped"
    machine.settings.append(f'before_backup = ["touch", "{mark}"]')
    # This needs the repository to itself, so the backup's lock must be gone by then.
    machine.settings.append(f'after_backup = ["sh", "-c", "test -z \\"$(ls {location}/locks)\\""]')

    with in_place(exclusive_lock, location):
        backup = machine.start("backup", "-c", "site")
        output = until_it_waits(backup)
        assert not mark.exists()

    assert "probably for a prune or a check" in output
    assert "is saved and proven" in finish(backup)


def test_a_backup_begins_again_if_the_lock_appears_after_the_repository_was_opened(
    machine: Machine, exclusive_lock: Path, location: Path
) -> None:
    (machine.folder / "before-snapshots").write_text(f"cp {exclusive_lock} {location}/locks")

    backup = machine.start("backup", "-c", "site")
    output = until_it_waits(backup)
    (location / "locks" / exclusive_lock.name).unlink()

    assert "the dump begins again" in output
    assert "is saved and proven" in finish(backup)


def test_files_whose_manifest_has_met_a_lock_are_not_proven_by_the_next_attempt(
    machine: Machine, location: Path
) -> None:
    """A prune may have deleted their data in between."""
    wrapper = machine.folder / "restic"
    refuse_the_manifest_twice = f"""case "$*" in *type=manifest*)
  until [ -n "$(ls {location}/snapshots)" ]; do sleep 0.1; done
  {{ mkdir {machine.folder}/first || mkdir {machine.folder}/second; }} 2>/dev/null && exit 11
esac
exec """
    wrapper.write_text(wrapper.read_text().replace("exec ", refuse_the_manifest_twice))

    assert "the dump begins again" in machine.run("backup", "-c", "site")

    listed = json.loads(machine.run("get", "backups", "--output=json", "--quiet"))["data"]["backups"]
    assert sorted(backup["proven"] for backup in listed) == [False, True]


def test_a_wait_runs_out_with_11_and_can_be_interrupted(
    machine: Machine, exclusive_lock: Path, location: Path
) -> None:
    with in_place(exclusive_lock, location):
        assert "unlock --remove-all" in machine.run("backup", "-c", "site", "--retry-lock=1", status=11)
        backup = machine.start("backup", "-c", "site")
        until_it_waits(backup)
        backup.terminate()
        finish(backup, 130)

    assert [*location.glob("locks/*"), *location.glob("snapshots/*")] == []


def test_on_a_server_the_look_for_a_lock_costs_no_start_of_restic(
    machine: Machine, exclusive_lock: Path, location: Path
) -> None:
    backend = Backend(location)
    machine.stack.callback(backend.stop)
    machine.repository = backend.url

    calls = machine.restic_calls("backup", "-c", "site")
    with in_place(exclusive_lock, location):
        backup = machine.start("backup", "-c", "site")
        output = until_it_waits(backup)

    assert calls.count("backup") == 2, "the files and the manifest"
    assert "begins again" not in output
    assert "is saved and proven" in finish(backup)


def test_a_restore_goes_on_beside_a_lock_that_stays(
    machine: Machine, exclusive_lock: Path, location: Path
) -> None:
    machine.run("backup", "-c", "site")
    back = machine.folder / "back"

    with in_place(exclusive_lock, location):
        output = machine.run("restore", "-c", "site", f"--into={back}", "--yes", "--retry-lock=1")

    assert "going on without a lock" in output
    assert (back / "page").read_text() == "first"


def test_the_wait_is_half_the_stall_timeout_unless_it_is_set(
    machine: Machine, exclusive_lock: Path, location: Path
) -> None:
    with in_place(exclusive_lock, location):
        usual = until_it_waits(machine.start("backup", "-c", "site", "--stall-timeout=7200"))
        patient = until_it_waits(machine.start("backup", "-c", "site", "--retry-lock=7200"))

    assert re.search(r"waiting for up to 3[56]\d\d s", usual)
    assert re.search(r"waiting for up to 7[12]\d\d s", patient)


def test_the_record_of_a_check_waits(machine: Machine, exclusive_lock: Path, location: Path) -> None:
    machine.run("backup", "-c", "site")

    with in_place(exclusive_lock, location):
        check = machine.start("check")
        until_it_waits(check)

    assert "cannot be recorded" not in finish(check)
    assert len([*location.glob("snapshots/*")]) == 3


def test_a_prune_that_is_killed_between_its_steps_leaves_no_damage(machine: Machine, location: Path) -> None:
    machine.run("backup", "-c", "site")
    machine.run("backup", "-c", "site")
    machine.run("check")
    kill = machine.folder / "kill"
    (machine.folder / "before-forget").write_text(f"mv {kill} {machine.folder}/before-forget")

    prune = machine.start("prune", *ONLY_LAST)
    kill.write_text(f"kill -9 {prune.pid} $PPID")
    finish(prune, -signal.SIGKILL)

    assert "1 manifest without a backup" in machine.run("check")
    machine.run("prune", *ONLY_LAST)
    assert len([*location.glob("snapshots/*")]) == 3, "the backup, its manifest and the last check"


def test_an_index_that_a_prune_is_rebuilding_is_no_damage(machine: Machine, location: Path) -> None:
    machine.run("backup", "-c", "site")
    (location / "hasteward-rebuilding-index").touch()
    for index in location.glob("index/*"):
        index.unlink()

    assert "--rebuild-index" in machine.run("check", status=4)
    assert len([*location.glob("snapshots/*")]) == 2, "nothing is recorded"


def test_a_restore_test_without_its_lock_blames_no_backup_for_data_that_has_gone(
    machine: Machine, exclusive_lock: Path, location: Path
) -> None:
    (machine.folder / "site/photo").write_bytes(os.urandom(100_000))
    machine.run("backup", "-c", "site")
    pack = max(location.glob("data/*/*"), key=lambda file: file.stat().st_size)
    pack.chmod(0o600)
    pack.write_bytes(bytes(pack.stat().st_size))

    with in_place(exclusive_lock, location):
        output = machine.run("verify", "-c", "site", "--retry-lock=1", status=11)

    assert "perhaps because of a prune" in output
    machine.run("verify", "-c", "site", status=22)
