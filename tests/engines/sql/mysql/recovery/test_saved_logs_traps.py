# ruff: noqa: S608 - statements of the tests
"""Each way in which saved logs could get a hole is detected, and no recovery goes into one."""

from __future__ import annotations

import os
import re
import shlex
import shutil
import subprocess
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from local_servers import mariadb_11_8

from tests.engines.sql.mysql.support.binlog_kit import CONTENT, LOGGING, LoggedSite, logged_site, moment
from tests.engines.sql.mysql.support.mysql_kit import needs_mysql
from tests.engines.standalone.support.standalone_kit import idle_after

pytestmark = [pytest.mark.servers, pytest.mark.timeout(900)]

BOTH = [
    pytest.param(False, id="mariadb"),
    pytest.param(True, id="mysql", marks=[needs_mysql, pytest.mark.long]),
]


@pytest.fixture
def site() -> Iterator[LoggedSite]:
    with logged_site() as made:
        made.said("backup")
        yield made


def insert(site: LoggedSite, *numbers: int) -> None:
    site.sql("".join(f"INSERT INTO a.t VALUES ({number}, 'canary');" for number in numbers))


def logs_data(site: LoggedSite, *argv: str, status: int = 0) -> dict[str, Any]:
    return site.tool.answer("backup", "--method", "logs", *argv, *site.flags, status=status)["data"]["logs"]


def planned(site: LoggedSite, *argv: str) -> str:
    return site.said("restore", *argv, "--dry-run")


def test_a_reset_log_that_repeats_file_offset_and_gtid_is_a_break(site: LoggedSite) -> None:
    site.sql("RESET MASTER")
    site.said("backup")
    first_base = site.backups()[0]["id"]
    insert(site, 2)
    site.save_logs()
    end = site.sql("SHOW MASTER STATUS"), site.gtid
    site.sql("RESET MASTER")
    insert(site, 3)
    assert (site.sql("SHOW MASTER STATUS"), site.gtid) == end
    in_the_hole = moment()

    assert re.search("the saved logs end at .* UTC: log.000001 was replaced", site.save_logs(status=5))
    assert "the saved logs end at" in site.refusal("--at", in_the_hole)
    logs = logs_data(site, "--restart-chain", status=5)
    assert logs["backup"] == site.backups()[0]["id"]
    assert logs["until"]
    site.save_logs()
    assert re.search("the saved logs end at .* after the next backup", site.refusal("--at", in_the_hole))
    assert "replay 1 transaction of the saved" in planned(site, "--at", "latest", "--snapshot", first_base)

    # A second break within the hour is reported, but gets no backup.
    site.sql("RESET MASTER")
    insert(site, 4)
    assert logs_data(site, "--restart-chain", status=5)["backup"] == ""


@pytest.mark.parametrize("mysql", BOTH)
def test_a_restart_continues_the_chain_and_a_crash_also_asks_for_a_backup(mysql: bool) -> None:
    with logged_site(mysql=mysql) as site:
        site.said("backup")
        site.save_logs()
        site.restart(*LOGGING)
        insert(site, 2)
        assert logs_data(site, "--restart-chain") | {"until": ""} == {
            "until": "",
            "pieces": 1,
            "broken": None,
            "hasCrashed": False,
            "backup": "",
            "lostAt": "",
        }
        site.sql("FLUSH ENGINE LOGS")
        site.restart(*LOGGING, crash=True)
        logs = logs_data(site, "--restart-chain")
        assert (bool(logs["backup"]), logs["hasCrashed"], logs["broken"]) == (True, False, None)

        # The next backup is not due for an hour.
        site.restart(*LOGGING, crash=True)
        assert "the server has crashed" in site.save_logs("--restart-chain")
        assert len(site.backups()) == 2


