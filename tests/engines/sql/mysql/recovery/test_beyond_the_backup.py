# ruff: noqa: S608 - statements of the tests
"""A recovery gets past what providers write beside the backup's data, and past failed statements."""

from __future__ import annotations

import re

import pytest

from tests.engines.sql.mysql.support.binlog_kit import LoggedSite, logged_site, moment
from tests.engines.sql.mysql.support.mysql_kit import needs_mysql

pytestmark = [pytest.mark.servers, pytest.mark.timeout(900)]

FLAVOURS = [
    pytest.param(False, id="mariadb"),
    pytest.param(True, id="oracle", marks=[pytest.mark.long, needs_mysql]),
]
OF_THE_PROVIDER = """CREATE TABLE mysql.beat (id INT AUTO_INCREMENT PRIMARY KEY, n INT);
CREATE PROCEDURE mysql.rds_kill() DO 0; CREATE USER app;
CREATE TABLE a.numbered (n INT AUTO_INCREMENT PRIMARY KEY);
CREATE TRIGGER b.g AFTER INSERT ON b.t FOR EACH ROW INSERT INTO mysql.beat (n) VALUES (NEW.n);
SET sql_log_bin = 0; CREATE EVENT mysql.collector ON SCHEDULE EVERY 1 DAY DISABLE DO DO 0"""
BY_THE_PROVIDER = """USE mysql; SET binlog_format = STATEMENT;
INSERT INTO beat VALUES (1, 1) ON DUPLICATE KEY UPDATE n = 2;
/* monitor */ INSERT INTO mysql.beat (n) VALUES (3);
INSERT INTO a.t VALUES (2, ''); SET binlog_format = ROW; INSERT INTO a.numbered VALUES ();
BEGIN; UPDATE beat SET n = 4; INSERT INTO a.t VALUES (3, ''); DELETE FROM beat WHERE id = 1; COMMIT;
INSERT INTO b.t VALUES (7, ''); UPDATE a.t, beat SET t.n = 4, beat.n = 5 WHERE t.n = 3;
UPDATE innodb_table_stats SET n_rows = 9; ALTER TABLE beat ADD m INT; TRUNCATE beat;
ALTER EVENT collector ON SCHEDULE EVERY 2 DAY; GRANT EXECUTE ON PROCEDURE mysql.rds_kill TO app;
DROP PROCEDURE rds_kill; CREATE TABLE staged (n INT) SELECT 5 n;
SET binlog_format = STATEMENT; INSERT INTO a.t SELECT n, '' FROM staged;
CREATE ROLE reader; GRANT SELECT ON a.* TO reader; CREATE USER old; RENAME USER old TO newer;
ALTER USER newer IDENTIFIED BY 'it''s a \\\\ canary'; GRANT reader TO newer;
GRANT INSERT, UPDATE ON a.t TO newer; USE a; REVOKE UPDATE ON t FROM newer;
CREATE ROLE gone; DROP ROLE gone"""


def fails(site: LoggedSite, sql: str) -> None:
    with pytest.raises(AssertionError, match="ERROR"):
        site.sql(sql)


@pytest.mark.parametrize("mysql", FLAVOURS)
def test_what_a_provider_writes_into_the_system_schema_is_left_out(mysql: bool) -> None:
    options = ["--log-bin-compress", "--log-bin-compress-min-len=10"]
    if mysql:
        options = ["--gtid-mode=ON", "--enforce-gtid-consistency", "--binlog-rows-query-log-events"]
    with logged_site("--binlog-format=ROW", *options, mysql=mysql) as site:
        site.sql(OF_THE_PROVIDER)
        site.said("backup")
        site.sql(BY_THE_PROVIDER)
        site.sql(f"SET DEFAULT ROLE reader {'TO' if mysql else 'FOR'} newer")
        account = site.sql("SHOW CREATE USER newer; SHOW GRANTS FOR newer")
        at = moment()
        site.sql("DROP DATABASE a; DROP DATABASE b; DROP USER newer")

        # The backup lacks the schema mysql, so what a statement has copied from there may differ.
        assert "wrote it by a statement with mysql.staged" in site.refusal("--at", at)
        said = site.said("restore", "--at", at, "--yes", "--force")

        assert [site.numbers(table) for table in ("a.t", "a.numbered", "b.t")] == ["1,2,4,5", "1", "7"]
        assert site.sql("SHOW CREATE USER newer; SHOW GRANTS FOR newer") == account
        assert re.search(r"could not be replayed: \S+; if the", said)


