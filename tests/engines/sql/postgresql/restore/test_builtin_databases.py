"""Users' tables in the database postgres come back; what others keep there stays theirs."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

import pytest

from hasteward_sql.postgresql.facts.quoting import literal

from tests.engines.sql.postgresql.support.postgres_kit import Postgres, debian
from tests.engines.standalone.support.standalone_kit import PASSWORD

pytestmark = pytest.mark.servers


@pytest.fixture
def server() -> Iterator[Postgres]:
    """A server of its own, because these tests replace its database postgres."""
    programs = debian()
    assert programs
    server = Postgres(programs)
    try:
        server.psql(f"CREATE USER app CREATEDB PASSWORD {literal(PASSWORD)}")
        server.psql("CREATE DATABASE shop OWNER app STRATEGY file_copy")
        yield server
    finally:
        server.stop()


def test_tables_in_postgres_come_back_beside_another_database_and_can_be_undone(
    server: Postgres, keep: Any
) -> None:
    server.psql("CREATE TABLE orders AS SELECT generate_series(1, 50) id")
    keeper = keep(server)
    keeper.backup()
    server.psql("DELETE FROM orders WHERE id > 10")

    result = keeper.restore()

    assert (result.outcome.restored, result.lacks) == (("postgres", "shop"), ())
    assert server.psql("SELECT count(*) FROM orders") == "50"
    keeper.undo()
    assert server.psql("SELECT count(*) FROM orders") == "10"


def test_an_operators_objects_do_not_make_postgres_part_of_a_restore(server: Postgres, keep: Any) -> None:
    server.psql(
        "CREATE ROLE ccp_monitoring; CREATE SCHEMA monitor; CREATE TABLE monitor.checksums AS SELECT 1 n;"
        " CREATE FUNCTION lookup() RETURNS int RETURN 1; CREATE VIEW metrics AS SELECT 1 n"
    )
    keeper = keep(server)
    keeper.backup()

    result = keeper.restore()

    assert (result.outcome.restored, result.lacks) == (("shop",), ())


@pytest.mark.parametrize(("owner", "lacking"), [("app", ["postgres"]), ("postgres", [])])
def test_a_login_that_cannot_replace_postgres_lacks_its_own_tables_there_but_not_the_providers(
    server: Postgres, keep: Any, owner: str, lacking: list[str]
) -> None:
    server.psql(f"CREATE TABLE t (n int); ALTER TABLE t OWNER TO {owner}; GRANT SELECT ON t TO app")
    keeper = keep(server)
    keeper.options["db_user"] = "app"
    keeper.backup()

    result = keeper.restore()

    assert (result.outcome.restored, [lack.name for lack in result.lacks]) == (("shop",), lacking)
