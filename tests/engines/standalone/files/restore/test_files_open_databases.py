"""A restore does not take a database away from a program that writes to it."""

from __future__ import annotations

import contextlib
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from hasteward import Refused

from tests.engines.standalone.support.files_kit import *  # noqa: F403  fixtures
from tests.engines.standalone.support.files_kit import busybox, texts, write

SQLITE = "db = sqlite3.connect('data'); db.executescript('PRAGMA journal_mode = WAL; VACUUM')"
BINARY = "open('data', 'wb').write(bytes(4096)); file = open('data', 'r+b')"
#: Python's own mmap keeps a descriptor
MAPPED = f"{BINARY}; ctypes.CDLL(None).mmap(None, 4096, 3, 1, file.fileno(), 0); file.close()"


@contextlib.contextmanager
def program(folder: Path, code: str) -> Iterator[int]:
    argv = [sys.executable, "-c", f"import ctypes, sqlite3, sys; {code}; print(flush=True); sys.stdin.read()"]
    with subprocess.Popen(argv, cwd=folder, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as process:
        assert process.stdout
        assert process.stdout.readline()
        yield process.pid


@pytest.fixture
def keeper(streamed: Any, site: Path) -> Any:
    write(site, {"page": "saved"})
    streamed.backup()
    write(site, {"page": "live"})
    return streamed


@pytest.mark.parametrize("code", [SQLITE, BINARY, MAPPED], ids=["sqlite", "binary", "mapped"])
def test_an_open_database_is_replaced_only_by_force(keeper: Any, site: Path, code: str) -> None:
    with program(site, code) as pid:
        with pytest.raises(Refused, match=rf"process {pid}\) has .*/data open for writing"):
            keeper.restore()
        assert not list(site.glob(".hasteward-*"))
        keeper.restore(force=True)

    assert texts(site) == {"page": "saved"}


def test_busybox_finds_it_too(keeper: Any, site: Path, tmp_path: Path) -> None:
    keeper.via = busybox(tmp_path)

    with program(site, SQLITE), pytest.raises(Refused, match="data open for writing"):
        keeper.restore()


def test_a_database_that_stays_is_no_obstacle(keeper: Any, site: Path) -> None:
    with program(site, SQLITE):
        keeper.restore(include_path=("page",))
        keeper.undo()
        keeper.restore(exclude_path=("data*",))

    assert (site / "page").read_text() == "saved"


def test_a_log_is_only_named_and_a_reader_is_not(keeper: Any, site: Path) -> None:
    (site / "data").write_bytes(bytes(4096))

    with program(site, "reader = open('data'); log = open('output', 'a+')") as pid:
        keeper.restore()

    assert f"(process {pid}) has {site}/output open for writing" in str(keeper.approval.plans[-1].notes)


def test_a_program_that_starts_after_the_plan_is_noticed(keeper: Any, site: Path) -> None:
    with contextlib.ExitStack() as stack:
        keeper.approval = lambda _plan: bool(stack.enter_context(program(site, SQLITE)))

        with pytest.raises(Refused, match="data open for writing"):
            keeper.restore()

    assert (site / "page").read_text() == "live"
    assert not list(site.glob(".hasteward-*"))


def test_an_undo_waits_for_the_program_to_be_stopped(keeper: Any, site: Path) -> None:
    keeper.restore()

    with program(site, SQLITE), pytest.raises(Refused, match="data open for writing"):
        keeper.undo()
    keeper.undo()

    assert texts(site) == {"page": "live"}
