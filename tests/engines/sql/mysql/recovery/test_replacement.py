"""A restore into a replacement brings back all that was saved, or asks which data is meant."""

from __future__ import annotations

import re
from functools import partial

import pytest

from tests.engines.sql.mysql.support.binlog_kit import LOGGING, logged_site, moment
from tests.engines.sql.mysql.support.mysql_kit import PROGRAMS_5_7, MySQL, needs_mysql, needs_mysql_5_7
from tests.engines.standalone.support.standalone_kit import MariaDB

pytestmark = [pytest.mark.servers, pytest.mark.timeout(600)]


def test_a_plain_restore_refuses_only_for_the_databases_that_have_later_commits() -> None:
    with logged_site() as site:
        site.sql("INSERT INTO b.t VALUES (1, '')")
        backup = site.json("backup")["snapshot"][:8]
        site.sql("INSERT INTO a.t VALUES (2, 'canary'); FLUSH BINARY LOGS; FLUSH PRIVILEGES")
        site.save_logs()
        site.replace_server(*LOGGING)

        assert f"--at latest --snapshot {backup}" in site.refusal("--force")
        site.said("restore", "--database", "b", "--yes")
        text = site.refusal("--database", "a")
        assert re.search(f"--at latest --snapshot {backup} .*only the backup.* --snapshot {backup}", text)
        site.said("restore", "--database", "a", "--as", "copy", "--dry-run")
        site.said("restore", "--database", "a", "--snapshot", backup, "--yes")
        assert site.numbers() == "1"


@needs_mysql
@needs_mysql_5_7
def test_a_migration_is_not_refused_for_logs_that_its_server_cannot_replay() -> None:
    with logged_site(mysql=True) as site:
        site.sql("DROP DATABASE b; DROP DATABASE a; CREATE DATABASE a CHARSET latin1")
        site.sql("CREATE TABLE a.t (n INT PRIMARY KEY) SELECT 1 n")
        site.said("backup")
        site.sql("INSERT INTO a.t VALUES (2)")
        site.save_logs()

        for kind in (MariaDB, partial(MySQL, programs=PROGRAMS_5_7)):
            with site.migrated_to(kind) as target:
                text = target.said("restore", "--database", "a", "--force", "--yes")

                assert "the saved logs have newer data" in text
                assert target.numbers() == "1"


def test_logs_that_start_from_a_backup_by_name_bring_back_a_later_database() -> None:
    with logged_site() as site:
        site.said("backup")
        site.sql("RESET MASTER")
        site.said("backup", "--database", "a", "--database", "b")
        site.save_logs()
        site.sql("CREATE DATABASE IF NOT EXISTS c; CREATE TABLE c.t SELECT * FROM a.t")
        site.save_logs()
        site.replace_server()

        assert "the saved logs have commits" in site.refusal("--force")
        assert "leaves out" not in site.said("restore", "--at", "latest", "--yes").split("Plan:")[0]
        assert site.numbers("c.t") == "1"


def test_the_plan_shows_the_last_transaction_that_is_kept_without_its_values() -> None:
    with logged_site("--binlog-format=ROW") as site:
        site.said("backup")
        site.sql("UPDATE a.t SET x = 'canary 2' WHERE n = 1")
        update = site.gtid

        text = site.said("restore", "--at", moment(), "--dry-run")

        assert "with the statement UPDATE a.t SET x = ? WHERE n = ?;" in text
        assert re.search(f"kept is {update} .* --before {update}", text)
        assert "replay nothing" in site.said("restore", "--before", update, "--dry-run")
