"""After one of hasteward's own commands that its log cannot replay, the log job makes a backup."""

from __future__ import annotations

import pytest

from tests.engines.sql.mysql.support.binlog_kit import LoggedSite, logged_site
from tests.engines.sql.mysql.support.mysql_kit import needs_mysql

pytestmark = [pytest.mark.servers, pytest.mark.timeout(900)]


def backs_up(site: LoggedSite, *argv: str) -> bool:
    return bool(site.json("backup", "--method", "logs", "--restart-chain", *argv)["logs"]["backup"])


@pytest.mark.parametrize(
    "mysql",
    [
        pytest.param(False, id="mariadb"),
        pytest.param(True, id="mysql", marks=[needs_mysql, pytest.mark.long]),
    ],
)
def test_an_undo_of_a_restore_from_before_the_chain_gets_a_backup(mysql: bool) -> None:
    with logged_site(mysql=mysql) as site:
        site.said("backup")
        site.sql("INSERT INTO a.t VALUES (2, '')")
        site.said("restore", "--yes")
        site.said("backup")
        site.save_logs()
        site.said("undo", "--yes")

        assert "may not replay until the next backup" in site.save_logs()
        assert "an undo or a restore has moved data" in site.tool.said("get", "status", "--fleet", status=20)
        assert backs_up(site)
        assert not backs_up(site)

        site.sql("INSERT INTO a.t VALUES (3, '')")
        assert "may not replay" not in site.save_logs()
        site.replace_server()
        site.said("restore", "--at", "latest", "--yes")
        assert site.numbers() == "1,2,3"


@pytest.mark.long
@pytest.mark.parametrize("log_format", ["MIXED", "ROW"])
def test_the_undo_of_replaced_rows_does_not_spoil_the_chain(log_format: str) -> None:
    with logged_site(f"--binlog-format={log_format}") as site:
        site.said("backup")
        site.sql("INSERT INTO a.t VALUES (2, '')")
        site.said("restore", "--database", "a", "--table", "t", "--replace-table", "--yes")
        site.said("backup")
        site.said("undo", "--yes")
        site.sql("INSERT INTO a.t VALUES (3, '')")
        site.save_logs("--restart-chain")
        site.replace_server()

        site.said("restore", "--at", "latest", "--yes")

        assert site.numbers() == "1,2,3"


def test_a_restore_gets_a_backup_only_if_the_backups_leave_its_database_out() -> None:
    allowed = ("--logs-may-contain", "b")
    with logged_site() as site:
        site.sql("INSERT INTO b.t VALUES (1, '')")
        of_b = site.json("backup", "--database", "b")["snapshot"]
        site.said("backup", "--exclude-database", "b")
        site.save_logs(*allowed)
        site.said("restore", "--database", "a", "--yes")
        assert not backs_up(site, *allowed)

        site.said("restore", "--database", "b", "--snapshot", of_b, "--yes")
        assert backs_up(site, *allowed)

        site.sql("INSERT INTO a.t VALUES (2, '')")
        site.save_logs(*allowed)
        site.replace_server()
        text = site.said("restore", "--at", "latest", "--yes", status=5)
        assert "matches nothing" not in text
        assert f"--database b --snapshot {of_b[:8]}" in text
        assert site.numbers() == "1,2"
