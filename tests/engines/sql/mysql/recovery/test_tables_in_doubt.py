# ruff: noqa: S608 - statements of the tests
"""A table that a replay cannot prove is refused by name, and costs the other tables nothing."""

from __future__ import annotations

import re
import shlex
import shutil
from datetime import timedelta

import pytest
from earlier import EarlierClock
from own_machine import Machine

from tests.engines.sql.mysql.support.binlog_kit import LOGGING, LoggedSite, logged_site, moment
from tests.engines.sql.mysql.support.mysql_kit import MySQL, needs_mysql

pytestmark = [pytest.mark.servers, pytest.mark.timeout(900)]

FLAVOURS = [
    pytest.param(False, id="mariadb"),
    pytest.param(True, id="oracle", marks=[pytest.mark.long, needs_mysql]),
]
#: `a.first` is larger than a pipe, so the client waits in it. CSV reports no size, so it is read first.
TABLES = """CREATE TABLE a.first (x LONGTEXT NOT NULL) ENGINE=CSV SELECT REPEAT('x', 900000) x;
CREATE TABLE a.quiet (n INT) ENGINE=MyISAM SELECT 1 n; CREATE TABLE a.heap (n INT) ENGINE=MEMORY SELECT 1 n;
CREATE TABLE b.hits (n INT PRIMARY KEY) ENGINE=MyISAM SELECT 1 n;"""
PAUSING = """#!/bin/bash
set -o pipefail
case "$*" in *--quick*) script=$(cat) ;; *) exec {real} "$@" ;; esac
case $script in *"CONSISTENT SNAPSHOT"*) cd {folder} ;; *) exec {real} "$@" <<<"$script" ;; esac
{real} "$@" <<<"$script" | {{ head -c 200000; MYSQL_PWD=$(cat word) {real} -uroot <during >&2; cat; }}
"""


def back_up_during(site: LoggedSite, sql: str, *options: str, status: int = 5) -> str:
    """`sql` runs after the dump's snapshot, and before any table but `a.first` is read without a lock."""
    folder, path = site.tool.folder, site.tool.environment["PATH"]
    client = "mariadb"
    if isinstance(site.server, MySQL):
        client, path = "mysql", f"{site.server.path}:/usr/bin:/bin"
    (folder / "during").write_text(sql)
    (folder / client).write_text(PAUSING.format(folder=folder, real=shutil.which(client, path=path)))
    (folder / client).chmod(0o755)
    via = shlex.join([*site.server.prefix, f"PATH={folder}:{path}"])
    options = options or ("--table-lock-seconds", "0")
    return " ".join(site.tool.said("backup", *site.flags, "--via", via, *options, status=status).split())


def named(text: str) -> set[str]:
    return set(re.findall(r"table (\S+) may differ", text))


@pytest.mark.parametrize("mysql", FLAVOURS)
def test_only_the_table_that_was_written_during_the_dump_is_in_doubt(mysql: bool) -> None:
    with logged_site("--binlog-format=ROW", mysql=mysql) as site:
        idle = "CREATE TABLE IF NOT EXISTS a.t (n INT); CREATE USER IF NOT EXISTS app;"
        idle += "GRANT SELECT ON a.* TO app"
        site.sql(TABLES + idle)
        output = back_up_during(
            site, f"INSERT INTO b.hits VALUES (2); DELETE FROM b.hits WHERE n = 1; {idle}"
        )
        assert "unless written during the dump" in output
        tables = ("a.t", "a.quiet", "a.heap", "b.hits")
        site.sql("".join(f"INSERT INTO {table} (n) VALUES (3);" for table in tables))
        at = ("--at", moment())
        site.sql("DROP DATABASE a; DROP DATABASE b")

        assert named(site.refusal(*at)) == {"b.hits"}
        site.said("restore", *at, "--database", "a", "--dry-run")
        assert named(site.said("restore", *at, "--force", "--yes", status=5)) == {"b.hits"}

        assert [site.numbers(table) for table in tables] == ["1,3", "1,3", "1,3", "2,3"]


