"""One server of each kind for all sequences."""

from __future__ import annotations

import tempfile
from collections.abc import Iterator
from pathlib import Path

import pytest
from local_servers import free_port

from .targets import Directory, MariaDB, PostgreSQL, Target
from tests.engines.sql.mysql.support.binlog_kit import LOGGING
from tests.engines.sql.postgresql.support import postgres_kit
from tests.engines.standalone.support import standalone_kit


@pytest.fixture(scope="package")
def postgres() -> Iterator[Target]:
    programs = postgres_kit.debian()
    assert programs
    hba = "local all all trust\nhost all all 127.0.0.1/32 trust\n"
    server = postgres_kit.Postgres(programs, hba=hba, settings="-c autovacuum=off")
    try:
        yield PostgreSQL(server)
    finally:
        server.stop()


@pytest.fixture(scope="package")
def mariadb() -> Iterator[Target]:
    yield from _mariadb()


@pytest.fixture
def logged_mariadb() -> Iterator[Target]:
    yield from _mariadb(*LOGGING)


def _mariadb(*more_options: str) -> Iterator[Target]:
    port = free_port()
    options = ("--skip-networking=0", "--bind-address=127.0.0.1", f"--port={port}", "--debug-no-sync")
    with tempfile.TemporaryDirectory(prefix="hsm-", dir="/tmp") as folder:
        server = standalone_kit.MariaDB(Path(folder), options=(*options, *more_options))
        try:
            server.start()
            yield MariaDB(server, port)
        finally:
            server.stop()


@pytest.fixture
def folder() -> Iterator[Path]:
    """Unlike `tmp_path`, the user of a scratch server can enter it."""
    with tempfile.TemporaryDirectory(prefix="hsq-", dir="/tmp") as name:
        Path(name).chmod(0o755)
        yield Path(name)


@pytest.fixture
def files(folder: Path) -> Target:
    (folder / "site").mkdir()
    return Directory(folder / "site")


@pytest.fixture
def target(request: pytest.FixtureRequest, kind: str) -> Target:
    return request.getfixturevalue(kind)
