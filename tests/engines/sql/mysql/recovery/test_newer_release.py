"""Logs of MariaDB 10.11 are replayed by 11.8: on a replacement, and after an upgrade in place."""

from __future__ import annotations

import contextlib
import os
import re
import shutil
from collections.abc import Iterator
from pathlib import Path

import pytest
from local_servers import mariadb_11_8

from tests.engines.sql.mysql.support.binlog_kit import LOGGING, LoggedSite, logged_site, moment

pytestmark = [pytest.mark.servers, pytest.mark.timeout(600)]

#: Whether two spellings are equal tells the default collation of utf8mb4: only 11.8 says yes.
BEFORE_THE_BACKUP = """SET NAMES utf8mb4; USE a;
CREATE TABLE users (name VARCHAR(40) PRIMARY KEY) CHARSET utf8mb4; INSERT users VALUES ('ann');
CREATE TABLE answers (n INT PRIMARY KEY, equal BOOL, by_function BOOL);
CREATE FUNCTION is_equal(x CHAR(2) CHARSET utf8mb4, y CHAR(2) CHARSET utf8mb4) RETURNS BOOL DETERMINISTIC
  RETURN x = y;
CREATE TRIGGER compare BEFORE INSERT ON answers FOR EACH ROW
  SET NEW.equal = CONVERT('ß' USING utf8mb4) = CONVERT('ss' USING utf8mb4);
CREATE TABLE prices (n INT PRIMARY KEY, price INT) WITH SYSTEM VERSIONING;
INSERT prices VALUES (1, 1), (2, 2), (3, 3)"""
MIGRATION = """SET NAMES utf8mb4; USE a;
CREATE DATABASE c CHARSET utf8;
CREATE TABLE carts (name VARCHAR(40) REFERENCES users (name), vector TEXT CHARSET utf8) CHARSET utf8mb4;
INSERT carts (name, vector) VALUES ('ann', 'a vector, it\\'s a vector');
INSERT answers (n, by_function) VALUES (1, is_equal('ß', 'ss'));
UPDATE prices SET price = 10 WHERE n = 1; DELETE FROM prices WHERE n = 2; INSERT prices VALUES (4, 4), (5, 5);
SET binlog_format = ROW;
UPDATE prices SET price = 40 WHERE n = 4; DELETE FROM prices WHERE n = 5; INSERT prices VALUES (6, 6)"""
#: The first table is system-versioned under another name, and the second only looks so.
ROW_ENDS = """USE a; SET binlog_format = ROW, time_zone = '+00:00';
CREATE TABLE draft (n INT PRIMARY KEY, x TEXT); ALTER TABLE draft ADD SYSTEM VERSIONING;
RENAME TABLE draft TO notes; INSERT notes VALUES (1, REPEAT('x', 999)), (2, NULL); UPDATE notes SET n = n + 2;
CREATE TABLE draft (n INT, row_start TIMESTAMP(6), row_end TIMESTAMP(6));
INSERT draft VALUES (1, NOW(), '2038-01-19 03:14:07.999999')"""
STATE = """SELECT schema_name, default_collation_name FROM information_schema.schemata
  WHERE schema_name IN ('a', 'c') ORDER BY 1;
SELECT table_name, column_name, data_type, collation_name FROM information_schema.columns
  WHERE table_schema = 'a' ORDER BY 1, 2;
SELECT table_name, engine FROM information_schema.tables WHERE table_schema = 'a' ORDER BY 1;
SELECT * FROM a.users JOIN a.carts USING (name); SELECT * FROM a.answers; SELECT * FROM a.prices;
SELECT n, price FROM a.prices FOR SYSTEM_TIME ALL ORDER BY 1, 2"""


@pytest.fixture
def old_programs() -> Path:
    """The folder of the distribution's server, which must be older than the defaults of 11.8."""
    return Path(shutil.which("mariadbd", path=f"{os.environ['PATH']}:/usr/sbin") or "").parent


