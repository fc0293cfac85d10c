# ruff: noqa: S608 - statements of the tests
"""A backup without the rows of one table still gives the other tables a point in time."""

from __future__ import annotations

import re

import pytest

from tests.engines.sql.mysql.support.binlog_kit import logged_site, moment
from tests.engines.sql.mysql.support.mysql_kit import needs_mysql

pytestmark = [pytest.mark.servers, pytest.mark.timeout(600)]

SERVERS = [
    pytest.param(False, "MIXED", id="mariadb-mixed"),
    pytest.param(False, "ROW", id="mariadb-row", marks=pytest.mark.long),
    pytest.param(True, "ROW", id="oracle", marks=[pytest.mark.long, needs_mysql]),
]


def named(text: str) -> set[str]:
    return set(re.findall(r"table (\S+) may differ", text))


@pytest.mark.parametrize(("mysql", "log_format"), SERVERS)
def test_only_the_table_without_rows_is_in_doubt(mysql: bool, log_format: str) -> None:
    with logged_site(f"--binlog-format={log_format}", mysql=mysql) as site:
        site.sql(
            "USE a; CREATE TABLE sessions (n INT PRIMARY KEY, user INT, FOREIGN KEY (user) REFERENCES t (n));"
            " INSERT INTO sessions VALUES (1, 1), (2, 1)"
        )
        site.said("backup", "--exclude-table-data", "sessions")
        site.sql(
            "USE a; INSERT INTO t VALUES (2, ''); UPDATE sessions SET user = 2;"
            " DELETE FROM sessions WHERE n = 1; INSERT INTO sessions VALUES (3, 1)"
        )
        at = ("--at", moment())
        site.sql("DROP DATABASE a")

        site.said("restore", *at, "--database", "b", "--dry-run")
        assert named(site.refusal(*at)) == {"a.sessions"}
        assert named(site.said("restore", *at, "--database", "a", "--force", "--yes")) == {"a.sessions"}
        assert (site.numbers("a.t"), site.numbers("a.sessions")) == ("1,2", "3")


@pytest.mark.long
@pytest.mark.parametrize(("mysql", "log_format"), SERVERS)
def test_a_cascade_from_missing_rows_is_noticed_after_its_schema_was_dropped(
    mysql: bool, log_format: str
) -> None:
    child = "CREATE TABLE {} (n INT PRIMARY KEY, FOREIGN KEY (n) REFERENCES {} (n) ON DELETE CASCADE);"
    with logged_site(f"--binlog-format={log_format}", mysql=mysql) as site:
        site.sql(
            "USE b; CREATE TABLE carts (n INT PRIMARY KEY); INSERT INTO carts VALUES (1), (2);"
            + child.format("items", "carts")
            + child.format("notes", "items")
        )
        site.said("backup", "--exclude-table-data", "carts")
        site.sql(
            "USE b; TRUNCATE notes; INSERT INTO items VALUES (1); INSERT INTO notes VALUES (1);"
            " DELETE FROM carts WHERE n = 1; INSERT INTO a.t VALUES (2, '')"
        )
        at = ("--at", moment())
        site.sql("DROP DATABASE b; CREATE DATABASE b")

        refusal = site.refusal(*at, "--database", "b", "--table", "notes", "--as", "copy")
        assert "not exact: table b.notes may differ" in refusal
        site.said("restore", *at, "--database", "a", "--as", "c", "--yes")
        assert site.numbers("c.t") == "1,2"


@pytest.mark.long
def test_an_older_backup_with_all_rows_is_preferred() -> None:
    with logged_site() as site:
        whole = site.json("backup")["snapshot"][:8]
        site.said("backup", "--exclude-table-data", "b.t")

        assert f"load backup {whole}" in site.said(
            "restore", "--at", moment(), "--database", "a", "--dry-run"
        )


@pytest.mark.long
@pytest.mark.parametrize(("mysql", "log_format"), SERVERS)
def test_an_audit_trigger_stops_no_cascade_and_new_children_stay(mysql: bool, log_format: str) -> None:
    with logged_site(f"--binlog-format={log_format}", mysql=mysql) as site:
        site.sql(
            "USE a; CREATE TABLE audit (id SERIAL, n INT); INSERT INTO t VALUES (2, '');"
            " CREATE TABLE items (n INT, FOREIGN KEY (n) REFERENCES t (n) ON DELETE CASCADE);"
            " INSERT INTO items VALUES (1), (2);"
            " CREATE TRIGGER g BEFORE DELETE ON t FOR EACH ROW INSERT INTO audit (n) VALUES (OLD.n);"
            " USE b; INSERT INTO t VALUES (1, '');"
            " CREATE TABLE items (n SERIAL, parent INT, FOREIGN KEY (parent) REFERENCES t (n))"
        )
        site.said("backup", "--exclude-table-data", "audit", "--exclude-table-data", "b.t")
        site.sql(
            "DELETE FROM a.t WHERE n = 1; REPLACE INTO b.items VALUES (1, 1);"
            " BEGIN; INSERT INTO b.items (parent) VALUES (1); ROLLBACK;"
            " INSERT INTO b.items (parent) VALUES (1)"
        )

        output = site.said("restore", "--at", moment(), "--force", "--yes")

        assert named(output) == {"a.audit", "b.t", "b.items"}
        assert [site.numbers(table) for table in ("a.items", "a.audit", "b.items")] == ["2", "1", "1,3"]


@pytest.mark.long
def test_tables_that_were_created_again_are_exact() -> None:
    schema = (
        "DROP DATABASE b; CREATE DATABASE b; USE b; CREATE TABLE carts (n INT PRIMARY KEY);"
        " CREATE TABLE items (n INT, FOREIGN KEY (n) REFERENCES carts (n) ON DELETE CASCADE);"
        " INSERT INTO carts VALUES (1), (2); INSERT INTO items VALUES (1), (2);"
    )
    with logged_site("--binlog-format=MIXED") as site:
        site.sql(schema)
        site.said("backup", "--exclude-table-data", "carts")
        site.sql(f"{schema} REPLACE INTO carts VALUES (1)")

        site.said("restore", "--at", moment(), "--database", "b", "--as", "c", "--yes")

        assert site.numbers("c.items") == "2"
