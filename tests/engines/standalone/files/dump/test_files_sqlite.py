"""SQLite databases in a directory."""

from __future__ import annotations

import io
import os
import shutil
import sqlite3
import subprocess
import sys
import tarfile
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from hasteward.domain.errors import InvalidInput, RunFailed, Unproven
from hasteward.domain.snapshots.listing import entries
from hasteward.domain.snapshots.verdict import VerdictResult
from hasteward_standalone.files.dump.sqlite_sizes import corrected_sizes

from tests.engines.standalone.support import standalone_kit
from tests.engines.standalone.support.files_kit import *  # noqa: F403  fixtures
from tests.engines.standalone.support.files_kit import busybox, exported, texts, warned, with_tool, write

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


def far_away(tmp_path: Path, *programs: str) -> Any:
    """Like `busybox`, on another kernel: this machine does not reach its files."""
    machine, cat = busybox(tmp_path, *programs), tmp_path / "busybox/cat"
    cat.unlink()
    cat.write_text('#!/bin/sh\ncase $1 in */boot_id) echo other ;; *) exec /bin/cat "$@" ;; esac\n')
    cat.chmod(0o755)
    return machine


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

    either.restore(include_path=("it*",), force=True)

    assert sorted(path.name for path in (site / "data").iterdir()) == ["it's #1?", "other"]
    assert (rows(site / NAME), (site / NAME).stat().st_mode & 0o777) == (["saved"], 0o640)
    either.undo()
    assert app.execute("SELECT count(*) FROM t").fetchone() == (2,)
    assert (site / f"{NAME}-wal").exists()

    app.close()
    (site / NAME).unlink()
    write(site, {f"{NAME}-wal": "left"})
    either.restore(include_path=("it*[?]",))

    assert either.approval.plans[-1].gives_up[1:] == (f"{site}/{NAME}-wal (left of its database)",)
    assert rows(site / NAME) == ["saved"]


@pytest.mark.skipif(os.getuid() != 0, reason="other owners need root")
@pytest.mark.parametrize("programs", [(), ("sqlite3", "setpriv")], ids=["python", "sqlite3"])
def test_a_database_is_copied_whether_or_not_its_owner_reaches_it(
    streamed: Any, site: Path, app: sqlite3.Connection, tmp_path: Path, programs: tuple[str, ...]
) -> None:
    app.execute("PRAGMA journal_mode=DELETE")
    app.close()
    streamed.via = far_away(tmp_path, *programs) if programs else streamed.via
    os.chown(site / NAME, 65534, 65534)
    (site / "data").chmod(0o700)

    assert streamed.backup().sections == 2
    os.chown(site / "data", 65534, 65534)
    assert streamed.backup().sections == 2


@pytest.mark.usefixtures("app")
def test_without_sqlite_the_backup_and_the_restore_say_so(streamed: Any, site: Path, tmp_path: Path) -> None:
    streamed.via = far_away(tmp_path)

    streamed.backup()
    streamed.restore(into=str(tmp_path / "copy"))

    (warning,) = warned(streamed, "files.sqlite")
    assert warning.startswith(f"{site}/{NAME} is not saved through SQLite, so it may be inconsistent")
    assert warning.endswith("neither sqlite3 nor python3 is installed there")
    assert f"may be inconsistent: {site}/{NAME}" in str(streamed.approval.plans[-1].notes)
    assert rows(tmp_path / "copy" / NAME) == ["saved"]
    with pytest.raises(InvalidInput, match="nothing was restored"):
        streamed.restore(include_path=("*-wal",))


@pytest.mark.skipif(os.getuid() != 0, reason="mounts and other owners need root")
@pytest.mark.usefixtures("app")
def test_the_host_copies_for_a_container_without_sqlite(streamed: Any, site: Path, tmp_path: Path) -> None:
    (inside := tmp_path / "in side").mkdir()
    mounted = ("unshare", "--mount", "sh", "-c", 'mount --bind "$0" "$1" && shift && exec "$@"')
    streamed.via = standalone_kit.HostRef((*mounted, str(site), str(inside), *busybox(tmp_path).prefix))
    streamed.options["path"] = (str(inside),)
    for path in (files := set(site.rglob("*"))):
        os.chown(path, 65534, 65534)
    site.parent.chmod(0o700)

    assert (streamed.backup().sections, streamed.reporter.warnings()) == (2, [])

    assert {path: path.stat().st_uid for path in site.rglob("*")} == dict.fromkeys(files, 65534)
    streamed.restore(into=str(tmp_path / "copy"))
    assert rows(tmp_path / "copy" / NAME) == ["saved"]


