"""What a plan shows of a logged statement, and which schemas a statement changes."""

from __future__ import annotations

import pytest

from hasteward_sql.mysql.recovery.last_change import without_values
from hasteward_sql.mysql.recovery.scope import schemas_changed_by


@pytest.mark.parametrize(
    ("statement", "shown"),
    [
        (b"UPDATE `t2` SET n = -1.5e3 WHERE id IN (7, 0x1F)", "UPDATE `t2` SET n = -? WHERE id IN (?, ?)"),
        (b'/* ann@example.org */ DELETE\n FROM t -- ann\n WHERE a = "ann"', "DELETE FROM t WHERE a = ?"),
        (b"INSERT INTO t VALUES ('it''s', x'AB', TRUE)", "INSERT INTO t VALUES (??, x?, ?)"),
        (b"CREATE USER ann IDENTIFIED BY 'hunter2'", "CREATE USER ann IDENTIFIED BY ?"),
        (rb"INSERT INTO t VALUES ('a\', 'hunter2')", "INSERT INTO t VALUES ( ..."),
        (b"INSERT INTO t VALUES ('" + b"hunter2 " * 1000 + b"')", "INSERT INTO t VALUES ( ..."),
        (b"DO 1 /* " + b"hunter2 " * 1000 + b"*/", "DO ? ..."),
    ],
    ids=range(7),
)
def test_a_statement_is_shown_without_its_values(statement: bytes, shown: str) -> None:
    assert without_values(statement) == shown


@pytest.mark.parametrize(
    ("statement", "schemas"),
    [
        (b"INSERT INTO blog.t SELECT * FROM t", {"blog"}),
        (b"ALTER TABLE t ADD n INT", {"shop"}),
        (b"RENAME TABLE t TO blog.t", {"shop", "blog"}),
        (b"CREATE DATABASE blog", {"blog"}),
        (b"CREATE DEFINER=`a`@`b` VIEW blog.v AS SELECT 1", {"blog"}),
        (b"CREATE DATABASE IF NOT EXISTS shop", set()),
        (b"DROP TEMPORARY TABLE IF EXISTS t", set()),
        (b"FLUSH PRIVILEGES", set()),
        (b"COMMIT", set()),
    ],
)
def test_only_a_statement_that_writes_or_defines_changes_a_schema(
    statement: bytes, schemas: set[str]
) -> None:
    assert schemas_changed_by(b"shop", statement) == schemas
