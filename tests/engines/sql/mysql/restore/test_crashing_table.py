"""MySQL crashes when it reads a corrupt page of InnoDB, so its table is read no more than once."""

from __future__ import annotations

import tempfile
from collections.abc import Iterator
from pathlib import Path

import pytest

from hasteward import ConnectionLost, HostRef, Warned

from tests.engines.sql.mysql.support.mysql_kit import MySQL, needs_mysql
from tests.engines.standalone.support.standalone_kit import Steward, local

pytestmark = [pytest.mark.servers, pytest.mark.timeout(600), needs_mysql]

PAGE_BYTES = 16384
SHOP = """
CREATE DATABASE shop; USE shop; CREATE TABLE log (id INT PRIMARY KEY, body CHAR(200));
INSERT INTO log WITH RECURSIVE n AS (SELECT 1 AS i UNION ALL SELECT i + 1 FROM n WHERE i < 900)
  SELECT i, repeat('e', 200) FROM n;
"""


@pytest.fixture
def server() -> Iterator[MySQL]:
    with tempfile.TemporaryDirectory(prefix="hsm-") as folder:
        server = MySQL(Path(folder))
        server.start()
        yield server
        server.stop()


def start(server: MySQL) -> None:
    """Start the server without its cache of the last run, whose pages it would read by itself."""
    server.stop()
    server.start("--innodb-buffer-pool-load-at-startup=OFF")


def corrupt_a_page(server: MySQL) -> None:
    server.sql("SHUTDOWN", password="")
    server.process.wait()
    with (server.folder / "data/shop/log.ibd").open("r+b") as file:
        file.seek(9 * PAGE_BYTES + 4000)
        file.write(b"\xff" * 2000)
    start(server)


def test_a_backup_names_the_table_and_a_restore_says_that_the_server_is_down(
    server: MySQL, tmp_path: Path
) -> None:
    server.sql(SHOP, password="")
    steward = Steward(local(tmp_path), HostRef(server.prefix), {"db_type": "mysql"})
    steward.backup()
    corrupt_a_page(server)

    with pytest.raises(ConnectionLost, match=r"lost while table shop\.log") as failed:
        steward.backup()
    assert "--exclude-table-data shop.log" in failed.value.blamed().hint

    start(server)
    steward.restore()
    warnings = [event.code for event in steward.reporter.events if isinstance(event, Warned)]
    assert "restore.server_gone" in warnings

    start(server)
    assert server.sql("SELECT count(body) FROM shop.log", password="") == "900\n"
