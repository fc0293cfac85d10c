"""Many small databases share the streams that create them, and each comes back as it was."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from pathlib import Path

import pytest

from tests.engines.sql.postgresql.support import postgres_kit
from tests.engines.sql.postgresql.support.postgres_oracle import Oracle, differences, look
from tests.engines.standalone.support.standalone_kit import Watched

pytestmark = pytest.mark.servers

#: The settings and the encoding of one database must not reach the next. The view ends a batch.
DATABASES = """
CREATE ROLE "gérant";
CREATE DATABASE a;
CREATE DATABASE b TEMPLATE template0 ENCODING 'LATIN1' LOCALE 'C';
CREATE DATABASE "cé" OWNER "gérant";
CREATE DATABASE d;
CREATE DATABASE e;
ALTER DATABASE b SET default_transaction_read_only = on;
ALTER DATABASE b SET search_path = nowhere;
\\connect "cé"
CREATE EXTENSION hstore;
CREATE TABLE t AS SELECT 'a=>1'::hstore AS pairs;
\\connect d
CREATE MATERIALIZED VIEW v AS SELECT 1 AS n;
"""


@pytest.fixture
def oracle() -> Iterator[Oracle]:
    programs = postgres_kit.debian()
    if programs is None:
        pytest.skip("PostgreSQL is not installed: apt-get install postgresql")
    oracle = Oracle(programs, parallel=2)
    yield oracle
    oracle.stop()


@pytest.mark.long
def test_databases_that_are_created_together_are_as_they_were(
    oracle: Oracle, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("hasteward_sql.postgresql.restore.load.snapshot._BATCH", 3)
    server = oracle.server("source")
    server.psql(DATABASES)
    keeper, before = oracle.keeper(server), look(server)
    keeper.backup()
    server.psql('DROP DATABASE "cé"')
    commands: list[Sequence[str]] = []
    keeper.host = Watched(keeper.host, commands.append)

    def loads_with_little_memory() -> int:
        return sum("maintenance_work_mem=16384" in " ".join(command) for command in commands)

    keeper.restore(keep_old=False)
    assert loads_with_little_memory() == 0, "a view may need more"
    keeper.restore("e", "cé", "b", "a", keep_old=False)
    assert loads_with_little_memory() == 4

    assert list(differences(before, look(server))) == []


def test_a_standby_with_many_databases_names_its_unlogged_table(
    oracle: Oracle, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("hasteward_sql.postgresql.collect.replica._FEW_DATABASES", 1)
    server = oracle.server("source")
    server.psql("CREATE UNLOGGED TABLE carts (n int)")
    server.program("pg_ctl", "-D", server.data, "-m", "fast", "-w", "stop")
    (Path(server.data) / "standby.signal").touch()
    server.start()
    keeper = oracle.keeper(server)

    keeper.backup()

    assert "dump.unlogged" in keeper.reporter.warnings()