def test_statements_that_failed_have_the_effect_that_they_had() -> None:
    with logged_site("--binlog-format=MIXED", "--binlog-alter-two-phase=ON") as site:
        site.sql("USE a; INSERT INTO t VALUES (2, 'canary'); CREATE USER app, former")
        site.sql("USE a; CREATE TABLE d LIKE t; CREATE TABLE r LIKE t; CREATE VIEW v AS SELECT 1")
        site.sql("CREATE TABLE b.half (n INT PRIMARY KEY) ENGINE=MyISAM; GRANT SELECT ON a.* TO former")
        site.said("backup")
        fails(site, "ALTER TABLE a.t DROP n, ADD UNIQUE (x(9))")
        assert site.json("get", "changes")["changes"] == []
        site.sql("ALTER TABLE a.t ADD at DATETIME(6) DEFAULT NOW(6); CREATE INDEX i ON a.t (at)")
        fails(site, "DROP TABLE a.d, a.missing")
        fails(site, "DROP VIEW a.v, a.missing")
        fails(site, "CREATE OR REPLACE TABLE a.r (n INT, n INT)")
        fails(site, "DROP USER former, missing")
        rows = site.server.folder / "data" / "rows"
        rows.write_text("1\n1\n")
        fails(site, f"SET binlog_format = STATEMENT; LOAD DATA INFILE '{rows}' INTO TABLE b.half")
        content = site.sql("SHOW TABLES FROM a; SHOW CREATE TABLE a.t; SELECT * FROM a.t")
        site.sql("ALTER TABLE a.t DROP x")
        # The log has the start of this ALTER, but not yet its commit.
        while_running = ("--before", site.gtid)

        assert "table b.half may differ" in site.refusal(*while_running)
        said = site.said("restore", *while_running, "--database", "a", "--yes")

        assert site.sql("SHOW TABLES FROM a; SHOW CREATE TABLE a.t; SELECT * FROM a.t") == content
        assert site.sql("SELECT User FROM mysql.user WHERE User = 'former'") == ""
        assert "could not be replayed" not in said


@pytest.mark.long
def test_an_account_of_a_plugin_that_the_scratch_server_lacks_costs_no_rows() -> None:
    with logged_site() as site:
        site.sql("""INSERT INTO mysql.global_priv VALUES ('%', 'staff', '{"plugin":"iam"}')""")
        site.sql("FLUSH PRIVILEGES")
        site.said("backup")
        site.sql("SET binlog_format = ROW; UPDATE mysql.global_priv SET Host = 'h' WHERE User = 'staff'")
        site.sql("FLUSH PRIVILEGES; DROP USER staff@h; INSERT INTO a.t VALUES (2, '')")

        said = site.said("restore", "--at", moment(), "--database", "a", "--as", "c", "--yes")

        assert site.numbers("c.t") == "1,2"
        assert "changes of accounts could not be replayed" in said


@pytest.mark.long
def test_a_time_zone_that_the_replay_lacks_puts_its_conversions_in_doubt() -> None:
    def add_zone(name: str) -> None:
        site.sql(
            "USE mysql; INSERT INTO time_zone (Use_leap_seconds) VALUES ('N'); SET @id = LAST_INSERT_ID();"
            f" INSERT INTO time_zone_name VALUES ('{name}', @id);"
            " INSERT INTO time_zone_transition_type VALUES (@id, 0, 3600, 0, 'X')"
        )

    with logged_site("--binlog-format=MIXED") as site:
        add_zone("UTC")
        add_zone("Europe/Paris")
        site.said("backup")
        add_zone("Office")
        converted = "CONVERT_TZ('2020-01-01', '+00:00', 'Office')"
        site.sql(f"SET binlog_format = STATEMENT; INSERT INTO b.t VALUES (1, {converted})")
        site.sql("INSERT INTO a.t VALUES (2, '')")
        at = ("--at", moment())

        assert "table b.t may differ" in site.refusal(*at)
        site.said("restore", *at, "--database", "a", "--as", "c", "--yes")
        assert site.numbers("c.t") == "1,2"


@pytest.mark.long
@pytest.mark.parametrize("mysql", FLAVOURS)
def test_a_backup_that_leaves_out_a_schema_serves_for_the_others(mysql: bool) -> None:
    with logged_site("--binlog-format=ROW", mysql=mysql) as site:
        site.sql("CREATE TRIGGER b.g AFTER INSERT ON b.t FOR EACH ROW INSERT INTO a.t VALUES (NEW.n, '')")
        site.said("backup", "--exclude-database", "b")
        site.sql(
            "CREATE DATABASE IF NOT EXISTS b; USE b; CREATE TABLE IF NOT EXISTS t (n INT);"
            " INSERT INTO t VALUES (2, ''); ALTER TABLE a.t ADD KEY (x(3))"
        )
        as_rows = ("--at", moment())
        site.sql("SET binlog_format = STATEMENT; INSERT INTO b.t VALUES (3, '')")

        assert "leaves out schemas" in site.refusal(*as_rows, "--database", "b")
        assert "statements have used b.t" in site.refusal("--at", moment(), "--database", "a")
        said = site.said("restore", *as_rows, "--database", "a", "--as", "c", "--yes")

        assert site.numbers("c.t") == "1,2"
        assert "the backup lacks b, so" in said

        # Without --database, the schemas of the backup are restored, and the excluded one stays as it is.
        said = site.said("restore", *as_rows, "--yes")

        assert (site.numbers("a.t"), site.numbers("b.t")) == ("1,2", "2,3")
        assert "the backup leaves out database b" in said
        assert "matches nothing" not in said


def test_what_a_function_of_a_schema_that_the_backup_lacks_has_written_is_not_lost_silently() -> None:
    with logged_site("--binlog-format=MIXED") as site:
        site.sql(
            "DELIMITER //\nCREATE FUNCTION b.book(n INT) RETURNS INT DETERMINISTIC"
            " BEGIN INSERT INTO a.t VALUES (n, ''); RETURN n; END"
        )
        site.said("backup", "--exclude-database", "b")
        site.sql("SELECT b.book(2)")

        assert "statements have used b.book," in site.refusal("--at", moment(), "--database", "a")
