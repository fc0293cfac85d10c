"""SQLite databases in a directory."""

from __future__ import annotations

import os
import sqlite3
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path
from typing import Any

import pytest
from files_kit import *  # noqa: F403  fixtures
from files_kit import busybox, exported, warned, write

from hasteward.domain.verdict import VerdictResult

NAME = "data/it's #1?"


@pytest.fixture
def app(site: Path) -> Iterator[sqlite3.Connection]:
    """An application whose only row is in the WAL."""
    write(site, {"data/other": "saved"})
    with closing(sqlite3.connect(site / NAME, isolation_level=None)) as connection:
        connection.executescript(
            "PRAGMA journal_mode=WAL; CREATE TABLE t (v); INSERT INTO t VALUES ('saved')"
        )
        yield connection


def rows(path: Path) -> list[str]:
    with closing(sqlite3.connect(path)) as connection:
        return [row[0] for row in connection.execute("SELECT v FROM t")]


def test_a_database_in_use_comes_back_whole_and_without_a_wal(
    either: Any, site: Path, app: sqlite3.Connection, tmp_path: Path
) -> None:
    (site / NAME).chmod(0o640)
    either.backup()
    assert either.reporter.warnings() == []
    assert either.verify().result is VerdictResult.VERIFIED
    tar = exported(either)
    assert sorted(tar.getnames()) == [".", "./data", f"./{NAME}", "./data/other"]
    (tmp_path / "exported").write_bytes(tar.extractfile(f"./{NAME}").read())
    assert rows(tmp_path / "exported") == ["saved"]
    app.execute("INSERT INTO t VALUES ('live')")

    either.restore(include_path=("it*",))

    assert sorted(path.name for path in (site / "data").iterdir()) == ["it's #1?", "other"]
    assert (rows(site / NAME), (site / NAME).stat().st_mode & 0o777) == (["saved"], 0o640)
    either.undo()
    assert app.execute("SELECT count(*) FROM t").fetchone() == (2,)
    assert (site / f"{NAME}-wal").exists()


@pytest.mark.skipif(os.getuid() != 0, reason="other owners need root")
@pytest.mark.parametrize("programs", [(), ("sqlite3", "setpriv")], ids=["python", "sqlite3"])
def test_a_database_is_opened_as_its_owner(
    streamed: Any, site: Path, app: sqlite3.Connection, tmp_path: Path, programs: tuple[str, ...]
) -> None:
    app.close()
    streamed.via = busybox(tmp_path, *programs) if programs else streamed.via
    os.chown(site / NAME, 65534, 65534)
    (site / "data").chmod(0o700)

    streamed.backup()
    assert "unable to open database" in warned(streamed, "files.sqlite")[0]
    os.chown(site / "data", 65534, 65534)
    assert streamed.backup().sections == 2


@pytest.mark.usefixtures("app")
def test_without_sqlite_the_backup_and_the_restore_say_so(streamed: Any, site: Path, tmp_path: Path) -> None:
    streamed.via = busybox(tmp_path)

    streamed.backup()
    streamed.restore(into=str(tmp_path / "copy"))

    (warning,) = warned(streamed, "files.sqlite")
    assert warning.startswith(f"{site}/{NAME} is not saved through SQLite, so it may be inconsistent")
    assert warning.endswith("neither sqlite3 nor python3 is installed there")
    assert f"may be inconsistent: {site}/{NAME}" in str(streamed.approval.plans[-1].notes)
    assert rows(tmp_path / "copy" / NAME) == ["saved"]
