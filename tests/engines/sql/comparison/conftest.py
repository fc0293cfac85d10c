"""Each test that uses `shop` runs on PostgreSQL and MariaDB, and in the long tier on MySQL."""

from __future__ import annotations

import tempfile
from collections.abc import Iterator
from pathlib import Path

import pytest
from toy_cli import clean_environment  # noqa: F401  a fixture

from tests.engines.sql.comparison.support.comparison_kit import (
    DATABASE,
    MARIADB,
    MYSQL,
    POSTGRESQL,
    Server,
    Shop,
)
from tests.engines.sql.mysql.support import mysql_kit
from tests.engines.standalone.support.standalone_kit import PASSWORD


@pytest.fixture(scope="package")
def mysql() -> Iterator[mysql_kit.MySQL]:
    if not (mysql_kit.PROGRAMS / "mysqld").exists():
        pytest.skip("no MySQL: run tools/setup")
    with tempfile.TemporaryDirectory(prefix="hsc-", dir="/tmp") as folder:
        server = mysql_kit.MySQL(Path(folder))
        try:
            server.start()
            password = PASSWORD.replace("\\", "\\\\").replace("'", "''")
            server.sql(f"ALTER USER root@localhost IDENTIFIED BY '{password}'", password="")
            yield server
        finally:
            server.stop()


@pytest.fixture(params=[POSTGRESQL, MARIADB, MYSQL])
def server(request: pytest.FixtureRequest) -> Server:
    running = request.getfixturevalue(request.param)
    return Server(request.param, running.prefix, running.folder)


@pytest.fixture
def shop(
    server: Server,
    tmp_path: Path,
    capsys: pytest.CaptureFixture[str],
    clean_environment: None,  # noqa: F811  the imported fixture
) -> Iterator[Shop]:
    """An empty database."""
    server.create(DATABASE)
    yield Shop(server, tmp_path, capsys)
    server.drop_databases()
