"""Tables without transactions are dumped at the snapshot's moment, and their writers never wait for long."""

from __future__ import annotations

import contextlib
import threading
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest

from hasteward import CheckStatus, InvalidInput
from hasteward_sql import mysql

from tests.engines.standalone.support import standalone_kit

pytestmark = [pytest.mark.servers, pytest.mark.timeout(300)]

TABLES = """CREATE DATABASE old; USE old;
CREATE TABLE invoices (n INT) ENGINE=MyISAM SELECT 0 n; CREATE TABLE postings (n INT) ENGINE=Aria SELECT 0 n;
CREATE TABLE sums (n INT, f FLOAT) SELECT 0 n, 1234567 f; CREATE TABLE visits (n INT) ENGINE=MEMORY SELECT 0 n
"""
STEP = (
    "LOCK TABLES invoices WRITE, postings WRITE, sums WRITE, visits WRITE;"
    " UPDATE invoices, postings, sums, visits"
    " SET invoices.n = {0}, postings.n = {0}, sums.n = {0}, visits.n = {0}; UNLOCK TABLES"
)
ROWS = "SELECT invoices.n, postings.n, sums.n, visits.n FROM invoices, postings, sums, visits"
#: long enough for any machine
PATIENT = 600


@pytest.fixture
def old(mariadb: Any) -> Iterator[Any]:
    mariadb.sql(TABLES)
    yield mariadb
    mariadb.sql("DROP DATABASE old; DROP USER IF EXISTS keeper@localhost")


def write_before_each_session(steward: Any, server: Any) -> None:
    """Change every table whenever a session is about to read tables."""
    steps = iter(range(1, 100))

    def write(argv: Any) -> None:
        if "--quick" in argv:
            server.sql(STEP.format(next(steps)), "old")

    steward.host = standalone_kit.Watched(steward.host, write)


@contextlib.contextmanager
def busy_writer(server: Any) -> Iterator[None]:
    """Keep changing all tables together, so that a writer always waits behind the backup's lock."""
    stop = threading.Event()

    def write() -> None:
        while not stop.is_set():
            server.sql(";".join(STEP.format(number) for number in range(1, 200)), "old")

    writer = threading.Thread(target=write)
    writer.start()
    try:
        yield
    finally:
        stop.set()
        writer.join()


def as_keeper(steward: Any, server: Any, change: str) -> None:
    server.sql(f"{standalone_kit.BACKUP_USER}; {change}")
    Path(str(steward.options["secret_file"])).write_text("x")
    steward.options["db_user"] = "keeper"


def lock_checks(steward: Any) -> list[tuple[CheckStatus, str]]:
    checks = standalone_kit.engine().hooks.checks(context=steward.context(), cluster=standalone_kit.CLUSTER)
    return [(check.verdict, str(check.remedy)) for check in checks if check.id == "table lock"]


def test_tables_of_all_engines_agree_under_a_busy_writer(old: Any, steward: Any) -> None:
    with busy_writer(old):
        gaps = steward.gaps(table_lock_seconds=PATIENT)

    steward.restore(keep_old=False)

    assert (gaps, len(set(old.sql(ROWS, "old").split()))) == ({}, 1)
    assert old.sql("SELECT f * 1e0 FROM old.sums") == "1234567\n"


def test_a_repository_that_takes_nothing_keeps_no_writer_waiting(old: Any, steward: Any) -> None:
    old.sql("CREATE TABLE pages ENGINE=MyISAM SELECT REPEAT('x', 1000) x FROM seq_1_to_9000", "old")

    @dataclass
    class StalledSink:
        position: int = 0
        stalls: int = 0

        def write(self, data: bytes | memoryview) -> None:
            self.position += len(data)
            if b"xxxx" in bytes(data):
                self.stalls += 1
                old.sql(
                    "SET lock_wait_timeout = 0; UPDATE pages SET x = 'y' LIMIT 1; DELETE FROM visits", "old"
                )

    context, sink = steward.context(), StalledSink()
    server = mysql.connect(context, steward.via, user="root", password=standalone_kit.PASSWORD)
    proof = mysql.dump(context, standalone_kit.CLUSTER, server, sink, table_lock_seconds=PATIENT)

    assert sink.stalls > 1
    assert proof.catalog["schemas"]["old"]["consistent"] == ["invoices", "pages", "postings", "visits"]


def test_the_server_ends_a_lock_that_waits_too_long(old: Any, steward: Any) -> None:
    """The backup holds some tables while it waits for another. Unchanged tables are no gap."""
    holder = standalone_kit.idle_after("LOCK TABLES old.visits WRITE", "mariadb", old.socket)
    waiting = "SELECT COUNT(*) FROM information_schema.PROCESSLIST WHERE INFO LIKE 'LOCK TABLES `old`%'"
    seen = []

    def outlast_the_lock() -> None:
        with holder:
            for count in ("1\n", "0\n"):
                while old.sql(f"DO SLEEP(0.05); {waiting}") != count:
                    pass
                seen.append(count)

    application = threading.Thread(target=outlast_the_lock, daemon=True)
    application.start()
    gaps = steward.gaps(table_lock_seconds=3)

    assert (gaps, seen) == ({}, ["1\n", "0\n"])


@pytest.mark.parametrize(
    ("change", "options", "reason"),
    [
        ("DO 0", {"table_lock_seconds": 0}, "--table-lock-seconds is 0"),
        ("REVOKE LOCK TABLES ON *.* FROM keeper@localhost", {}, "GRANT LOCK TABLES ON *.* TO"),
        ("ALTER USER keeper@localhost WITH MAX_USER_CONNECTIONS 4", {}, "MAX_USER_CONNECTIONS 5"),
    ],
    ids=["turned off", "no privilege", "few connections"],
)
def test_without_the_lock_only_a_real_change_is_a_gap(
    old: Any, steward: Any, change: str, options: dict[str, int], reason: str
) -> None:
    as_keeper(steward, old, change)
    steward.options |= options
    assert steward.gaps() == {}
    expected = [] if options else [(CheckStatus.WARNING, True)]
    assert [(status, reason in remedy) for status, remedy in lock_checks(steward)] == expected
    write_before_each_session(steward, old)

    (gap,) = steward.gaps(exclude_table_data=("old.visits",)).values()

    assert (gap.code, gap.torn) == ("dump.torn", ("old.invoices", "old.postings"))
    assert reason in gap.text
    assert "ENGINE=InnoDB" in gap.hint


def test_tables_with_transactions_take_no_lock(shop: Any, steward: Any) -> None:
    shop.sql("CREATE TABLE shop.weights (f FLOAT)")
    locks = "SHOW GLOBAL STATUS WHERE Variable_name IN ('Com_lock_tables', 'Com_flush', 'Com_kill')"
    before = shop.sql(locks)

    steward.backup()

    assert shop.sql(locks) == before


def test_the_time_has_a_range(steward: Any) -> None:
    with pytest.raises(InvalidInput, match="3600"):
        steward.backup(table_lock_seconds=3601)