def test_a_server_that_has_lost_saved_transactions_gets_no_backup_by_itself(site: LoggedSite) -> None:
    """The volume comes back from an older copy, so the server has its identity and most of its log."""
    data = site.server.folder / "data"
    site.sql("SHUTDOWN")
    assert site.server.process is not None
    site.server.process.wait()
    shutil.copytree(data, data.with_name("copy"))
    site.restart(*LOGGING, crash=True)
    insert(site, 2, 3)
    site.save_logs()
    site.server.stop()
    shutil.rmtree(data)
    data.with_name("copy").rename(data)
    site.restart(*LOGGING, crash=True)

    text = site.save_logs("--restart-chain", status=5)
    assert re.search("logs lack what was saved of log.000002.* --at latest --snapshot", text)
    assert len(site.backups()) == 1
    site.said("restore", "--at", "latest", "--yes")
    assert site.numbers() == "1,2,3"


def test_a_file_that_a_crash_has_truncated_is_a_break(site: LoggedSite) -> None:
    log = site.server.folder / "data" / "log.000001"
    size = log.stat().st_size
    insert(site, 2, 3)
    site.save_logs()
    site.sql("FLUSH ENGINE LOGS")
    site.server.stop()
    os.truncate(log, size)
    site.restart(*LOGGING, crash=True)
    insert(site, 4, 5)
    assert "logs lack what was saved of log.000001" in site.save_logs(status=5)


@pytest.mark.parametrize("mysql", BOTH)
def test_logs_that_were_purged_before_they_were_saved_are_a_break(mysql: bool) -> None:
    with logged_site(mysql=mysql) as site:
        site.said("backup")
        site.save_logs()
        insert(site, 2)
        site.sql("FLUSH BINARY LOGS")
        site.purge()
        broken = logs_data(site, status=5)["broken"]
        assert "was purged before its end was saved" in broken["reason"]
        assert broken["hasData"]
        # A backup by hand ends the break.
        site.said("backup")
        assert logs_data(site)["broken"] is None


def test_a_purge_that_takes_no_unsaved_transaction_is_no_break(site: LoggedSite) -> None:
    insert(site, 2)
    site.save_logs()
    site.sql("FLUSH BINARY LOGS")
    site.purge()
    insert(site, 3)
    assert "started again" not in planned(site, "--at", moment())

    data = logs_data(site)
    assert data["broken"] is None
    assert "crash" not in site.save_logs()

    site.replace_server()
    assert "started again" not in site.said("restore", "--at", "latest", "--yes")
    assert site.numbers() == "1,2,3"


def test_the_purged_transaction_of_a_deleted_domain_is_a_break(site: LoggedSite) -> None:
    site.save_logs()
    site.sql("SET gtid_domain_id = 5; INSERT INTO a.t VALUES (2, ''); FLUSH BINARY LOGS")
    site.purge()
    site.sql("FLUSH BINARY LOGS DELETE_DOMAIN_ID = (5)")
    site.purge()

    assert logs_data(site, status=5)["broken"]


def test_the_same_gtids_after_a_reset_are_no_evidence_that_a_purge_took_nothing(site: LoggedSite) -> None:
    site.save_logs()
    saved = site.gtid
    moment()
    site.sql(f"RESET MASTER; SET gtid_seq_no = {saved.split('-')[2]}; INSERT INTO a.t VALUES (2, '')")
    site.sql("FLUSH BINARY LOGS")
    site.purge()

    assert logs_data(site, status=5)["broken"]


@pytest.mark.parametrize(
    ("options", "cause"),
    [
        pytest.param((*LOGGING, "--binlog-ignore-db=a"), "filtered by binlog_ignore_db", id="filtered"),
        pytest.param((), "writes no binary log", id="off", marks=pytest.mark.long),
    ],
)
def test_a_time_without_a_whole_log_stays_a_break(
    site: LoggedSite, options: tuple[str, ...], cause: str
) -> None:
    site.save_logs()
    site.restart(*options)
    site.sql("USE a; INSERT INTO t VALUES (2, '')")
    assert cause in site.save_logs("--restart-chain", status=5)
    site.restart(*LOGGING)
    assert cause in site.save_logs(status=5)
    assert "the saved logs end at" in planned(site, "--at", "latest")