def test_a_database_without_a_copy_keeps_its_excluded_wal(either: Any, site: Path, tmp_path: Path) -> None:
    """SQLite cannot open this one, so its copy fails."""
    saved = {NAME: "SQLite format 3\0".ljust(512, "x"), f"{NAME}-wal": "saved"}
    write(site, {**saved, "data/other-wal": "left out"})
    either.options["exclude_path"] = ("*-wal", "*-shm")
    either.backup()
    assert len(warned(either, "files.sqlite")) == 1
    assert "./data/other-wal" not in exported(either).getnames()
    write(site, {f"{NAME}-wal": "live", f"{NAME}-shm": "live"})
    live = texts(site)

    either.restore()

    assert texts(site) == {**saved, "data/other-wal": "left out"}
    either.undo()
    assert texts(site) == live
    either.restore(into=str(tmp_path / "copy"))
    assert texts(tmp_path / "copy") == saved


@pytest.mark.usefixtures("app")
def test_a_database_in_a_read_only_directory_comes_back(streamed: Any, site: Path) -> None:
    for path in (site / NAME, site / "data"):
        path.chmod(0o555)
    streamed.backup()
    (site / "data").chmod(0o755)
    if os.getuid() == 0:
        streamed.via = standalone_kit.HostRef(("setpriv", "--reuid=65534", "--regid=65534", "--clear-groups"))
        os.chown(site.parent, 65534, 65534)

    streamed.restore(into=str(copy := site.with_name("copy")), exclude_path=("other",))

    assert [path.stat().st_mode & 0o777 for path in (copy / "data", *copy.glob("data/*"))] == [0o555] * 2
    (copy / "data").chmod(0o755)
    assert rows(copy / NAME) == ["saved"]


def fill_wal(path: Path) -> sqlite3.Connection:
    """Open a small database, and write to it until its WAL is much larger."""
    path.parent.mkdir(exist_ok=True)
    connection = sqlite3.connect(path, isolation_level=None)
    connection.executescript("PRAGMA journal_mode=WAL; CREATE TABLE t (v)")
    for _ in range(300):
        connection.execute("INSERT INTO t VALUES (randomblob(500))")
    return connection


def pins(keeper: Any) -> list[Any]:
    return [pin for entry in entries(keeper.repository.snapshots()) for pin in entry.pins]


def test_closing_a_database_is_no_loss_but_emptying_it_is(either: Any, site: Path) -> None:
    with closing(fill_wal(site / "app.db")), closing(fill_wal(site / "data/nested.db")):
        either.backup()
        either.backup()

    assert (either.gaps(), pins(either), either.reporter.warnings()) == ({}, [], [])

    (site / "app.db").unlink()
    (site / "data/nested.db").write_bytes(b"")
    assert ({code for code, _ in either.gaps()}, len(pins(either))) == ({"backup.shrunk"}, 1)


def test_deleted_rows_are_a_loss_although_the_file_keeps_its_size(either: Any, site: Path) -> None:
    fill_wal(site / "app.db").close()
    size = (site / "app.db").stat().st_size
    either.backup()
    with closing(sqlite3.connect(site / "app.db", isolation_level=None)) as connection:
        connection.execute("DELETE FROM t")
    assert (site / "app.db").stat().st_size == size

    assert ({code for code, _ in either.gaps()}, len(pins(either))) == ({"backup.shrunk"}, 1)


def test_the_sizes_of_a_release_that_counted_sidecars_are_corrected() -> None:
    tar = io.BytesIO()
    with tarfile.open(fileobj=tar, mode="w") as archive:
        wal = tarfile.TarInfo("./data/nested.db-wal")
        wal.size = 5000
        archive.addfile(wal, io.BytesIO(bytes(wal.size)))
    section = SimpleNamespace(name="/d", kind="files", key="files:/d", length=20_000)
    sizes = {"/d": 20_000, "/d/a.db": 512, "/d/a.db-wal": 4000, "/d/data": 6000, "/d/gone.db-wal": 3000}
    catalog = {"sqlite": {"/d/a.db": 1024, "/d/data/nested.db": 512, "/d/gone.db": 2048}}
    manifest = SimpleNamespace(catalog=catalog, sections=[section], file_sizes=sizes, size=24_000)
    released: Any = SimpleNamespace(manifest=manifest, read=lambda _: [(section, [tar.getvalue()])])

    corrected = corrected_sizes(released, ["/d/a.db", "/d/data/nested.db"], {"/d/data": 1000}, {})
    with_free_pages = corrected_sizes(released, ["/d/a.db"], {}, {"/d/a.db": 200})

    assert corrected == {"": 15_000, "/d": 11_000, "/d/a.db": 1024, "/d/a.db-wal": 0, "/d/data": 1000}
    assert with_free_pages == {"": 19_600, "/d": 15_800, "/d/a.db": 824, "/d/a.db-wal": 0}


