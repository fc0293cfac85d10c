"""A slow repository only makes a run slower, however impatient the server is."""

from __future__ import annotations

import time
from collections import Counter
from pathlib import Path
from typing import Any

import pytest

from hasteward import HostRef

from tests.engines.sql.mysql.support.mysql_kit import MySQL, needs_mysql
from tests.engines.sql.postgresql.support.postgres_kit import Postgres, programs_of
from tests.engines.standalone.support.mongo_kit import PREFIX, connected, mongod, needs_mongo
from tests.engines.standalone.support.standalone_kit import MariaDB, Steward, local

pytestmark = [pytest.mark.servers, pytest.mark.long, pytest.mark.timeout(600)]
IMPATIENT = ("--net-write-timeout=2", "--net-read-timeout=2", "--wait-timeout=2")
#: The server has sent a small table completely when the dump program blocks, and is then idle.
SHAPES = pytest.mark.parametrize(("tables", "rows"), [(1, 400), (200, 2)], ids=["sending", "idle"])


def round_trip(steward: Steward) -> None:
    """Back up and restore; in the middle of each, the repository pauses for longer than the timeouts."""
    calls = Counter[str]()
    pause_at = {"save.write": 8, "read.chunk": 250}

    def pause(call: str) -> None:
        calls[call] += 1
        if calls[call] == pause_at.get(call):
            del pause_at[call]
            time.sleep(8)

    steward.repository.on_call = pause
    steward.backup()
    steward.restore()
    assert not pause_at
    assert "dump.again" not in str(steward.reporter.events)


def mysql_round_trip(server: MariaDB | MySQL, db_type: str, tables: int, rows: int) -> None:
    values = ", ".join(["(REPEAT('x', 60000))"] * rows)
    fill = "CREATE TABLE t{0} (v TEXT); INSERT INTO t{0} VALUES {1};"
    filled = "".join(fill.format(number, values) for number in range(tables))
    server.sql(f"CREATE DATABASE shop; USE shop; {filled}", password="")
    round_trip(Steward(local(server.folder / "locks"), HostRef(server.prefix), {"db_type": db_type}))
    assert server.sql("SELECT COUNT(*), @@wait_timeout FROM shop.t0", password="") == f"{rows}\t2\n"


@SHAPES
def test_mariadb(tmp_path: Path, tables: int, rows: int) -> None:
    idle = [f"--idle-{kind}transaction-timeout=2" for kind in ("", "readonly-", "write-")]
    server = MariaDB(tmp_path, options=(*IMPATIENT, *idle, "--max-statement-time=5"))
    try:
        server.start()
        mysql_round_trip(server, "mariadb", tables, rows)
    finally:
        server.stop()


@SHAPES
@needs_mysql
def test_mysql(tmp_path: Path, tables: int, rows: int) -> None:
    server = MySQL(tmp_path)
    try:
        server.start(*IMPATIENT, "--max-execution-time=5000")
        mysql_round_trip(server, "mysql", tables, rows)
    finally:
        server.stop()


def test_postgresql(keep: Any) -> None:
    server = Postgres(programs_of("18"))
    try:
        server.psql("CREATE DATABASE shop")
        server.psql("CREATE TABLE t AS SELECT repeat('x', 60000) FROM generate_series(1, 400)", "shop")
        kinds = ("statement", "transaction", "idle_session", "idle_in_transaction_session")
        server.psql("".join(f"ALTER ROLE ALL SET {kind}_timeout = '3s';" for kind in kinds))
        round_trip(keep(server))
        assert server.psql("SELECT count(*) FROM t", "shop") == "400"
    finally:
        server.stop()


@needs_mongo
def test_mongodb(tmp_path: Path) -> None:
    options = ("--setParameter=cursorTimeoutMillis=1000", "--setParameter=clientCursorMonitorFrequencySecs=1")
    with mongod(tmp_path, *options) as port, connected(port) as client:
        client.shop.t.insert_many({"v": "x" * 60000} for _ in range(1500))
        round_trip(Steward(local(tmp_path / "locks"), HostRef(PREFIX), {"db_type": "mongo", "db_port": port}))
        assert client.shop.t.count_documents({}) == 1500
