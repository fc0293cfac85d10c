"""The objects of MariaDB's own test suite are backed up and restored, and compared with the raw tools."""

from __future__ import annotations

import shutil
import subprocess
import tempfile
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest
import standalone_kit
import sweeps
from inventory import differences, objects
from mysql_kit import PROGRAMS, MySQL, needs_mysql
from suite import script
from test_ordinary_schemas import by_the_raw_tool, new_servers, stop

pytestmark = [pytest.mark.servers, pytest.mark.wide]
PACKAGE = "mariadb-test-data"
#: name prefixes of the files that create many objects
MUCH = ("create", "ctype_u", "events", "func_", "partition", "sp", "subselect", "trigger", "type_", "view")
#: Files that the server's own tools cannot restore: a table whose dump crashes the server (10.11.19, SHOW
#: CREATE TABLE), and distinct ujis characters that map to the same one in utf8mb4.
NEVER = {"partition_explicit_prune", "ctype_ujis_ucs2"}
ENOUGH = 1500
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
        pytest.param(10, marks=pytest.mark.timeout(900), id="a tenth"),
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
        ours.backup()
        verified = ours.verify()
        assert (verified.result, verified.differences) == ("verified", ())
        replace(ours, via=standalone_kit.HostRef(empty.prefix)).restore()
        ours.restore()
        for server in (empty, source):
            by_us = differences(before, objects(server))
            assert {name: pair for name, pair in by_us.items() if name not in by_raw} == {}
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
