# ruff: noqa: S608 - statements of the tests
"""A key that cannot be created in a backup costs only its own table a point in time."""

from __future__ import annotations

import re

import pytest

from tests.engines.sql.mysql.support.binlog_kit import logged_site, moment
from tests.engines.sql.mysql.support.mysql_kit import needs_mysql

pytestmark = [pytest.mark.servers, pytest.mark.timeout(600)]

#: A server keeps the decimals that ALTER TABLE takes away, but does not dump them.
#: So this key gets duplicates.
DUPLICATES = """CREATE TABLE b.m (n INT PRIMARY KEY, f FLOAT, UNIQUE by_f (f));
INSERT INTO b.m VALUES (1, 76543.1), (2, 76543.2); ALTER TABLE b.m MODIFY f FLOAT(9, 0)"""


def test_other_schemas_recover_and_the_table_is_refused_by_name() -> None:
    with logged_site("--binlog-format=ROW") as site:
        site.sql(DUPLICATES)
        site.said("backup")
        site.sql("INSERT INTO a.t VALUES (2, ''); INSERT INTO b.m VALUES (3, 3); RENAME TABLE b.m TO b.r")

        site.said("restore", "--at", moment(), "--database", "a", "--as", "c", "--yes")
        assert site.numbers("c.t") == "1,2"

        wanted = ("--at", moment(), "--database", "b", "--as", "d")
        refusal = site.refusal(*wanted)
        assert "table b.r may differ" in refusal
        assert "76543" not in refusal
        output = site.said("restore", *wanted, "--force", "--yes", status=5)
        assert "ALTER TABLE `d`.`r` ADD UNIQUE KEY `by_f` (`f`);" in output
        assert site.numbers("d.r") == "1,2,3"


@pytest.mark.long
@pytest.mark.parametrize("mysql", [False, pytest.param(True, marks=needs_mysql)], ids=["mariadb", "oracle"])
def test_bad_keys_that_were_dropped_since_are_not_missed_and_the_others_can_be_added(mysql: bool) -> None:
    with logged_site("--binlog-format=ROW", mysql=mysql) as site:
        site.sql(
            f"{DUPLICATES}; USE b; ALTER TABLE m ADD UNIQUE second (f), ADD UNIQUE third (f);"
            " CREATE TABLE k (f FLOAT(9, 0), CONSTRAINT to_m FOREIGN KEY (f) REFERENCES m (f))"
        )
        site.said("backup")
        site.sql(
            "USE b; DROP INDEX second ON m; ALTER TABLE m DROP KEY `THIRD`, ADD x INT DEFAULT 7;"
            " ALTER TABLE m ADD KEY third (x); ALTER TABLE m DROP KEY third"
        )

        wanted = ("--at", moment(), "--database", "b", "--as", "d", "--force", "--yes")
        statements = re.findall(r"ALTER TABLE `.*?;", site.said("restore", *wanted, status=5))

        site.sql("USE d; DELETE FROM m WHERE n = 2;" + "".join(statements))
        for table in ("m", "k"):
            assert site.sql(f"SHOW CREATE TABLE d.{table}") == site.sql(f"SHOW CREATE TABLE b.{table}")
