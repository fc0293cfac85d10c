"""The script reaches a replica, here from a server that ignores the case of names."""

from __future__ import annotations

import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest
from local_servers import free_port

from hasteward_sql.mysql.facts.quoting import quoted

from tests.engines.sql.comparison.support.comparison_kit import DATABASE, ORDERS, Server, Shop
from tests.engines.standalone.support.standalone_kit import PASSWORD, MariaDB

pytestmark = [pytest.mark.servers, pytest.mark.long]
LOWER_CASE = "--lower-case-table-names=1"


@contextmanager
def started(*options: str) -> Iterator[MariaDB]:
    with tempfile.TemporaryDirectory(prefix="hsc-", dir="/tmp") as folder:
        server = MariaDB(Path(folder), options=(LOWER_CASE, *options), fixed=(LOWER_CASE,))
        try:
            server.start()
            server.sql(f"ALTER USER root@localhost IDENTIFIED BY {quoted(PASSWORD)}", password="")
            yield server
        finally:
            server.stop()


@pytest.fixture(scope="module")
def replica() -> Iterator[MariaDB]:
    with started("--server-id=2") as server:
        yield server


@pytest.fixture(scope="module")
def server(replica: MariaDB) -> Iterator[Server]:
    port = free_port()
    with started(
        "--log-bin=log", "--skip-networking=0", "--bind-address=127.0.0.1", f"--port={port}"
    ) as primary:
        primary.sql("GRANT REPLICATION SLAVE ON *.* TO follower@localhost IDENTIFIED BY 'x'")
        replica.sql(
            f"CHANGE MASTER TO master_host = '127.0.0.1', master_port = {port}, master_user = 'follower',"
            " master_password = 'x'; START SLAVE"
        )
        yield Server("mariadb", primary.prefix, primary.folder)


@pytest.mark.parametrize("log_format", ["MIXED", "ROW", "STATEMENT"])
def test_a_replica_gets_the_rows_once(shop: Shop, replica: MariaDB, log_format: str) -> None:
    content = "SELECT name FROM customers; SELECT id FROM orders ORDER BY id; SELECT COUNT(*) FROM items"
    before = shop.sql(ORDERS + content)
    shop.backup()
    shop.sql("DELETE FROM customers WHERE id = 1; UPDATE customers SET name = 'x'")
    shop.diff("--table=Customers", "--changed=CUSTOMERS.name")
    cut_short = shop.script.read_bytes().partition(b"RELEASE SAVEPOINT")[0]

    with shop.server.setting("binlog_format", log_format):
        shop.server.client(cut_short)
        shop.apply()
        shop.apply_is_stopped()

    (position,) = shop.sql("SELECT @@gtid_binlog_pos")
    assert replica.sql(f"SELECT MASTER_GTID_WAIT('{position}', 30)") == "0\n", replica.sql(
        "SHOW SLAVE STATUS"
    )
    assert replica.sql(content, DATABASE).split() == before
