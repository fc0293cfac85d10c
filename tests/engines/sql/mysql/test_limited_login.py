# ruff: noqa: S608 - statements of a test
"""What a server does not show to the login of a backup is a gap: hidden objects, and a replica's lag."""

from __future__ import annotations

import re
import shutil
import subprocess
import tempfile
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import pytest
from local_servers import free_port

from hasteward import HostRef, Refused
from hasteward_sql.mysql import connect, report_staleness
from hasteward_sql.mysql.collect.hidden_objects import unlisted_tables

from tests.engines.sql.mysql.support.mysql_kit import MySQL, needs_mysql
from tests.engines.standalone.support.standalone_kit import MariaDB, Steward, local

pytestmark = pytest.mark.servers

SEEING = "SELECT, SHOW VIEW, TRIGGER, EVENT"
DATA = """CREATE DATABASE shop; CREATE DATABASE pay; CREATE DATABASE hr; CREATE USER saver@'%';
CREATE TABLE shop.t (n INT PRIMARY KEY); INSERT INTO shop.t VALUES (1);
CREATE TABLE pay.t (n INT PRIMARY KEY); CREATE TABLE hr.staff (n INT PRIMARY KEY, salary INT);
INSERT INTO hr.staff VALUES (1, 987654); CREATE EVENT hr.e ON SCHEDULE EVERY 1 YEAR DO DO 1;"""
CLEAN = """DROP DATABASE IF EXISTS shop; DROP DATABASE IF EXISTS pay; DROP DATABASE IF EXISTS hr;
DROP USER IF EXISTS saver@'%';"""


@pytest.fixture
def data(mariadb: Any) -> Iterator[Any]:
    mariadb.sql(DATA)
    yield mariadb
    mariadb.sql(f"{CLEAN} DELETE FROM mysql.db WHERE User = ''; FLUSH PRIVILEGES")


def saver(prefix: tuple[str, ...], folder: Path, db_type: str = "mariadb") -> Steward:
    return Steward(local(folder), HostRef(prefix), {"db_type": db_type, "db_user": "saver"})


def missing(steward: Steward, **options: Any) -> set[str]:
    """Back up, and return what the gaps name as missing."""
    gaps = steward.gaps(**options)
    assert {code for code, _ in gaps} <= {"dump.excluded"}
    return {re.split(" (?:is|are) not in", gap.text)[0] for gap in gaps.values()}


def test_a_grant_that_another_account_overrides_is_found_out_by_trying(data: Any, tmp_path: Path) -> None:
    """The grants to the anonymous user of this host take precedence, and SHOW GRANTS does not list them."""
    grants = [f"GRANT {SEEING}, EXECUTE ON {name}.* TO saver@'%';" for name in ("shop", "pay", "hr")]
    data.sql(
        f"{''.join(grants)} INSERT INTO mysql.db (Host, Db, User, Select_priv, Insert_priv)"
        " VALUES ('localhost', 'hr', '', 'Y', 'N'), ('localhost', 'pay', '', 'N', 'Y'); FLUSH PRIVILEGES"
    )
    steward = saver(data.prefix, tmp_path)

    assert missing(steward, databases=("shop", "pay", "hr")) == {"database pay", "any events of hr"}
    assert missing(saver(data.prefix, tmp_path), databases=("shop",)) == set()
    with pytest.raises(Refused, match="denies the database user saver SELECT on pay"):
        steward.backup(databases=("pay",))


def test_a_deny_among_the_grants_costs_only_what_it_names(data: Any, tmp_path: Path) -> None:
    """No server with DENY can be installed yet, so the client adds what MariaDB 13.1 would list."""
    data.sql(f"GRANT {SEEING} ON *.* TO saver@'%'")
    denials = (
        "DENY SELECT (`salary`) ON `hr`.`staff` TO `saver`@`%`\nDENY ALL PRIVILEGES ON `pay`.* TO PUBLIC"
    )
    client = tmp_path / "mariadb"
    client.write_text(
        f'#!/bin/sh\n{shutil.which("mariadb")} "$@" || exit\n'
        f"case $* in *'SHOW GRANTS') echo '{denials}' ;; esac\n"
    )
    client.chmod(0o700)
    prefix = (*data.prefix, f"PATH={tmp_path}:/usr/bin:/bin")
    steward = saver(prefix, tmp_path)

    assert missing(steward) == {"the rows of table hr.staff", "database pay"}
    (dump,) = [content for content in steward.repository.files.values() if b"CREATE TABLE" in content]
    assert (b"INSERT INTO `t`" in dump, b"987654" in dump, b"USE `pay`" in dump) == (True, False, False)
    excluding = {"exclude_databases": ("pay",), "exclude_table_data": ("staff",)}
    assert missing(saver(prefix, tmp_path), **excluding) == set()