def test_a_database_with_a_line_break_in_its_name_is_copied(streamed: Any, site: Path) -> None:
    with closing(sqlite3.connect(site / "new\nline")) as connection:
        connection.execute("CREATE TABLE t (v)")

    assert (streamed.backup().sections, streamed.reporter.warnings()) == (2, [])


ODD_NAMES = (
    "-rf",
    "a b",
    "line\nbreak",
    "back\\slash",
    "'\"$(exit 1)`exit`",
    "*",
    "%41?mode=rw#é",
    "1",
    "x" * 200,
)


def create(path: Path, mode: str) -> None:
    """Create a database whose only row is its own path."""
    path.parent.mkdir(exist_ok=True)
    with closing(sqlite3.connect(path, isolation_level=None)) as connection:
        connection.executescript(f"PRAGMA journal_mode={mode}; CREATE TABLE t (v)")
        connection.execute("INSERT INTO t VALUES (?)", (str(path),))


@pytest.mark.parametrize("programs", [(), ("sqlite3",)], ids=["python", "sqlite3"])
def test_among_many_databases_each_has_its_own_copy_or_its_own_error(
    streamed: Any, site: Path, tmp_path: Path, programs: tuple[str, ...]
) -> None:
    streamed.via = far_away(tmp_path, *programs) if programs else streamed.via
    names = [f"{mode}/{name}" for mode in ("WAL", "DELETE") for name in ODD_NAMES]
    for name in names:
        create(site / name, name.partition("/")[0])
    write(site, {"DELETE/broken": "SQLite format 3\0".ljust(512, "x")})
    before = set(site.rglob("*"))

    assert streamed.backup().sections == 1 + len(names)

    assert set(site.rglob("*")) == before
    (warning,) = warned(streamed, "files.sqlite")
    assert warning.startswith(f"{site}/DELETE/broken is not saved through SQLite")
    assert "file is not a database" in warning
    streamed.restore(into=str(tmp_path / "copy"))
    assert [rows(tmp_path / "copy" / name) for name in names] == [[str(site / name)] for name in names]


def test_a_database_that_sqlite3_cannot_open_is_not_saved_as_an_empty_one(
    streamed: Any, site: Path, tmp_path: Path
) -> None:
    for name in ("first", "second"):
        create(site / name, "DELETE")
    streamed.via = far_away(tmp_path)
    sqlite = shutil.which("sqlite3") or pytest.skip("sqlite3 is not installed")
    script = f'#!/bin/sh\ncd "{site}"; mv second away; cd - >/dev/null; {sqlite} "$@"; status=$?\n'
    (tmp_path / "busybox/sqlite3").write_text(f'{script}cd "{site}"; mv away second; exit $status\n')
    (tmp_path / "busybox/sqlite3").chmod(0o755)

    assert streamed.backup().sections == 2

    (warning,) = warned(streamed, "files.sqlite")
    assert warning.startswith(f"{site}/second is not saved through SQLite")
    assert "unable to open database" in warning


@pytest.mark.parametrize(
    ("ending", "error"), [("exit 1", RunFailed), ("echo", Unproven)], ids=["fails", "longer"]
)
def test_a_stream_of_copies_that_ends_badly_fails_the_backup(
    streamed: Any, site: Path, tmp_path: Path, ending: str, error: type[Exception]
) -> None:
    for name in ("first", "second"):
        create(site / name, "DELETE")
    streamed.via = with_tool(tmp_path, "cat", f'[ "$*" != "-- 1 2" ] || {{ cat "$@"; {ending}; exit; }}')

    with pytest.raises(error, match="the copy of"):
        streamed.backup()

    assert not streamed.repository.snapshots()