@pytest.mark.parametrize("mysql", FLAVOURS)
def test_a_table_that_was_locked_is_not_in_doubt(mysql: bool) -> None:
    with logged_site("--binlog-format=ROW", mysql=mysql) as site:
        site.sql(f"{TABLES} CREATE TABLE a.large (x LONGTEXT) SELECT REPEAT('x', 900000) x")
        back_up_during(site, "UPDATE b.hits SET n = 2", "--table-lock-seconds", "600", status=0)
        at = ("--at", moment())
        site.sql("DROP DATABASE b")

        site.said("restore", *at, "--database", "b", "--yes")

        assert site.numbers("b.hits") == "2"


@pytest.mark.long
@pytest.mark.parametrize("mysql", FLAVOURS)
def test_an_error_in_another_table_is_not_overlooked(mysql: bool) -> None:
    with logged_site("--binlog-format=ROW", mysql=mysql) as site:
        site.sql(TABLES)
        back_up_during(site, "INSERT INTO b.hits VALUES (2)")
        site.sql("SET sql_log_bin = 0; INSERT INTO a.t VALUES (2, ''); SET sql_log_bin = 1; DELETE FROM a.t")
        assert "error 1032" in site.refusal("--at", moment(), "--database", "a")


@pytest.mark.long
def test_an_older_base_without_the_doubt_is_preferred_and_doctor_names_the_table() -> None:
    with logged_site("--binlog-format=ROW") as site:
        site.sql(TABLES)
        older = site.json("backup")["snapshot"][:8]
        back_up_during(site, "INSERT INTO b.hits VALUES (2)")
        plan = ("restore", "--at", moment(), "--dry-run")

        assert f"load backup {older}" in site.said(*plan)
        assert f"load backup {older}" not in site.said(*plan, "--database", "a")
        (site.tool.folder / "home").rename(site.tool.folder / "earlier")
        store = {
            name: site.tool.environment[name] for name in ("HASTEWARD_BACKUPS_PATH", "RESTIC_PASSWORD_FILE")
        }
        report = Machine(site.tool.folder).run("hasteward", "doctor", *site.flags, **store).stdout
        assert "b.hits may need --force" in " ".join(report.split())


@pytest.mark.long
@pytest.mark.parametrize("mysql", FLAVOURS)
def test_statements_spread_a_doubt_through_triggers_and_views(mysql: bool) -> None:
    with logged_site("--binlog-format=MIXED", mysql=mysql) as site:
        site.sql(
            f"{TABLES} USE b; CREATE VIEW v AS SELECT * FROM hits; CREATE TABLE visits LIKE hits;"
            " CREATE TRIGGER g AFTER INSERT ON visits FOR EACH ROW INSERT INTO hits VALUES (NEW.n);"
            " CREATE TABLE half LIKE hits"
        )
        back_up_during(site, "INSERT INTO b.visits VALUES (2)")
        with pytest.raises(AssertionError, match="Duplicate"):
            site.sql("INSERT INTO b.half VALUES (1), (1)")
        site.sql(
            "SET binlog_format = STATEMENT; INSERT INTO b.t SELECT COUNT(*), '' FROM b.v;"
            " INSERT INTO a.t VALUES (2, '')"
        )
        at = ("--at", moment())

        assert named(site.refusal(*at)) == {"b.visits", "b.hits", "b.t", "b.half"}
        site.said("restore", *at, "--database", "a", "--as", "c", "--yes")
        assert site.numbers("c.t") == "1,2"


def test_other_values_stay_in_doubt_in_the_recovered_snapshot() -> None:
    with logged_site("--binlog-format=ROW") as site:
        site.said("backup")
        site.sql(
            "USE a; CREATE TABLE people SELECT 1 n;"
            " ALTER TABLE people ADD u CHAR(36) DEFAULT (UUID()) UNIQUE;"
            " CREATE TABLE bills SELECT * FROM people;"
            " ALTER TABLE bills ADD FOREIGN KEY (u) REFERENCES people (u);"
            " INSERT INTO bills SELECT 2, u FROM people;"
            " UPDATE people SET n = 5; RENAME TABLE people TO clients;"
            " ALTER TABLE t ADD at DATETIME(6) DEFAULT NOW(6)"
        )
        site.said("restore", "--at", moment(), "--database", "a", "--table", "t", "--as", "t2", "--yes")
        assert site.sql("SELECT * FROM a.t2") == site.sql("SELECT * FROM a.t")

        (recovered,) = site.tool.json("get", "backups", "--type", "recovered")["backups"]
        again = ("--snapshot", recovered["id"], "--database", "a", "--as", "c")
        replacing = ("--snapshot", recovered["id"], "--database", "a", "--table", "bills", "--replace-table")
        assert named(site.refusal(*replacing)) == {"a.bills"}
        site.tool.environment["HASTEWARD_FORCE"] = "true"
        assert named(site.refusal(*again)) == {"a.clients", "a.bills"}
        assert "filled u by UUID()" in site.said("restore", *again, "--force", "--yes")
        assert site.numbers("c.bills") == "1,2"


