# ruff: noqa: S608 - statements of the tests
"""The binary logs in the repository bring a lost server back, and serve after a purge."""

from __future__ import annotations

import re
import shlex
import shutil
from collections.abc import Iterator

import pytest

from tests.engines.sql.mysql.support.binlog_kit import LOGGING, LoggedSite, logged_site, moment
from tests.engines.sql.mysql.support.mysql_kit import needs_mysql

pytestmark = [pytest.mark.servers, pytest.mark.timeout(600)]

BOTH = [pytest.param(False, id="mariadb"), pytest.param(True, id="mysql", marks=needs_mysql)]


@pytest.fixture
def site() -> Iterator[LoggedSite]:
    with logged_site("--binlog-format=ROW") as made:
        made.said("backup")
        yield made


def insert(site: LoggedSite, *numbers: int) -> None:
    site.sql("".join(f"INSERT INTO a.t VALUES ({number}, 'canary');" for number in numbers))


@pytest.mark.parametrize("mysql", BOTH)
def test_an_empty_replacement_gets_the_last_saved_transaction(mysql: bool) -> None:
    with logged_site(mysql=mysql) as site:
        assert "this server has none" in site.save_logs(status=21)
        site.said("backup")
        insert(site, 2)
        site.save_logs()
        site.sql("FLUSH BINARY LOGS; CREATE DATABASE c; CREATE TABLE c.t SELECT * FROM a.t")
        insert(site, 3)
        logs_before = site.sql("SHOW BINARY LOGS")
        site.save_logs()
        assert "nothing new" in site.save_logs()
        assert site.sql("SHOW BINARY LOGS") == logs_before
        insert(site, 4)

        site.replace_server(*LOGGING)
        for _ in range(2):
            text = site.save_logs("--restart-chain", status=5)
            assert re.search("the saved logs end at .* another server.* --at latest", text)
        assert len(site.backups()) == 1
        assert "the saved logs have commits that backup" in site.said("restore", "--dry-run", status=21)
        # The application creates its tables again, and the nightly job does not know of the loss.
        site.sql("CREATE DATABASE a; CREATE TABLE a.t (n INT PRIMARY KEY, x TEXT)")
        site.said("backup")
        assert len(site.backups()) == 2
        site.save_logs("--restart-chain", status=5)

        assert "the saved logs end at" in site.said("restore", "--at", "latest", "--yes")
        assert (site.numbers(), site.numbers("c.t")) == ("1,2,3", "1,2")

        # The replacement has the data now, so a backup follows by itself and starts a chain.
        assert "new ones are saved" in site.save_logs("--restart-chain", status=5)
        insert(site, 4)
        site.save_logs("--restart-chain")
        site.replace_server()
        site.said("restore", "--at", "latest", "--yes")
        assert site.numbers() == "1,2,3,4"


@pytest.mark.parametrize("mysql", BOTH)
def test_many_files_cost_as_many_logins_and_starts_of_restic_as_a_few(mysql: bool) -> None:
    with logged_site(mysql=mysql) as site:
        starts = site.watch_restic()
        site.said("backup")
        site.save_logs()

        def cost_of_saving(numbers: range) -> tuple[int, int]:
            site.sql("".join(f"INSERT INTO a.t VALUES ({n}, ''); FLUSH BINARY LOGS;" for n in numbers))
            starts.write_text("")
            before = site.connections()
            site.save_logs()
            return len(starts.read_text().splitlines()), site.connections() - before

        few_starts, few_logins = cost_of_saving(range(2, 5))
        many_starts, many_logins = cost_of_saving(range(5, 41))
        assert many_starts == few_starts
        # Two runs can differ by a question, but not by one for each file.
        assert many_logins <= few_logins + 2
        site.replace_server()
        site.said("restore", "--at", "latest", "--yes")
        assert site.numbers() == ",".join(map(str, range(1, 41)))
        assert len(re.findall(r"dump .*/logs\b", starts.read_text())) == 1


@pytest.mark.skipif(not shutil.which("strace"), reason="needs strace")
@pytest.mark.parametrize("mysql", BOTH)
def test_many_files_are_saved_and_searched_with_as_many_processes_as_a_few(mysql: bool) -> None:
    with logged_site("--binlog-format=ROW", mysql=mysql) as site:
        site.said("backup")
        site.save_logs()
        forks = site.watch_forks()

        def processes(*argv: str) -> tuple[int, str]:
            forks.write_text("")
            text = site.said(*argv)
            return len(forks.read_text().splitlines()), text

        def cost_of(files: int, listed: int) -> tuple[int, int]:
            site.sql("FLUSH BINARY LOGS")
            site.save_logs()
            site.purge()  # The search goes on into the repository.
            site.sql("UPDATE a.t SET x = UUID(); FLUSH BINARY LOGS;" * files)
            saving, _ = processes("backup", "--method", "logs")
            searching, changes = processes("get", "changes", "--min-rows", "1")
            assert changes.count("UPDATE a.t") == listed
            return saving, searching

        few_saving, few_searching = cost_of(3, listed=3)
        many_saving, many_searching = cost_of(100, listed=103)
        # Two runs can differ by a question, but not by a process for each file.
        assert many_saving <= few_saving + 40
        assert many_searching <= few_searching + 40


