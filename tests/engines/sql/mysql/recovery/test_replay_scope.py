"""Which logged statements a replay leaves out or restates, and how row events are put together."""

from __future__ import annotations

import struct

import pytest

from hasteward import Selection
from hasteward_sql.mysql.recovery.account_statements import is_attempted
from hasteward_sql.mysql.recovery.binlog.log_events import HEADER, XID, LogEvent
from hasteward_sql.mysql.recovery.binlog.mariadb_events import BrokenFragmentsError, as_ordinary_events
from hasteward_sql.mysql.recovery.failures import restated
from hasteward_sql.mysql.recovery.parsing.table_access import ObjectName
from hasteward_sql.mysql.recovery.scope import ReplayScope

LEFT_OUT = "-"


@pytest.mark.parametrize(
    ("selected", "statements"),
    [
        ("mysql", "-INSERT INTO rds_heartbeat2(id, value) values (1, 2) ON DUPLICATE KEY UPDATE value = 2"),
        ("", "-/* monitor */ DELETE FROM mysql.rds_sysinfo where name = 'x'; -UPDATE `sys`.`beat` SET n = 1"),
        ("shop", "-REPLACE INTO percona.checksums SELECT COUNT(*) FROM t; -SELECT `mysql`.`beat`(1)"),
        ("mysql", "UPDATE user SET Host = 'h'; DELETE o FROM shop.orders o; UPDATE beat, shop.t SET t.n = 1"),
        (
            "shop",
            "INSERT INTO t SELECT * FROM mysql.beat; INSERT INTO SHOP.t VALUES (1); SELECT `shop`.`f`()",
        ),
        ("", "INSERT INTO café.t VALUES (1); INSERT INTO hasteward_old_1_a.t VALUES (1); FLUSH PRIVILEGES"),
        (
            "",
            "DELETE FROM parent.t; ALTER TABLE shop.t ADD FOREIGN KEY (n) REFERENCES p.t; DELETE FROM p.t",
        ),
        (
            "",
            "-CREATE TABLE IF NOT EXISTS mysql.b (n INT); -ALTER TABLE mysql.b ADD m INT; -TRUNCATE mysql.b",
        ),
        ("mysql", "-CREATE TABLE c LIKE b; CREATE TABLE s (n INT); RENAME TABLE s TO u; DELETE FROM u"),
        (
            "",
            "RENAME TABLE percona.t TO shop.t; -RENAME TABLE percona.t TO percona.u; DROP TABLE shop.t, x.t",
        ),
        ("mysql", "-DELETE FROM time_zone; TRUNCATE TABLE time_zone; INSERT INTO time_zone VALUES (1, 'N')"),
        (
            "",
            "-CREATE DATABASE IF NOT EXISTS percona; -CREATE INDEX i ON percona.t (n); -DROP SCHEMA percona",
        ),
        ("", "CREATE DATABASE percona; CREATE TABLE percona.t (n INT); -CREATE SCHEMA IF NOT EXISTS mysql"),
        ("", "CREATE DATABASE a$1; DELETE FROM `a$1`.t; CREATE DATABASE Sys; DELETE FROM Sys.t"),
        ("shop", "ALTER DATABASE CHARACTER SET ascii; -ALTER DATABASE percona COLLATE ascii_bin"),
        ("mysql", "-ALTER DEFINER=`a`@`b` EVENT e ENABLE; -DROP PROCEDURE p; DROP PROCEDURE IF EXISTS p"),
        ("mysql", "CREATE FUNCTION f() RETURNS INT RETURN 1; DROP FUNCTION f; DROP VIEW v, shop.v"),
        ("percona", "CREATE USER event; DROP ROLE `view`; CREATE VIEW shop.v AS SELECT 1; -DROP TRIGGER g"),
        ("shop", "-ALTER INSTANCE ROTATE INNODB MASTER KEY; -DELETE FROM broken; DELETE FROM Broken"),
        ("shop", "-CREATE TABLE IF NOT EXISTS broken (n INT); DROP TABLE broken; DELETE FROM broken"),
        ("shop", "DROP DATABASE shop; CREATE DATABASE shop; CREATE TABLE IF NOT EXISTS broken (n INT)"),
    ],
)
def test_only_what_changes_nothing_of_the_backup_is_left_out(selected: str, statements: str) -> None:
    scope = ReplayScope(
        {"shop"},
        parents={"parent"},
        unread={ObjectName("shop", "broken")},
        selection=Selection(exclude_databases=("percona",)),
    )
    marked = []
    for statement in statements.split("; "):
        text = statement.removeprefix(LEFT_OUT)
        marked.append(LEFT_OUT + text if scope.leaves_out(selected.encode(), text.encode()) else text)
    assert "; ".join(marked) == statements


@pytest.mark.parametrize(
    ("text", "error", "expected"),
    [
        (b"DROP TABLE `a`,`b`", 0, b"DROP TABLE IF EXISTS  `a`,`b`"),
        (b"drop view if exists v", 0, b"drop view if exists v"),
        (b"DROP VIEW /*!50001 IF EXISTS */ v", 0, b"DROP VIEW /*!50001 IF EXISTS */ v"),
        (b"DROP VIEW v, w", 4092, b"DROP VIEW IF EXISTS  v, w"),
        (b"DROP TABLE a, b", 1317, None),
        (b"DROP TABLESPACE t", 0, b"DROP TABLESPACE t"),
        (b"CREATE OR REPLACE TEMPORARY TABLE a.t SELECT 1", 1062, b"DROP TEMPORARY TABLE IF EXISTS a.t"),
        (b"INSERT INTO t VALUES (1)", 1062, None),
    ],
)
def test_ddl_that_failed_is_restated(text: bytes, error: int, expected: bytes | None) -> None:
    assert restated(text, error) == expected


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("GRANT EXECUTE ON PROCEDURE `mysql`.`rds_kill` TO 'on'@'%'", True),
        ("/* tool */ revoke all on shop . * from app", True),
        ("GRANT PROXY ON root TO app", True),
        ("REVOKE SELECT ON TABLE orders FROM app", False),
        ("GRANT SELECT ON * TO app", False),
        ("CREATE USER café", False),
        ("CREATE ROLE reader", False),
        ("DROP TABLE user", False),
    ],
)
def test_an_account_statement_is_attempted_only_if_its_meaning_stays(text: str, expected: bool) -> None:
    assert is_attempted(text.encode(), 0) is expected


def event(kind: int, body: bytes, end: int = 0) -> LogEvent:
    data = HEADER.pack(5, kind, 1, HEADER.size + len(body), end, 0) + body
    return LogEvent(kind, 5, data, body, "log.000001", end)


def test_the_fragments_of_a_row_event_are_joined() -> None:
    rows = event(23, b"the table, its flags and its rows", end=300)
    first = event(172, struct.pack("<IIBQ", 2, 1, 1, len(rows.data)) + rows.data[:25], end=200)
    second = event(172, struct.pack("<IIB", 2, 2, 0) + rows.data[25:], end=300)

    assert list(as_ordinary_events([first, second, first, second])) == [rows, rows]
    for broken in ([second], [first, first], [first, event(XID, b"")]):
        with pytest.raises(BrokenFragmentsError):
            list(as_ordinary_events(broken))
