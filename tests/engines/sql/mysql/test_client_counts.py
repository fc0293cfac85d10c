# ruff: noqa: S608 - statements of a test
"""Starting a client costs more than most queries, so many schemas share one."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from dataclasses import replace
from typing import Any

import pytest

from hasteward_sql.mysql.collect.catalog import read_schemas
from hasteward_sql.mysql.collect.client import connect
from hasteward_sql.mysql.dump.definition_reader import read_definitions

from tests.engines.standalone.support import standalone_kit

pytestmark = pytest.mark.servers

NAMES = [f"shop{number}" for number in range(12)]
#: too long to be read together with the marks of other schemas
LONG_PROGRAM = f"CREATE FUNCTION shop0.f() RETURNS TEXT DETERMINISTIC RETURN '{'x' * 70_000}'"


@pytest.fixture
def shops(mariadb: Any, steward: Any) -> Iterator[Any]:
    mariadb.sql("".join(f"CREATE DATABASE {name}; CREATE TABLE {name}.t SELECT 1 n;" for name in NAMES))
    steward.tuning = replace(steward.tuning, parallel=2)
    yield mariadb
    mariadb.sql("".join(f"DROP DATABASE `{name}`;" for name in mariadb.schemas()))


def connections(server: Any, command: Callable[[], object]) -> int:
    """Return how often `command` connects to the server."""
    query = "SELECT VARIABLE_VALUE FROM information_schema.GLOBAL_STATUS WHERE VARIABLE_NAME = 'CONNECTIONS'"
    before = int(server.sql(query))
    command()
    return int(server.sql(query)) - before - 1


def test_the_clients_of_a_backup_and_a_restore_are_bounded(shops: Any, steward: Any) -> None:
    good = shops.content(*NAMES)
    first_backup = connections(shops, steward.backup)
    shops.sql("".join(f"DROP DATABASE {name};" for name in NAMES))
    into_empty_server = connections(shops, steward.restore)
    shops.sql("".join(f"DELETE FROM {name}.t;" for name in NAMES))
    over_live_schemas = connections(shops, steward.restore)
    beside_kept_schemas = connections(shops, steward.backup)

    assert shops.content(*NAMES) == good
    # One more client for each schema would exceed each limit. A slow run polls for locks a few times more.
    assert first_backup <= 26
    assert beside_kept_schemas <= 32  # it also reads the record of the restores
    assert into_empty_server <= 46
    assert over_live_schemas <= 60


def test_a_long_program_goes_live_beside_other_schemas(shops: Any, steward: Any) -> None:
    shops.sql(LONG_PROGRAM)
    good = shops.content(*NAMES[:2])
    steward.backup()
    shops.sql("DROP FUNCTION shop0.f")

    steward.restore(*NAMES[:2])

    assert shops.content(*NAMES[:2]) == good


def add_programs(server: Any, names: list[str]) -> None:
    """Give each schema a trigger, a function with a grant, and a view; every other one also an event."""
    for number, name in enumerate(names):
        server.sql(
            f"CREATE DATABASE `{name}`; USE `{name}`; CREATE TABLE t SELECT {number} n;"
            f" CREATE TRIGGER up BEFORE INSERT ON t FOR EACH ROW SET NEW.n = NEW.n + {number};"
            f" CREATE FUNCTION f() RETURNS INT DETERMINISTIC RETURN {number};"
            " GRANT EXECUTE ON FUNCTION f TO PUBLIC;"
            + ("CREATE EVENT e ON SCHEDULE EVERY 1 DAY DISABLE DO DELETE FROM t;" if number % 2 else "")
            + f" SET NAMES latin1; CREATE VIEW v AS SELECT n + {number} n FROM t"
        )


def routine_grants(server: Any) -> list[str]:
    return sorted(line for line in server.sql("SHOW GRANTS FOR PUBLIC").splitlines() if "EXECUTE" in line)


@pytest.fixture
def empty(mariadb: Any, steward: Any) -> Iterator[Any]:
    steward.tuning = replace(steward.tuning, parallel=2)
    yield mariadb
    mariadb.sql("".join(f"DROP DATABASE `{name}`;" for name in mariadb.schemas()))
    mariadb.sql("DELETE FROM mysql.procs_priv; FLUSH PRIVILEGES")


def test_further_schemas_with_programs_cost_no_further_clients(empty: Any, steward: Any) -> None:
    def clients(names: list[str]) -> list[int]:
        add_programs(empty, names)
        good = empty.content(*names)
        counts = [connections(empty, steward.backup)]
        empty.sql("".join(f"DROP DATABASE `{name}`;" for name in names))
        counts.append(connections(empty, steward.restore))
        empty.sql("".join(f"DELETE FROM `{name}`.t; DROP VIEW `{name}`.v;" for name in names))
        counts.append(connections(empty, steward.restore))
        assert empty.content(*names) == good
        empty.sql("".join(f"DROP DATABASE `{name}`;" for name in empty.schemas()))
        return counts

    few = clients([f"café{number}" for number in range(4)])
    many = clients([f"café{number}" for number in range(20)])

    # One more client for each schema would be 16 more. A slow run polls for locks a few times more.
    assert max(more - fewer for fewer, more in zip(few, many, strict=True)) < 8


def test_a_schema_whose_view_has_to_wait_does_not_hold_up_the_others(empty: Any, steward: Any) -> None:
    add_programs(empty, names := ["a", "b", "c", "d"])
    empty.sql("CREATE VIEW b.early AS SELECT d.f() + n n FROM d.v")
    empty.sql("CREATE VIEW c.late AS SELECT n FROM b.early")
    good = empty.content(*names)
    granted = routine_grants(empty)
    steward.backup()
    empty.sql("DROP VIEW c.late, b.early, d.v; DROP FUNCTION d.f")
    spoilt = empty.content(*names)

    steward.restore()
    assert empty.content(*names) == good
    steward.undo()
    assert empty.content(*names) == spoilt
    empty.sql("".join(f"DROP DATABASE {name};" for name in names))
    steward.restore()
    assert empty.content(*names) == good
    assert routine_grants(empty) == granted
    assert any("`b`.`f`" in grant for grant in granted)


def test_routines_whose_names_are_not_ascii_keep_their_grants(empty: Any, steward: Any) -> None:
    add_programs(empty, ["dü", "сад"])
    empty.sql("CREATE PROCEDURE `dü`.`größe`() DO 1; GRANT EXECUTE ON PROCEDURE `dü`.`größe` TO PUBLIC")
    granted = routine_grants(empty)
    steward.backup()

    steward.restore()
    assert routine_grants(empty) == granted
    steward.undo()
    assert routine_grants(empty) == granted
    assert len(granted) == 3

    empty.sql("CREATE USER 'jörg'; GRANT EXECUTE ON FUNCTION `dü`.f TO 'jörg'; DROP USER 'jörg'")
    steward.restore()
    empty.sql("CREATE USER 'jörg'")
    steward.restore()
    assert "EXECUTE" not in empty.sql("SHOW GRANTS FOR 'jörg'; DROP USER 'jörg'")


def assert_same_together_as_alone(steward: Any, names: list[str]) -> None:
    """Compare the definitions of the schemas `names` with those that one client for each has read."""
    context = steward.context()
    client = connect(context, steward.via, user="root", password=standalone_kit.PASSWORD)
    schemas = list(read_schemas(context, client, *names).values())
    alone = [next(read_definitions(context, client, [schema])) for schema in schemas]

    assert list(read_definitions(context, client, schemas)) == alone
    assert all(b"CREATE" in programs and b"CREATE" in views for programs, views in alone)


@pytest.mark.parametrize(
    "remark", ["", "\n--\n-- Current Database: `b`\n--\n\nUSE `b`;\n"], ids=["plain", "heading"]
)
def test_definitions_that_are_read_together_are_the_same(empty: Any, steward: Any, remark: str) -> None:
    add_programs(empty, names := ["a", "a b", "b", "é"])
    empty.sql(
        f"CREATE PROCEDURE a.p() SELECT '{remark}'; ALTER DATABASE a CHARACTER SET cp1251;"
        " CREATE TABLE b.gone (n INT); CREATE VIEW b.broken AS SELECT n FROM b.gone; DROP TABLE b.gone"
    )

    assert_same_together_as_alone(steward, names)