def test_without_perl_many_files_still_cost_few_logins(site: LoggedSite) -> None:
    broken = site.tool.folder / "perl"
    broken.write_text("#!/bin/sh\nexit 127\n")
    broken.chmod(0o755)
    site.watcher = ("env", f"PATH={site.tool.folder}:/usr/bin:/bin")
    site.sql("UPDATE a.t SET x = UUID(); FLUSH BINARY LOGS;" * 40)
    before = site.connections()
    assert site.said("get", "changes", "--min-rows", "1").count("UPDATE a.t") == 40
    assert site.connections() - before < 20


def test_moments_and_changes_come_from_the_repository_after_a_purge_and_without_a_server(
    site: LoggedSite,
) -> None:
    insert(site, 2)
    between = moment()
    insert(site, 3)
    site.sql("DELETE FROM a.t")
    accident = site.gtid
    site.sql("FLUSH BINARY LOGS")
    site.save_logs()
    site.purge()
    site.sql("INSERT INTO a.t VALUES (9, ''); DROP TABLE b.t")
    drop = site.gtid

    # The first accident is only in the repository, and the second only on the server.
    changes = site.said("get", "changes", "--min-rows", "1")
    assert re.search(f"{accident} .* DELETE a.t 3 {drop} .* DROP TABLE b.t", changes)
    site.said("restore", "--before", drop, "--database", "a", "--as", "joined", "--yes")
    assert site.numbers("joined.t") == "9"
    rows = site.json("diff", "--rows", "--database", "a", "--at", between)
    assert rows["databases"][0]["tables"][0]["counts"]["missing"] == 2
    assert "verified" in site.said("verify", "--method", "native")

    site.server.stop()
    changes = site.said("get", "changes", "--min-rows", "1")
    assert accident in changes
    assert "DROP" not in changes
    assert "the saved logs end at" in site.said("restore", "--at", moment(), "--keep-server", status=21)
    kept = site.json("restore", "--before", accident, "--keep-server", "--yes")["recovery"]
    try:
        assert site.ask(kept["connect"], "SELECT GROUP_CONCAT(n) FROM a.t") == "1,2,3"
    finally:
        site.said("discard", kept["server"], "--yes")


def test_another_host_takes_the_place_of_a_lost_one_from_a_read_only_copy(site: LoggedSite) -> None:
    insert(site, 2)
    site.save_logs()
    lost = f"here/{site.name}"
    site.replace_server()
    site.name = "successor"
    repository = str(site.tool.repository)
    restore = (
        "restore",
        "--at",
        "latest",
        "--from-cluster",
        lost,
        "--original-is-gone",
        "--yes",
        *site.flags,
    )
    read_only = ("bwrap", "--dev-bind", "/", "/", "--ro-bind", repository, repository)
    done = site.tool.shell(shlex.join((*read_only, "hasteward", *restore)))
    assert done.returncode == 0, done.stdout
    assert "the repository is read-only" in done.stdout
    assert (site.numbers(), site.scratch_folders) == ("1,2", [])


def test_logs_that_do_not_replay_are_cured_by_a_backup(site: LoggedSite) -> None:
    site.sql("SET sql_log_bin = 0; CREATE TABLE a.hidden (n INT); SET sql_log_bin = 1")
    site.sql("INSERT INTO a.hidden VALUES (1)")
    site.save_logs()
    text = site.said("verify", "--replay-logs", status=22)
    assert re.search("nothing differs .* do not replay: .* error 1146 .* next: hasteward backup", text)

    site.said("backup")
    insert(site, 2)
    site.save_logs()
    site.said("verify", "--method", "native")
    # The record of the replay is not taken for a comparison of the second dump.
    assert [backup["verdict"] for backup in site.backups()] == [None, "verified"]


def test_a_recovery_warns_of_a_base_that_has_failed_its_test_until_it_passes(site: LoggedSite) -> None:
    site.sql("CREATE TABLE a.large SELECT md5(seq) FROM a.seq_1_to_20000")
    base = site.json("backup")["snapshot"]
    warning = f"snapshot {base[:8]} has failed its restore test"
    pack = max((site.tool.repository / "data").glob("*/*"), key=lambda file: file.stat().st_size)
    whole = pack.read_bytes()
    insert(site, 2)
    site.save_logs()
    recovery = ("restore", "--at", "latest", "--database", "a", "--as", "copy", "--dry-run")

    pack.chmod(0o600)
    pack.write_bytes(whole[:1000] + bytes([whole[1000] ^ 0xFF]) + whole[1001:])
    site.said("verify", status=22)
    pack.write_bytes(whole)
    assert warning in site.said(*recovery)

    site.said("verify")
    assert warning not in site.said(*recovery)


@pytest.mark.parametrize("mysql", BOTH)
def test_scratch_servers_start_below_a_tmpdir_that_is_too_long_for_a_socket(mysql: bool) -> None:
    with logged_site(mysql=mysql) as site:
        (folder := site.tool.folder / "tmp" / ("x" * 100)).mkdir()
        folder.chmod(0o1777)
        site.tool.environment["TMPDIR"] = str(folder)
        site.said("backup")
        insert(site, 2)
        site.save_logs()

        assert "verified" in site.said("verify", "--replay-logs")
        assert list(folder.iterdir()) == []


@needs_mysql
def test_a_missing_plugin_is_no_verdict_on_the_logs() -> None:
    with logged_site(mysql=True) as site:
        site.said("backup")
        site.sql("CREATE TABLE a.sink (n INT) ENGINE=BLACKHOLE")
        site.save_logs()

        text = site.said("verify", "--method", "native", "--scratch-setting", "blackhole=OFF", status=4)

        assert ("error 1286" in text, "hasteward backup" in text) == (True, False)
