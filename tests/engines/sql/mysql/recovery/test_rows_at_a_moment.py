"""``diff --rows --at`` and ``--before`` bring back rows that are in no backup."""

from __future__ import annotations

import shlex

import pytest

from tests.engines.sql.mysql.support.binlog_kit import logged_site, moment
from tests.engines.sql.mysql.support.mysql_kit import needs_mysql

pytestmark = [pytest.mark.servers, pytest.mark.long, pytest.mark.timeout(900)]


@pytest.mark.parametrize("mysql", [False, pytest.param(True, marks=needs_mysql)], ids=["mariadb", "mysql"])
def test_deleted_rows_come_back_and_later_ones_stay(mysql: bool) -> None:
    with logged_site("--binlog-format=ROW", mysql=mysql) as site:
        site.said("backup")
        moment()
        site.sql("INSERT INTO a.t VALUES (2, 'canary')")
        at = moment()
        site.sql("INSERT INTO a.t VALUES (3, 'canary'); DELETE FROM a.t; INSERT INTO a.t VALUES (4, '')")
        changes = site.json("get", "changes", "--min-rows", "1")["changes"]
        accident = next(change["id"] for change in changes if change["action"] == "DELETE")
        position = site.gtid

        assert "had no schema typo" in site.said("diff", "--rows", "--at", at, "--database", "typo", status=3)
        databases = site.json("diff", "--rows", "--at", at)["databases"]
        assert [database["tables"][0]["counts"]["missing"] for database in databases] == [2, 0]
        (database,) = site.json("diff", "--rows", "--before", accident, "--database", "a")["databases"]
        script, events = site.tool.told(*shlex.split(database["commands"]["write"])[1:], "-o", "-")
        assert "replay" not in events
        assert (site.gtid, site.scratch_folders) == (position, [])

        site.sql(script)
        assert site.numbers() == "1,2,3,4"