@pytest.mark.long
@pytest.mark.parametrize("mysql", FLAVOURS)
def test_a_restart_empties_memory_tables(mysql: bool) -> None:
    with logged_site(mysql=mysql) as site:
        site.sql(f"{TABLES} CREATE TABLE a.used (n INT) ENGINE=MEMORY SELECT 1 n")
        site.said("backup")
        site.restart(*LOGGING)
        site.sql("INSERT INTO a.used VALUES (2)")
        site.said("restore", "--at", moment(), "--database", "a", "--as", "c", "--yes")
        assert (site.numbers("c.heap"), site.numbers("c.used")) == ("NULL", "2")


@pytest.mark.long
@pytest.mark.parametrize("mysql", FLAVOURS)
def test_the_clock_of_the_client_does_not_choose_the_base(mysql: bool) -> None:
    def back_up(minutes_behind: int) -> None:
        program = EarlierClock(timedelta(minutes=minutes_behind)).program()
        assert site.tool.shell(shlex.join([*program, "backup", *site.flags])).returncode == 0

    with logged_site(mysql=mysql) as site:
        back_up(3)
        at = moment()
        site.sql("UPDATE a.t SET n = 2")
        back_up(2)
        site.said("restore", "--at", at, "--database", "a", "--as", "c", "--yes")
        assert site.numbers("c.t") == "1"


@pytest.mark.long
def test_a_doubt_follows_the_cascades_of_a_schema_that_was_dropped() -> None:
    with logged_site("--binlog-format=MIXED") as site:
        site.sql("USE a; CREATE TABLE items (n INT, FOREIGN KEY (n) REFERENCES t (n) ON DELETE CASCADE)")
        site.said("backup")
        site.sql("SET binlog_format = STATEMENT; DELETE FROM a.t WHERE UUID() <> x")
        at = moment()
        site.sql("DROP DATABASE a")

        assert named(site.said("restore", "--at", at, "--force", "--yes")) == {"a.t", "a.items"}


@pytest.mark.parametrize("mysql", FLAVOURS)
def test_statements_that_may_replay_to_other_values_are_found_in_the_backups_definitions(mysql: bool) -> None:
    with logged_site("--binlog-format=MIXED", mysql=mysql) as site:
        site.sql(
            """CREATE TABLE a.weeks (day DATE, week INT); CREATE TABLE a.users (n INT PRIMARY KEY) SELECT 1 n;
            CREATE TRIGGER a.week BEFORE INSERT ON a.weeks FOR EACH ROW SET NEW.week = WEEK(NEW.day);
            CREATE TABLE a.posts (n INT, x TEXT, FOREIGN KEY (n) REFERENCES a.users (n) ON DELETE CASCADE);
            CREATE TRIGGER a.audit AFTER DELETE ON a.posts FOR EACH ROW SET @deleter = USER();
            CREATE TABLE b.tokens (n INT, u CHAR(36) DEFAULT (UUID()));
            CREATE TABLE b.notes (n INT, x CHAR(9) DEFAULT 'UUID()')"""
        )
        site.said("backup")
        site.sql(
            """SET default_week_format = 3; INSERT INTO a.weeks (day) VALUES ('2027-01-02');
            DELETE FROM a.users; UPDATE a.t SET n = n / 2; INSERT INTO b.notes (n) VALUES (1);
            SET binlog_format = STATEMENT; INSERT INTO b.tokens (n) VALUES (1)"""
        )
        at = ("--at", moment())

        assert named(site.refusal(*at)) == {"a.weeks"}
        _plan, error = site.refusal(*at, "--database", "b").split("the recovery is not exact")
        assert named(error) == {"b.tokens"}