def test_another_server_with_data_starts_no_chain_and_is_not_overwritten(site: LoggedSite) -> None:
    """A promoted replica and a replacement that the application has filled look alike."""
    insert(site, 2)
    site.save_logs()
    site.replace_server(*LOGGING)
    site.sql(CONTENT)
    assert "they are of another server" in site.save_logs("--restart-chain", status=5)
    assert len(site.backups()) == 1
    hint = re.search(r"--at latest --snapshot (\w+)", site.refusal("--at", "latest"))
    assert hint
    site.said("restore", "--at", "latest", "--snapshot", hint[1], "--yes")
    assert site.numbers() == "1,2"


def test_a_backup_after_the_last_log_run_is_the_latest(site: LoggedSite) -> None:
    site.save_logs()
    insert(site, 2)
    site.said("backup")
    site.replace_server(*LOGGING)
    assert "is newer than the saved logs" in site.said("restore", "--at", "latest", "--yes")
    assert site.numbers() == "1,2"


def test_a_piece_that_the_repository_has_lost_is_a_break_and_is_not_crossed(site: LoggedSite) -> None:
    insert(site, 2)
    site.sql("FLUSH BINARY LOGS")
    moment()  # Saved logs cover whole seconds, so the row's second must be over.
    site.save_logs()
    before_the_hole = moment()
    for number in (3, 4):
        site.purge()  # A new piece begins.
        insert(site, number)
        site.sql("FLUSH BINARY LOGS")
        site.save_logs()
    site.restic("forget", site.pieces()[-2]["id"])
    assert "the repository has lost" in site.save_logs(status=5)
    site.replace_server(*LOGGING)
    last = re.search("the last moment that can be recovered is (.*? UTC)", site.refusal("--at", "latest"))
    assert last
    assert "has lost a piece" in site.refusal("--at", before_the_hole)
    assert "replay 1 transaction" in planned(site, "--at", last[1])


def test_what_the_backups_leave_out_is_saved_only_if_it_is_named() -> None:
    with logged_site("--binlog-format=ROW") as site:
        site.said("backup", "--exclude-database", "b", "--exclude-table-data", "a.secret")
        assert "--logs-may-contain b --logs-may-contain a.secret" in site.save_logs(status=21)
        assert "leave out a.secret," in site.save_logs("--logs-may-contain", "b", status=21)
        assert site.pieces() == []
        site.save_logs("--logs-may-contain", "b", "--logs-may-contain", "a.secret")

        site.said("backup")
        site.save_logs()
        assert "leave out b," in site.save_logs("--database", "a", status=21)


def test_a_run_waits_for_no_lock_and_two_runs_may_overlap(site: LoggedSite) -> None:
    insert(site, 2)
    with idle_after("LOCK TABLES a.t WRITE", "mariadb", site.server.socket) as session:
        runs = [site.tool.start("backup", "--method", "logs", *site.flags) for _ in range(2)]
        assert [run.wait() for run in runs] == [0, 0]
        session.communicate()
    with idle_after("FLUSH TABLES WITH READ LOCK", "mariadb", site.server.socket) as session:
        site.save_logs()
        session.communicate()
    site.server.stop()
    assert "replay 1 transaction" in planned(site, "--at", "latest", "--keep-server")


def test_a_replica_that_has_stopped_is_saved_but_does_not_pass_for_idle(site: LoggedSite) -> None:
    site.sql("CHANGE MASTER TO MASTER_HOST = '127.0.0.1'")
    assert "replication from 127.0.0.1 is stopped" in site.save_logs(status=21)
    insert(site, 2)  # as after a promotion
    assert "RESET REPLICA ALL if it was promoted" in site.save_logs(status=21)
    pieces = site.pieces()

    site.sql("RESET REPLICA ALL")
    site.save_logs()
    assert site.pieces() == pieces
    site.replace_server()
    site.said("restore", "--at", "latest", "--yes")
    assert site.numbers() == "1,2"


def test_a_restore_is_saved_like_any_write(site: LoggedSite) -> None:
    insert(site, 2)
    site.save_logs()
    assert "the saved logs grow" in site.said("restore", "--database", "a", "--yes")
    insert(site, 3)
    site.save_logs()
    site.replace_server()
    site.said("restore", "--at", "latest", "--yes")
    assert site.numbers() == "1,3"


