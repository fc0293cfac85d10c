# ruff: noqa: S608 - statements of the tests
"""Logs that do not lead to the moment are refused, with the cause."""

from __future__ import annotations

import os
import re
import shlex
from collections.abc import Iterator

import pytest
from own_machine import Machine

from tests.engines.sql.mysql.support.binlog_kit import CONTENT, LOGGING, LoggedSite, logged_site, moment
from tests.engines.sql.mysql.support.mysql_kit import MySQL, needs_mysql

pytestmark = [pytest.mark.servers, pytest.mark.timeout(600)]


@pytest.fixture
def site() -> Iterator[LoggedSite]:
    with logged_site() as made:
        made.said("backup")
        yield made


def test_a_cut_damaged_or_missing_log_is_refused(site: LoggedSite) -> None:
    site.sql("INSERT INTO a.t VALUES (2, '')")
    early = moment()
    site.sql("".join(f"FLUSH BINARY LOGS; INSERT INTO a.t VALUES ({n}, 'canary');" for n in (3, 4)))
    events = [line.split("\t") for line in site.sql("SHOW BINLOG EVENTS IN 'log.000002'").splitlines()]
    starts, at = {event[2]: int(event[1]) for event in events}, ("--at", moment())
    log = site.server.folder / "data" / "log.000002"
    whole = log.read_bytes()
    for content, cause in (
        (whole[: starts["Gtid"]], "a file before log.000003 is missing or truncated"),
        (whole[: starts["Xid"]], "log.000002 is truncated inside transaction"),
        (whole[: starts["Xid"] - 9], "the server cannot read log.000002"),
        (whole.replace(b"canary", b"canard"), "log.000002 is damaged"),
    ):
        log.write_bytes(content)
        assert re.search(f"{cause}.*the nearest backup is", site.refusal(*at))
    log.unlink()
    assert "log.000002" in site.refusal(*at)
    assert "replay 1 transaction" in site.said("restore", "--at", early, "--dry-run")


def test_a_cut_active_log_and_one_that_the_index_lacks_are_refused(site: LoggedSite) -> None:
    site.sql("FLUSH BINARY LOGS; INSERT INTO a.t VALUES (2, '')")
    log, index = (site.server.folder / "data" / name for name in ("log.000002", "log.index"))
    size = log.stat().st_size
    site.sql("INSERT INTO a.t VALUES (3, '')")
    whole = log.read_bytes()
    os.truncate(log, size)
    assert "log.000002" in site.refusal()

    log.write_bytes(whole)
    site.sql("FLUSH BINARY LOGS")
    index.write_text(index.read_text().replace("./log.000002\n", ""))
    site.restart(*LOGGING)
    assert "a file before log.000003 is missing" in site.refusal()
    assert site.tool("verify", "--method", "native", *site.flags).returncode


def test_the_newest_usable_dump_is_taken_until_its_log_is_purged(site: LoggedSite) -> None:
    site.sql("FLUSH BINARY LOGS")
    site.said("backup", "--exclude-database", "b")
    site.sql("CREATE TABLE a.plain (n INT PRIMARY KEY) ENGINE=MyISAM")
    assert "replay 1 transaction" in site.said("restore", "--at", moment(), "--dry-run")

    with pytest.raises(AssertionError, match="Duplicate"):
        site.sql("INSERT INTO a.plain VALUES (1), (1)")
    assert "failed halfway with error 1062" in site.refusal()

    while "log.000001" in site.sql("PURGE BINARY LOGS TO 'log.000002'; SHOW BINARY LOGS"):
        moment()
    assert re.search(r"leaves out schemas.*was purged", site.refusal())


@pytest.mark.long
def test_the_suggested_backup_does_not_hold_the_accident(site: LoggedSite) -> None:
    rows = site.numbers()
    site.sql("FLUSH BINARY LOGS; TRUNCATE a.t")
    accident = site.gtid
    site.tool("backup", *site.flags)
    while "log.000001" in site.sql("PURGE BINARY LOGS TO 'log.000002'; SHOW BINARY LOGS"):
        moment()

    said = site.refusal("--before", accident)
    site.said("restore", "--snapshot", said.rpartition("--snapshot ")[2][:8], "--yes")

    assert f"holds {accident} already" in said
    assert "the window that `doctor` shows" in said
    assert site.numbers() == rows


def test_a_log_with_the_same_names_and_positions_is_not_taken_for_the_old_one(site: LoggedSite) -> None:
    anew = f"DROP DATABASE a; DROP DATABASE b; RESET MASTER; {CONTENT}; SHOW MASTER STATUS"
    position = site.sql(anew)
    site.said("backup")
    moment()
    assert site.sql(anew) == position
    assert "RESET MASTER" in site.refusal()
    site.sql("SET GLOBAL server_id = 8")
    assert "of another server" in site.refusal()