def test_innodb_names_the_tables_that_the_catalog_hides(data: Any, tmp_path: Path) -> None:
    data.sql(
        "SET NAMES utf8mb4; CREATE TABLE hr.`lohn-ä#1` (n INT) PARTITION BY HASH (n) PARTITIONS 2;"
        "CREATE TABLE hr.notes (t TEXT, FULLTEXT (t)); GRANT PROCESS ON *.* TO saver@'%';"
        "GRANT SELECT ON hr.notes TO saver@'%'; GRANT SELECT ON shop.* TO saver@'%'"
    )
    context = saver(data.prefix, tmp_path).context()
    server = connect(context, HostRef(data.prefix), user="saver", password="")

    found = [(table.schema, table.table) for table in unlisted_tables(context, server)]

    assert [name for name in found if name[0] not in {"mysql", "hasteward_schema"}] == [
        ("hr", "lohn-ä#1"),
        ("hr", "staff"),
        ("pay", "t"),
    ]


@contextmanager
def started(db_type: str, *options: str) -> Iterator[MariaDB | MySQL]:
    with tempfile.TemporaryDirectory(prefix="hsl-", dir="/tmp") as folder:
        server = MySQL(Path(folder)) if db_type == "mysql" else MariaDB(Path(folder), options=options)
        try:
            server.start(*(options if db_type == "mysql" else ()))
            yield server
        finally:
            server.stop()


def wait_until_shown(server: MariaDB | MySQL, query: str, words: str) -> None:
    while words not in server.sql(query, password=""):
        time.sleep(0.05)


@pytest.mark.parametrize("db_type", ["mariadb", pytest.param("mysql", marks=[needs_mysql, pytest.mark.long])])
def test_a_backlog_is_a_gap_for_a_login_that_may_not_ask_for_the_lag(db_type: str, tmp_path: Path) -> None:
    port = free_port()
    listening = ("--skip-networking=0", "--bind-address=127.0.0.1", f"--port={port}", "--log-bin=log")
    change = f"MASTER TO MASTER_HOST = '127.0.0.1', MASTER_PORT = {port}, MASTER_USER = 'root'"
    if db_type == "mysql":
        change = "REPLICATION " + change.replace("MASTER", "SOURCE")
    with (
        started(db_type, "--server-id=1", *listening) as source,
        started(db_type, "--server-id=2") as replica,
    ):
        source.sql(f"{DATA} GRANT {SEEING}, PROCESS ON *.* TO saver@'%'; CREATE DATABASE last", password="")
        replica.sql(f"CHANGE {change}; START REPLICA", password="")
        wait_until_shown(replica, "SHOW DATABASES", "last")
        wait_until_shown(replica, "SHOW PROCESSLIST", "has read all relay log")
        steward = saver(replica.prefix, tmp_path, db_type)
        assert (steward.gaps(), steward.reporter.warnings()) == ({}, [])

        with subprocess.Popen(
            [*replica.prefix, db_type, "-uroot", "--unbuffered"], stdin=subprocess.PIPE
        ) as locker:
            assert locker.stdin is not None
            locker.stdin.write(b"LOCK TABLES shop.t READ;\n")
            locker.stdin.flush()
            wait_until_shown(replica, "SHOW OPEN TABLES FROM shop WHERE In_use", "shop")
            source.sql("SET timestamp = UNIX_TIMESTAMP() - 7200; INSERT INTO shop.t VALUES (2)", password="")
            wait_until_shown(replica, "SHOW PROCESSLIST", "lock")
            context = steward.context()
            report_staleness(context, connect(context, steward.via, user="saver", password=""))

    assert steward.reporter.warnings() == ["dump.stale"]


@needs_mysql
def test_partial_revokes_of_a_role_cost_only_their_schemas(tmp_path: Path) -> None:
    with started("mysql", "--partial-revokes") as mysql:
        mysql.sql(
            f"{DATA} CREATE ROLE limited; GRANT {SEEING} ON *.* TO limited; GRANT limited TO saver;"
            "SET DEFAULT ROLE limited TO saver; REVOKE SELECT ON pay.* FROM limited;"
            "CREATE TRIGGER hr.g BEFORE INSERT ON hr.staff FOR EACH ROW SET @x = 1;"
            "REVOKE EVENT ON hr.* FROM limited; REVOKE EVENT ON mysql.* FROM limited",
            password="",
        )

        assert missing(saver(mysql.prefix, tmp_path, "mysql")) == {"database pay", "any events of hr"}
        assert missing(saver(mysql.prefix, tmp_path, "mysql"), databases=("shop", "pay")) == {"database pay"}