def test_pieces_are_cut_between_events_and_equal_the_servers_file(site: LoggedSite, tmp_path: Path) -> None:
    """One event is larger than the margin by which a piece is fetched beyond its size."""
    site.sql("SET GLOBAL binlog_format = ROW; CREATE TABLE a.blobs (b LONGBLOB); FLUSH BINARY LOGS")
    site.sql("".join(f"INSERT INTO a.blobs VALUES (REPEAT('{n}', 15000000));" for n in range(6)))
    site.sql("FLUSH BINARY LOGS")
    site.save_logs()
    first, second = (content for file, content in site.saved_files() if file == "log.000002")
    whole = (site.server.folder / "data" / "log.000002").read_bytes()
    assert 64 * 2**20 <= len(first) < len(whole)
    assert first + second[len(first) - len(whole) :] == whole

    # Each range is a log file that the database's own program reads.
    (tmp_path / "piece").write_bytes(second)
    subprocess.run(
        ["mariadb-binlog", "--no-defaults", "--verify-binlog-checksum", tmp_path / "piece"],
        check=True,
        stdout=subprocess.DEVNULL,
    )
    site.server.stop()
    assert "replay 7 transactions" in planned(site, "--at", "latest", "--keep-server")


@pytest.mark.long
def test_encrypted_logs_without_checksums_come_back_in_the_lost_servers_zone(tmp_path: Path) -> None:
    (tmp_path / "keys").write_text("1;" + "ab" * 32)
    keys = ("--plugin-load-add=file_key_management", f"--file-key-management-filename={tmp_path}/keys")
    options = (*keys, "--encrypt-binlog", "--binlog-checksum=NONE")
    # Of the servers that tools/setup installs, only 11.8 has its plugins.
    with mariadb_11_8(), logged_site(*options, zone="Asia/Kolkata") as site:
        site.tool.environment["HASTEWARD_PROGRAMS"] = site.tool.environment["PATH"].partition(":")[0]
        site.said("backup")
        site.save_logs()
        site.sql("CREATE TABLE a.times (at DATETIME); INSERT INTO a.times VALUES (NOW()); FLUSH BINARY LOGS")
        site.save_logs()
        insert(site, 2)
        site.save_logs()
        written = site.sql("SELECT * FROM a.times")
        site.server.box = ("env", "TZ=UTC")
        site.replace_server()
        site.said("restore", "--at", "latest", "--yes")
        assert (site.numbers(), site.sql("SELECT * FROM a.times")) == ("1,2", written)


def test_a_replacement_whose_restore_was_killed_gets_no_backup(site: LoggedSite) -> None:
    insert(site, 2)
    site.save_logs()
    site.replace_server(*LOGGING)
    site.sql("CREATE DATABASE a; CREATE TABLE a.t (n INT PRIMARY KEY); INSERT INTO a.t VALUES (9)")
    # The open transaction keeps the restore from replacing this schema.
    with idle_after("BEGIN; SELECT * FROM a.t", "mariadb", site.server.socket):
        restore = site.tool.start("restore", "--at", "latest", "--force", "--yes", *site.flags)
        while not site.sql("SHOW DATABASES LIKE 'b'"):
            assert restore.poll() is None, restore.communicate()
            time.sleep(0.05)
        restore.kill()
        restore.communicate()

    assert "making a backup" not in site.save_logs("--restart-chain", status=5)
    site.said("restore", "--at", "latest", "--yes")
    assert site.numbers() == "1,2"
    assert "new ones are saved" in site.save_logs("--restart-chain", status=5)


@needs_mysql
def test_a_switch_to_gtids_is_a_break_but_no_loss_of_data() -> None:
    with logged_site(mysql=True) as site:
        site.said("backup")
        insert(site, 2)
        site.save_logs()
        insert(site, 3)
        site.sql("SET GLOBAL enforce_gtid_consistency = ON")
        for mode in ("OFF_PERMISSIVE", "ON_PERMISSIVE", "ON"):
            site.sql(f"SET GLOBAL gtid_mode = {mode}")

        text = site.save_logs("--restart-chain", status=5)

        assert re.search("has transactions without GTIDs.* new ones are saved", text)
        site.save_logs()


