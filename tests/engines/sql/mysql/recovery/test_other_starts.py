"""A replay that fails from the newest backup starts again from another one."""

from __future__ import annotations

import re
from collections.abc import Iterator
from contextlib import contextmanager

import pytest

from tests.engines.sql.mysql.support.binlog_kit import LoggedSite, logged_site, moment
from tests.engines.sql.mysql.support.mysql_kit import needs_mysql
from tests.engines.standalone.support.standalone_kit import idle_after

pytestmark = [pytest.mark.servers, pytest.mark.timeout(900)]


def back_up(site: LoggedSite) -> str:
    snapshot = site.json("backup")["snapshot"][:8]
    site.save_logs()
    return snapshot


@contextmanager
def nightly_report(site: LoggedSite, number: int) -> Iterator[None]:
    """Hold a temporary table during the block, and copy its row into `b.t` afterwards."""
    begin = f"USE b; CREATE TEMPORARY TABLE sums (n INT); INSERT INTO sums VALUES ({number})"  # noqa: S608
    with idle_after(begin, "mariadb", site.server.socket) as session:
        yield
        moment()
        session.communicate(
            b"CREATE TEMPORARY TABLE more SELECT n FROM sums; INSERT INTO t SELECT n, '' FROM more;"
            b" DROP TABLE sums, more;"
        )
    assert str(number) in site.numbers("b.t")


def test_a_temporary_table_across_the_newest_backup_is_replayed_from_the_one_before() -> None:
    with logged_site() as site:
        earlier = back_up(site)
        with nightly_report(site, 7):
            newest = back_up(site)
        site.sql("INSERT INTO a.t VALUES (2, '')")
        site.save_logs()
        site.replace_server()

        assert f"load backup {newest}" in site.said("restore", "--at", "latest", "--dry-run")
        named = site.said("restore", "--at", "latest", "--snapshot", earlier, "--dry-run")
        assert f"load backup {earlier}" in named
        text = site.said("restore", "--at", "latest", "--yes")

        assert (
            f"onto backup {newest} has failed with error 1146; starting again from backup {earlier}" in text
        )
        assert (site.numbers(), site.numbers("b.t"), site.scratch_folders) == ("1,2", "7", [])


def test_a_report_across_every_backup_costs_only_its_own_table_and_only_with_force() -> None:
    with logged_site() as site:
        backups = []
        for number in (5, 6, 7, 8):
            with nightly_report(site, number):
                backups.append(back_up(site))
                site.sql(f"INSERT INTO a.t VALUES ({number}, '')")  # noqa: S608
                moment()
        site.sql("INSERT INTO a.t VALUES (9, '')")
        # The server marks this DROP as it marks the use of a temporary table.
        site.sql("CREATE DATABASE gone; CREATE TABLE gone.t (n INT); DROP DATABASE gone")
        site.save_logs()
        site.replace_server()

        text = site.refusal("--at", "latest")
        assert f"it also fails from backup {backups[2]} and {backups[1]};" in text
        assert "name it with --snapshot ID" in text
        assert "table b.t may differ from what it was" in text
        assert re.search(r"to continue anyway next: hasteward restore [^:]*--at latest --force", text)
        last = re.search(r"to recover up to that time next: hasteward restore [^:]*--at '(.*?)'", text)
        assert last
        site.said("restore", "--at", last[1], "--yes")
        assert (site.numbers(), site.numbers("b.t")) == ("1,5,6,7,8", "5,6,7")

        text = site.said("restore", "--at", "latest", "--force", "--yes")
        assert "table b.t may differ from what it was" in text
        assert (site.numbers(), site.numbers("b.t")) == ("1,5,6,7,8,9", "5,6,7")
        assert "gone" not in site.sql("SHOW DATABASES")


def test_a_newer_backup_takes_over_if_the_named_one_fails() -> None:
    with logged_site("--binlog-format=ROW") as site:
        named = back_up(site)
        site.sql("SET sql_log_bin = 0; CREATE TABLE a.unlogged (n INT PRIMARY KEY)")
        site.sql("INSERT INTO a.unlogged VALUES (1)")
        back_up(site)
        site.sql("INSERT INTO a.unlogged VALUES (2)")
        site.save_logs()
        site.replace_server()

        site.said("restore", "--at", "latest", "--snapshot", named, "--yes")

        assert site.numbers("a.unlogged") == "1,2"


@needs_mysql
@pytest.mark.long
def test_a_missing_plugin_is_not_tried_again() -> None:
    with logged_site("--federated", mysql=True) as site:
        back_up(site)
        back_up(site)
        site.sql("CREATE TABLE a.far (n INT) ENGINE=FEDERATED CONNECTION='mysql://root@127.0.0.1:1/a/t'")
        site.save_logs()
        site.replace_server()

        text = site.refusal("--at", "latest")

        assert "failed with error 1286" in text
        assert "starting again" not in text