def test_a_server_that_does_not_log_everything_is_refused(site: LoggedSite) -> None:
    site.sql("SET GLOBAL binlog_format = STATEMENT")
    assert "binlog_format is STATEMENT" in site.refusal()
    assert "may replay differently" in site.said("restore", "--at", moment(), "--force", "--yes")
    site.sql("SET GLOBAL gtid_slave_pos = '5-1-1'")
    assert "set log_slave_updates" in site.refusal()
    site.restart(*LOGGING, "--binlog-ignore-db=b")
    assert "filtered by binlog_ignore_db" in site.refusal()
    site.restart()
    assert "set log_bin" in site.refusal()


def test_what_cannot_work_is_said_before_the_recovery(site: LoggedSite) -> None:
    site.sql("DROP DATABASE b; CREATE DATABASE c")
    at = ("--at", moment())
    assert "a schema that it had: a, c" in site.refusal(*at, "--database", "b", "--dry-run", status=3)
    assert "schema c exists" in site.refusal(*at, "--database", "a", "--as", "c", "--dry-run", status=3)
    assert "none from before that moment" in site.refusal("--at", "2020-01-01 10:00")
    assert "holds 0-7-1 already" in site.refusal("--before", "0-7-1")
    for unknown in ("0-7-999", "yesterday"):
        assert f"no transaction {unknown}" in site.refusal("--before", unknown)


@pytest.mark.long
def test_a_discard_replays_and_an_undo_needs_a_dump_from_before_its_restore(site: LoggedSite) -> None:
    site.said("restore", "--database", "b", "--yes")
    kept = site.sql(r"SHOW DATABASES LIKE 'hasteward\_old%'")
    swap = re.findall(r"GTID (\S+)\n.*RENAME TABLE `b`", site.sql("SHOW BINLOG EVENTS"))[0]
    assert re.search("in the middle of a restore.* which began at 2", site.refusal("--before", swap))
    site.sql("INSERT INTO a.t VALUES (2, ''); CREATE VIEW a.v AS SELECT 1")
    site.said("restore", "--database", "a", "--yes")
    site.sql("FLUSH BINARY LOGS")
    site.said("backup")
    site.said("discard", kept, "--yes")
    site.said("verify", "--method", "native")
    site.said("undo", "--yes")
    site.said("restore", "--at", moment(), "--database", "a", "--as", "undone", "--yes")
    assert site.numbers("undone.t") == "1,2"
    assert site.json("get", "changes")["changes"] == []
    site.sql(f"PURGE BINARY LOGS TO '{site.sql('SHOW MASTER STATUS').split()[0]}'")
    assert re.search(r"error 1146 .*hasteward_old_", site.refusal())


@pytest.mark.long
@pytest.mark.parametrize(
    ("unlogged", "logged", "error"),
    [
        ("TRUNCATE u", "INSERT INTO u VALUES ('canary')", 1062),
        ("INSERT INTO t VALUES (2, 'canary')", "SET binlog_format = ROW; DELETE FROM t", 1032),
        ("CREATE TABLE v LIKE u", "SET binlog_format = ROW; INSERT INTO v VALUES ('canary')", 1146),
    ],
)
def test_no_error_is_skipped_or_shows_a_row(site: LoggedSite, unlogged: str, logged: str, error: int) -> None:
    site.sql("CREATE TABLE a.u (x CHAR(9) PRIMARY KEY) SELECT 'canary' x")
    site.sql(f"USE a; SET sql_log_bin = 0; {unlogged}; SET sql_log_bin = 1; {logged}")
    assert f"the replay failed with error {error} " in site.refusal()


@pytest.mark.long
def test_doctor_names_the_window_or_the_missing_rights(site: LoggedSite) -> None:
    (site.tool.folder / "home").rename(site.tool.folder / "earlier")
    machine = Machine(site.tool.folder)
    store = {name: site.tool.environment[name] for name in ("HASTEWARD_BACKUPS_PATH", "RESTIC_PASSWORD_FILE")}
    assert "the binary logs" in machine.run("hasteward", "doctor", *site.flags, **store).stdout

    site.sql(
        "CREATE USER keeper@localhost; GRANT SELECT, SHOW VIEW, TRIGGER, EVENT ON *.* TO keeper@localhost"
    )
    keeper = (*site.flags[:-2], "--db-user", "keeper")
    report = machine.run("hasteward", "doctor", *keeper, **store).stdout
    site.sql(re.findall(r"GRANT BINLOG MONITOR.*?`localhost`", " ".join(report.split()))[0])
    site.tool.said("get", "changes", *keeper)


def test_too_little_space_is_refused(site: LoggedSite) -> None:
    small = f"bwrap --dev-bind / / --size 9000000 --perms 1777 --tmpfs {site.tool.folder}/tmp"
    words = shlex.join(["hasteward", "restore", "--at", moment(), "--dry-run", *site.flags])
    assert re.search(
        "free, but the recovery needs .* nearest backup", site.tool.shell(f"{small} {words}").stdout
    )


@pytest.mark.long
@needs_mysql
def test_a_missing_server_program_is_reported_before_the_confirmation() -> None:
    with logged_site(mysql=True) as site:
        site.said("backup")
        assert isinstance(site.server, MySQL)
        (site.server.path / "mysqld").unlink()

        assert "needs the programs of MySQL" in site.said("restore", "--at", moment(), "--dry-run", status=4)