@pytest.mark.parametrize("mysql", BOTH)
def test_a_replay_that_fails_names_the_time_up_to_which_a_lost_server_comes_back(mysql: bool) -> None:
    with logged_site("--binlog-format=ROW", mysql=mysql) as site:
        site.said("backup")
        insert(site, 2)
        site.sql("SET sql_log_bin = 0; CREATE TABLE a.unlogged (n INT PRIMARY KEY)")
        moment()
        site.sql("INSERT INTO a.unlogged VALUES (1)")
        moment()
        insert(site, 3)
        site.save_logs()
        site.replace_server(*LOGGING)

        (time_of_change,) = re.findall("--at '(.*?)'", site.refusal("--at", "latest"))

        site.said("restore", "--at", time_of_change, "--yes")
        assert site.numbers() == "1,2"


def test_the_changes_after_a_break_are_listed_and_not_taken_for_saved_ones(site: LoggedSite) -> None:
    def drop(table: str) -> str:
        site.sql(f"CREATE TABLE a.{table} (n INT); DROP TABLE a.{table}")
        return site.gtid

    def listed(*argv: str) -> list[str]:
        return [change["subject"] for change in site.json("get", "changes", *argv)["changes"]]

    saved = drop("saved")
    site.save_logs()
    after_the_end = moment()
    drop("purged")
    site.sql("FLUSH BINARY LOGS")
    site.purge()
    newest = drop("newest")

    assert listed() == ["a.saved", "a.newest"]
    assert listed("--since", after_the_end) == ["a.newest"]
    assert "do not continue the saved ones" in site.said("get", "changes")
    assert re.search(f"{newest} .* after a break.* --at ", site.refusal("--before", newest))
    assert "of the saved binary logs" in planned(site, "--before", saved)

    # The server issues the id of the saved drop again.
    site.sql("RESET MASTER; CREATE TABLE a.again (n INT)")
    site.sql(f"SET gtid_seq_no = {saved.split('-')[2]}; DROP TABLE a.again")
    assert site.gtid == saved
    assert listed() == ["a.saved", "a.again"]
    assert "2 transactions have the id" in site.refusal("--before", saved)

    site.restart()
    assert "the server's own logs may be missing" in site.said("get", "changes")


def test_after_a_break_all_drops_are_listed_and_the_suggested_restore_runs(site: LoggedSite) -> None:
    def drop(table: str) -> str:
        site.sql(f"CREATE TABLE a.{table} (n INT); DROP TABLE a.{table}")
        return site.gtid

    def listed() -> list[str]:
        return [change["subject"] for change in site.json("get", "changes")["changes"]]

    def run_suggestion() -> str:
        """Run the first `next:` as it is printed, and return it."""
        lines = site.tool.said("get", "changes", *site.flags).splitlines()
        command = next(line for line in lines if line.startswith("next: "))
        site.tool.said(*shlex.split(command)[2:])
        return command

    saved = drop("saved")
    site.save_logs()
    drop("purged")
    site.sql("FLUSH BINARY LOGS")
    site.purge()
    drop("unreachable")
    assert f"--before {saved} " in run_suggestion()

    moment()
    site.said("backup")
    assert listed() == ["a.saved", "a.unreachable"]
    assert f"--before {saved} " in run_suggestion()

    site.save_logs(status=5)
    assert listed() == ["a.unreachable"]
    assert "hasteward get backups" in run_suggestion()
    newest = drop("newest")
    assert f"--before {newest} " in run_suggestion()


def test_an_id_that_the_server_has_issued_again_stays_ambiguous_after_a_backup(site: LoggedSite) -> None:
    site.sql("CREATE TABLE a.saved (n INT); DROP TABLE a.saved")
    saved = site.gtid
    site.save_logs()
    moment()
    site.sql("RESET MASTER; CREATE TABLE a.again (n INT)")
    site.sql(f"SET gtid_seq_no = {saved.split('-')[2]}; DROP TABLE a.again")
    site.said("backup")

    assert "2 transactions have the id" in site.refusal("--before", saved)
