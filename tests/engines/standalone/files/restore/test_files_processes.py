"""The number of programs that are started does not grow with the number of files or databases."""

from __future__ import annotations

import os
import shutil
import sqlite3
from collections import Counter
from collections.abc import Callable
from contextlib import closing
from pathlib import Path
from typing import Any

import pytest

from hasteward.domain.snapshots.verdict import VerdictResult
from hasteward.testing import FakeRepository
from hasteward_restic.program import find_program

from tests.engines.standalone.support import standalone_kit
from tests.engines.standalone.support.files_kit import *  # noqa: F403  fixtures
from tests.engines.standalone.support.files_kit import busybox, exported, texts, write

#: the processes that a script starts only if it wins a race against its end
BY_CHANCE = 8
ODD_NAMES = ("-rf", "a b", "line\nbreak", "back\\slash", "'\"$(exit 1)`exit`", "*", "..dots", "caf\udce9")


@pytest.mark.parametrize("exclude", [(), ("*.tmp",)], ids=["whole", "listed"])
def test_many_files_take_as_many_programs_as_few(
    streamed: Any, site: Path, tmp_path: Path, exclude: tuple[str, ...]
) -> None:
    calls, programs = tmp_path / "calls", tmp_path / "programs"
    programs.mkdir()
    for name in ("mv", "rm", "head"):
        (programs / name).write_text(f'#!/bin/sh\necho {name} >>{calls}\nexec {shutil.which(name)} "$@"\n')
        (programs / name).chmod(0o755)
    streamed.via = standalone_kit.HostRef(("env", f"PATH={programs}:{os.defpath}"))

    def programs_for(count: int) -> Counter[str]:
        shutil.rmtree(site)
        names = [f"{number}.{kind}" for number in range(count) for kind in ("jpg", "tmp")]
        write(site, dict.fromkeys(names, "s" * 512))  # as large as a SQLite database may be
        calls.write_text("")
        streamed.backup()
        write(site, live := dict.fromkeys(names, "live"))
        streamed.restore(exclude_path=exclude)
        streamed.undo()
        assert texts(site) == live
        return Counter(calls.read_text().split())

    assert programs_for(1) == programs_for(40)


def traced(keeper: Any, log: Path) -> Callable[[], int]:
    """Return a function that tells how many processes the keeper's machine has started since it last told."""
    strace = shutil.which("strace") or pytest.skip("needs strace")
    forks = ("--seccomp-bpf", "--trace=/fork|clone", "--signal=none", "--status=successful")
    keeper.via = standalone_kit.HostRef((strace, "-fqqA", *forks, "-o", str(log), *keeper.via.prefix))

    def count() -> int:
        started = len(log.read_text().splitlines())
        log.write_text("")
        return started

    return count


def add_databases(site: Path, count: int) -> None:
    """Give each of `count` directories a closed database with a WAL, and one without."""
    for number in range(count):
        (site / str(number)).mkdir(exist_ok=True)
        for mode in ("WAL", "DELETE"):
            with closing(sqlite3.connect(site / str(number) / mode)) as database:
                database.executescript(f"PRAGMA journal_mode={mode}; CREATE TABLE IF NOT EXISTS t (v)")


@pytest.mark.parametrize("programs", [(), ("sqlite3",)], ids=["python", "sqlite3"])
def test_many_databases_take_as_many_processes_as_few(
    streamed: Any, site: Path, tmp_path: Path, programs: tuple[str, ...]
) -> None:
    streamed.via = busybox(tmp_path, *programs) if programs else streamed.via
    started = traced(streamed, tmp_path / "forks")

    def processes_for(count: int) -> tuple[int, int]:
        add_databases(site, count)
        streamed.repository = FakeRepository()
        assert streamed.backup().sections == 1 + 2 * count
        to_save = started()
        streamed.restore(into=str(tmp_path / f"copy-{count}"))
        return to_save, started()

    assert processes_for(1) == pytest.approx(processes_for(10), abs=BY_CHANCE)


def test_many_databases_of_a_tree_take_as_many_starts_of_restic_as_few(
    walked: Any, site: Path, tmp_path: Path, open_at: Any, location: Path, program: Any
) -> None:
    starts, shim = tmp_path / "starts", tmp_path / "restic"
    shim.write_text(f'#!/bin/sh\necho "$*" >>{starts}\nexec {program.path} "$@"\n')
    shim.chmod(0o755)

    def dumps_for(count: int) -> int:
        add_databases(site, count)
        walked.backup()
        starts.write_text("")
        assert walked.verify().result is VerdictResult.VERIFIED
        assert sum(entry.isreg() for entry in exported(walked)) == 2 * count
        return starts.read_text().split().count("dump")

    with closing(open_at(location, program=find_program(str(shim)))) as walked.repository:
        assert 0 < dumps_for(1) == dumps_for(10)


def test_a_further_directory_of_a_partial_restore_takes_one_mv_out_and_one_in(
    streamed: Any, site: Path, tmp_path: Path
) -> None:
    started = traced(streamed, tmp_path / "forks")

    def processes_for(count: int) -> int:
        shutil.rmtree(site)
        names = [f"{number}/{name}" for number in range(count) for name in ("a.conf", "b.conf", "other")]
        write(site, dict.fromkeys(names, "saved"))
        streamed.backup()
        write(site, dict.fromkeys(names, "live"))
        started()
        streamed.restore(include_path=("*.conf",))
        assert texts(site) == {name: "live" if name.endswith("other") else "saved" for name in names}
        return started()

    assert processes_for(21) - processes_for(1) == pytest.approx(2 * 20, abs=BY_CHANCE)


@pytest.mark.parametrize("shell", ["dash", "bash", "busybox"])
def test_odd_names_are_swapped_in_more_numbers_than_one_command_takes(
    streamed: Any, site: Path, tmp_path: Path, shell: str
) -> None:
    programs = tmp_path / "programs"
    programs.mkdir()
    (programs / "sh").symlink_to(shutil.which(shell) or pytest.skip(f"{shell} is not installed"))
    machine = ("env", f"PATH={programs}:{os.defpath}", "LC_ALL=C.UTF-8")
    if shell == "busybox":
        machine = busybox(tmp_path).prefix
    # With this stack, Linux takes no more than 128 KiB of arguments.
    streamed.via = standalone_kit.HostRef(("prlimit", f"--stack={512 * 1024}", *machine))
    names = [*ODD_NAMES, *(f"{number}{'é' * 120}" for number in range(600))]
    write(site, saved := dict.fromkeys(names, "saved"))
    streamed.backup()
    write(site, live := dict.fromkeys(names, "live"))

    streamed.restore()
    assert texts(site) == saved
    streamed.undo()
    assert texts(site) == live