@pytest.mark.skipif(os.getuid() != 0, reason="other owners need root")
def test_a_copy_changes_nothing_but_the_content(either: Any, site: Path, app: sqlite3.Connection) -> None:
    create(site / "other.db", "DELETE")
    os.chown(site / "other.db", 65534, 65533)
    (site / "other.db").chmod(0o440)
    os.link(site / "other.db", site / "link.db")
    paths = (site / NAME, site / "other.db", site / "data")
    for path in paths:
        os.utime(path, ns=(0, 1_700_000_000_123_456_789))

    def statuses() -> list[tuple[int, ...]]:
        return [(s.st_mode, s.st_uid, s.st_gid, s.st_nlink, s.st_mtime_ns) for s in map(Path.stat, paths)]

    before = statuses()
    assert either.gaps() == {}
    app.close()

    either.restore()

    assert statuses() == before
    assert rows(site / NAME) == ["saved"]


def test_a_file_that_is_only_named_like_a_journal_is_data(streamed: Any, site: Path) -> None:
    write(site, {"trip": "notes", "trip-journal": "x" * 200_000})
    streamed.backup()
    (site / "trip-journal").unlink()

    streamed.backup()

    assert len(pins(streamed)) == 1


AWKWARD_VALUES = """
PRAGMA page_size=512; PRAGMA encoding='UTF-16be'; PRAGMA journal_mode=WAL;
PRAGMA user_version=7; PRAGMA application_id=9;
CREATE TABLE t (v);
INSERT INTO t VALUES (NULL), (''), (x''), (x'00ff00'), ('a' || char(0) || 'b'), ('é\U0001f600'), ('1'),
  (1), (1.0), (0.1), (-0.0), (5e-324), (1.7976931348623157e308), (9e999), (-9e999), (9223372036854775807),
  (-9223372036854775808), (CAST(x'd800' AS TEXT)), (randomblob(100000));
DELETE FROM t WHERE rowid = 1;
INSERT INTO t (rowid, v) VALUES (9223372036854775807, NULL);
"""


def test_awkward_values_come_back_bit_for_bit(either: Any, site: Path, tmp_path: Path) -> None:
    def content(connection: sqlite3.Connection) -> str:
        values = "SELECT rowid, typeof(v), iif(typeof(v) = 'text', CAST(v AS BLOB), v) FROM t"
        pragmas = (f"PRAGMA {name}" for name in ("page_size", "encoding", "user_version", "application_id"))
        return repr([connection.execute(query).fetchall() for query in (values, *pragmas)])

    with closing(sqlite3.connect(site / "app.db", isolation_level=None)) as source:
        source.executescript(AWKWARD_VALUES)
        either.backup()
        either.restore(into=str(tmp_path / "copy"))

        with closing(sqlite3.connect(tmp_path / "copy/app.db")) as restored:
            assert content(restored) == content(source)


#: ends without closing its databases; the small cache spills the open transaction into the file
CRASH = """import os, sqlite3
used = {name: sqlite3.connect(name, isolation_level=None) for name in ("closed", "wal", "alone", "hot")}
used["alone"].execute("PRAGMA locking_mode=EXCLUSIVE")
for name, database in used.items():
    mode = "DELETE" if name == "hot" else "WAL"
    database.executescript(f"PRAGMA journal_mode={mode}; CREATE TABLE t (v); INSERT INTO t VALUES ('saved')")
used["closed"].close()
used["hot"].executescript("PRAGMA cache_size=1; CREATE TABLE filler (v); BEGIN; UPDATE t SET v = 'unsure'")
used["hot"].execute("INSERT INTO filler VALUES (zeroblob(1e6))")
os._exit(0)
"""


@pytest.mark.parametrize("programs", [(), ("sqlite3",)], ids=["python", "sqlite3"])
def test_a_backup_neither_recovers_a_database_nor_leaves_a_file_beside_it(
    streamed: Any, site: Path, tmp_path: Path, programs: tuple[str, ...]
) -> None:
    subprocess.run([sys.executable, "-c", CRASH], cwd=site, check=True)
    streamed.via = far_away(tmp_path, *programs) if programs else streamed.via
    before = {path.name: path.read_bytes() for path in site.iterdir()}
    assert {"wal-wal", "alone-wal", "hot-journal"} < before.keys()
    assert b"unsure" in before["hot"], "only its journal can take this row back"

    streamed.backup()

    assert {path.name: path.read_bytes() for path in site.iterdir()} == before
    assert streamed.reporter.warnings() == []
    tar = exported(streamed)
    for name in ("closed", "wal", "alone", "hot"):
        (tmp_path / name).write_bytes(tar.extractfile(f"./{name}").read())
        assert rows(tmp_path / name) == ["saved"]