@contextlib.contextmanager
def old_site(*options: str) -> Iterator[LoggedSite]:
    with logged_site(*options) as site:
        if not site.sql("SELECT VERSION()").startswith("10."):
            pytest.skip("needs MariaDB 10 on the PATH")
        site.sql(BEFORE_THE_BACKUP)
        site.said("backup")
        yield site


@contextlib.contextmanager
def newer_programs(site: LoggedSite) -> Iterator[None]:
    with mariadb_11_8():
        site.tool.environment["PATH"] = os.environ["PATH"]
        yield
    site.tool.environment["PATH"] = os.environ["PATH"]


def test_a_newer_replacement_gets_what_the_older_server_had() -> None:
    with old_site("--log-bin-compress") as site:
        site.sql(MIGRATION)
        site.sql(ROW_ENDS)
        site.save_logs()
        queries = f"{STATE}; SELECT * FROM a.notes; SELECT * FROM a.draft"  # noqa: S608 - constants
        state = site.sql(queries)
        with newer_programs(site):
            site.replace_server(*LOGGING)
            assert "may differ" not in site.said("restore", "--at", "latest", "--yes")
            assert site.sql(queries) == state


def test_what_a_newer_release_cannot_repeat_is_in_doubt_and_the_older_programs_repeat_it(
    old_programs: Path,
) -> None:
    with old_site() as site:
        site.sql("CREATE TABLE a.late (t TIMESTAMP NULL); INSERT IGNORE a.late VALUES ('2040-01-01')")
        site.sql("CREATE TABLE a.copy SELECT * FROM a.late; INSERT a.t VALUES (2, '2040-01-01')")
        site.sql(
            "CREATE TABLE a.unusual (s TIMESTAMP(6) AS ROW START, e TIMESTAMP(6) AS ROW END, t TIMESTAMP(6),"
            " PERIOD FOR SYSTEM_TIME (s, e)) WITH SYSTEM VERSIONING;"
            " SET binlog_format = ROW; INSERT a.unusual (t) VALUES (NOW())"
        )
        site.save_logs()
        with newer_programs(site):
            site.replace_server(*LOGGING)
            refusal = site.refusal("--at", "latest")
            assert set(re.findall(r"table (\S+) may differ", refusal)) == {"a.copy", "a.late", "a.unusual"}
            assert "a time after 2038" in refusal
        site.said("restore", "--at", "latest", "--yes", "--programs", str(old_programs))
        assert site.sql("SELECT * FROM a.late") == "0000-00-00 00:00:00"


@pytest.mark.parametrize("is_lost", [False, pytest.param(True, marks=pytest.mark.long)])
def test_each_part_of_an_upgraded_servers_logs_is_replayed_as_its_release_ran_it(is_lost: bool) -> None:
    with old_site("--default-storage-engine=InnoDB") as site:
        site.save_logs()
        # The newer server saves these changes, in a piece that supersedes the last one.
        site.sql(MIGRATION)
        assert site.server.process is not None
        site.server.process.terminate()
        site.server.process.wait()
        with newer_programs(site):
            site.restart(*LOGGING, "--default-storage-engine=Aria", crash=True)
            # This is what mariadb-upgrade does to a system-versioned table.
            site.sql("SET sql_log_bin = 0; ALTER TABLE a.prices FORCE")
            # The SELECT parses the function, so the log does not say which collations the INSERT has used.
            site.sql(
                "SET NAMES utf8mb4; USE a; DO is_equal('', ''); SELECT * FROM answers;"
                " INSERT answers (n, by_function) VALUES (2, is_equal('ß', 'ss'));"
                " CREATE TABLE newer (name VARCHAR(40)) CHARSET utf8mb4"
            )
            state = site.sql(STATE)
            assert "1\t0\t0\n2\t1\t1" in state
            target = moment()
            if is_lost:
                site.save_logs()
                site.replace_server(*LOGGING)
            else:
                site.sql("DROP DATABASE a")
            site.said("restore", "--at", "latest" if is_lost else target, "--yes")
            assert site.sql(STATE) == state
