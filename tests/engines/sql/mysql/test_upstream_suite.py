"""The objects of MariaDB's own test suite are backed up and restored, and compared with the raw tools."""

from __future__ import annotations

import os
import shutil
import subprocess
import tempfile
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest
import sweeps

from tests.engines.sql.mysql.restore.test_schema_copies import restored
from tests.engines.sql.mysql.support.inventory import differences, objects
from tests.engines.sql.mysql.support.mysql_kit import PROGRAMS, MySQL, needs_mysql
from tests.engines.sql.mysql.support.suite import script
from tests.engines.sql.mysql.test_ordinary_schemas import by_the_raw_tool, cut_everywhere, new_servers, stop
from tests.engines.standalone.support import standalone_kit

pytestmark = pytest.mark.servers
PACKAGE = "mariadb-test-data"
#: name prefixes of the files that create many objects
MUCH = ("create", "ctype_u", "events", "func_", "partition", "sp", "subselect", "trigger", "type_", "view")
#: Files that the server's own tools cannot restore: a table whose dump crashes the server (10.11.19, SHOW
#: CREATE TABLE), and distinct ujis characters that map to the same one in utf8mb4.
NEVER = {"partition_explicit_prune", "ctype_ujis_ucs2"}
ENOUGH = 1500
COPY = "copy_of_"
#: a long run loads every PART-th file
PART = sweeps.stride(5)
#: MySQL cannot limit the duration of an INSERT, and one in this file takes very long.
TOO_SLOW = {"subselect"}


@pytest.fixture
def files(tmp_path: Path) -> list[Path]:
    """Download the test suite that matches the installed server; its files are not kept."""
    fetched = subprocess.run(
        ["apt-get", "download", PACKAGE], cwd=tmp_path, capture_output=True, check=False, timeout=600
    )
    packages = list(tmp_path.glob("*.deb"))
    if fetched.returncode != 0 or not packages:
        pytest.skip(f"apt-get finds no package {PACKAGE} here")
    subprocess.run(["dpkg", "-x", packages[0], tmp_path / "x"], check=True, timeout=600)
    found = sorted((tmp_path / "x/usr/share/mysql/mysql-test/main").glob("*.test"))
    return [path for path in found if path.name.startswith(MUCH) and path.stem not in NEVER]


def fill(server: Any, files: list[Path], client: str = "mariadb") -> None:
    """Load each file into its own schema, ignoring the statements that are meant to fail."""
    words = [client, "--no-defaults", "-uroot", f"--socket={server.socket}", "--force"]
    words += [
        "--default-character-set=latin1",
        "--init-command=SET @a = NULL /*M!, max_statement_time = 3 */",
    ]
    environment = {"MYSQL_PWD": standalone_kit.PASSWORD, "PATH": "/usr/bin:/bin"}
    for path in files:
        text = script(path.stem, path.read_text("latin1")).encode("latin1")
        subprocess.run(words, input=text, env=environment, capture_output=True, check=False, timeout=300)


@pytest.mark.parametrize(
    "part",
    [
        pytest.param(PART, marks=[pytest.mark.long, pytest.mark.timeout(3600)], id="long"),
        pytest.param(10, marks=[pytest.mark.long, pytest.mark.timeout(900)], id="a tenth"),
    ],
)
def test_the_objects_of_mariadbs_own_suite_come_back(files: list[Path], steward: Any, part: int) -> None:
    source, raw, empty = servers = new_servers(3)
    try:
        fill(source, files[::part])
        before = objects(source)
        assert len(before) >= ENOUGH / part / 2
        by_raw = differences(before, by_the_raw_tool(source, raw))
        ours = replace(steward, via=standalone_kit.HostRef(source.prefix))
        cut_everywhere(ours)
        verified = ours.verify()
        assert (verified.result, verified.differences) == ("verified", ())
        replace(ours, via=standalone_kit.HostRef(empty.prefix)).restore()
        ours.tuning = replace(ours.tuning, parallel=1)
        ours.restore()
        for server in (empty, source):
            by_us = differences(before, objects(server))
            assert {name: pair for name, pair in by_us.items() if name not in by_raw} == {}
    finally:
        stop(servers)


def cloned_by_the_raw_tool(source: Any, target: Any, schema: str) -> None:
    """`mariadb-dump SCHEMA | mariadb COPY`, both continuing after errors."""
    environment = dict(os.environ) | {"MYSQL_PWD": standalone_kit.PASSWORD}
    client = ["--no-defaults", "-uroot", "--force"]
    dump = ["mariadb-dump", *client, f"--socket={source.socket}", "--routines", "--events", schema]
    dumped = subprocess.run(dump, capture_output=True, env=environment, check=False, timeout=600)
    target.sql(source.sql(f"SHOW CREATE DATABASE `{schema}`").split("\t")[1].replace("`", f"`{COPY}", 1))
    load = ["mariadb", *client, f"--socket={target.socket}", "--binary-mode", COPY + schema]
    subprocess.run(load, input=dumped.stdout, capture_output=True, env=environment, check=False, timeout=600)


def of_copies(found: dict[str, str]) -> dict[str, str]:
    """The objects of the copies, under the names of their originals."""
    return {
        name.removeprefix(COPY): "\n".join(sorted(said.replace(COPY, "").split("\n")))
        for name, said in found.items()
        if name.startswith(COPY)
    }


@pytest.mark.long
@pytest.mark.timeout(3600)
def test_a_clone_of_a_tenth_of_the_suite_is_what_the_raw_tools_give(files: list[Path], steward: Any) -> None:
    source, raw, other = servers = new_servers(3)
    try:
        fill(source, files[::10])
        before, schemas = objects(source), source.schemas()
        assert len(before) >= ENOUGH / 10 / 2
        for schema in schemas:
            cloned_by_the_raw_tool(source, raw, schema)
        by_raw = differences(before, of_copies(objects(raw)))
        assert len(by_raw) < len(before) / 10
        steward.via = standalone_kit.HostRef(source.prefix)
        steward.backup()
        renamed = [line for one in schemas for line in restored(steward, one, rename=COPY + one).switched_off]
        steward.via = standalone_kit.HostRef(other.prefix)
        moved = restored(steward, from_cluster=standalone_kit.CLUSTER).switched_off
        for server, lines in ((source, renamed), (other, moved)):
            events = [line[line.index("ALTER ") :] for line in lines if line.startswith("event ")]
            server.sql("SET NAMES utf8mb4;" + "".join(f"{sql};" for sql in events))
        after = objects(source)
        assert {name: said for name, said in after.items() if not name.startswith(COPY)} == before
        for clone, lines in ((of_copies(after), renamed), (objects(other), moved)):
            objects_off = [
                line for line in lines if not line.startswith(("event ", "the views and programs "))
            ]
            titles = [line.partition(", which ")[0] for line in objects_off]
            off = "".join(f"{title.replace(COPY, '')}." for title in titles)
            assert len(titles) < len(before) / 10
            by_us = {name: pair for name, pair in differences(before, clone).items() if name not in by_raw}
            assert {name: pair for name, pair in by_us.items() if f" {name}." not in off} == {}
    finally:
        stop(servers)


@pytest.mark.long
@pytest.mark.timeout(3600)
@needs_mysql
def test_what_mysql_takes_of_the_suite_is_verified(files: list[Path], steward: Any) -> None:
    server = MySQL(Path(tempfile.mkdtemp(prefix="hso-", dir="/tmp")))
    try:
        server.start()
        word = standalone_kit.PASSWORD.replace("\\", "\\\\").replace("'", "''")
        server.sql(f"ALTER USER root@localhost IDENTIFIED BY '{word}'", password="")
        fill(server, [path for path in files[::PART] if path.stem not in TOO_SLOW], str(PROGRAMS / "mysql"))
        assert int(server.sql("SELECT COUNT(*) FROM information_schema.TABLES")) >= ENOUGH / PART / 4
        options = {**steward.options, "db_type": "mysql"}
        ours = replace(steward, via=standalone_kit.HostRef(server.prefix), options=options)
        ours.backup()
    finally:
        server.stop()
        shutil.rmtree(server.folder, ignore_errors=True)

    verified = ours.verify(programs=str(PROGRAMS))

    assert (verified.result, verified.differences) == ("verified", ())
