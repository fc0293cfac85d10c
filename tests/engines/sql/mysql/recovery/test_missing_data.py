"""What a recovery reports of the schemas that its logs drop, and of the rows that its backup lacks."""

from __future__ import annotations

import re
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path

import pytest

from tests.engines.sql.mysql.support.binlog_kit import LoggedSite, logged_site
from tests.engines.sql.mysql.support.mysql_kit import needs_mysql

pytestmark = [pytest.mark.servers, pytest.mark.timeout(600)]

LATEST = ("--at", "latest")
ERP = """DROP DATABASE IF EXISTS erp; CREATE DATABASE erp; USE erp;
CREATE TABLE log (n INT PRIMARY KEY, body TEXT) ENGINE MyISAM;
INSERT INTO log SELECT seq, REPEAT('e', 100) FROM seq_1_to_500;
CREATE TABLE orders (n INT PRIMARY KEY); INSERT INTO orders VALUES (1)"""


@pytest.fixture(scope="module")
def server() -> Iterator[LoggedSite]:
    with logged_site("--binlog-format=ROW") as made:
        yield made


@pytest.fixture
def site(server: LoggedSite, request: pytest.FixtureRequest) -> LoggedSite:
    """A new cluster on the server, which has an intact schema `erp`."""
    server.sql(ERP)
    return replace(server, name=request.node.name[5:40].replace("_", "-").strip("-"))


def suggested_stops(site: LoggedSite, *databases: str) -> dict[str, str]:
    """Return the transactions that the refusal to recover these missing schemas names, by schema."""
    named = [word for database in databases for word in ("--database", database)]
    text = site.refusal(*LATEST, *named, status=3)
    return dict(re.findall(r"the logs drop (\w+); to stop just before that, give --before (\S+)", text))


@pytest.mark.parametrize(
    "mysql", [pytest.param(False, id="mariadb"), pytest.param(True, id="mysql", marks=needs_mysql)]
)
def test_the_transaction_that_is_named_for_a_dropped_schema_brings_it_back(mysql: bool) -> None:
    with logged_site(mysql=mysql) as site:
        site.said("backup", *(["--binlog-lock"] if mysql else []))
        site.sql("DROP DATABASE b; CREATE DATABASE b; CREATE TABLE b.t (n INT); INSERT INTO b.t VALUES (7)")
        site.sql("DROP DATABASE b; DROP DATABASE IF EXISTS b; DROP DATABASE IF EXISTS never")
        site.sql("CREATE DATABASE c; DROP DATABASE c")
        stops = suggested_stops(site, "b", "c", "never")
        assert list(stops) == ["b", "c"]
        assert suggested_stops(site, "c") == {"c": stops["c"]}
        site.sql("DROP DATABASE a")
        assert list(suggested_stops(site)) == ["a", "b", "c"]

        site.said("restore", "--before", stops["b"], "--database", "b", "--yes")

        assert site.numbers("b.t") == "7"


def test_the_drops_of_an_undo_do_not_count(site: LoggedSite) -> None:
    site.said("backup")
    site.said("restore", "--database", "erp", "--as", "copy", "--yes")
    site.said("undo", "--yes")
    site.sql("DROP DATABASE erp")
    drop = site.gtid
    site.said("restore", "--database", "erp", "--yes")
    site.said("undo", "--yes")

    assert suggested_stops(site, "copy", "erp") == {"erp": drop}


def test_a_server_that_ignores_case_drops_a_schema_in_any_spelling() -> None:
    with logged_site("--lower-case-table-names=1") as site:
        site.said("backup")
        site.sql("DROP DATABASE B")

        assert suggested_stops(site, "b") == {"b": site.gtid}


def test_a_recovery_of_one_schema_says_nothing_of_the_drops_of_others(site: LoggedSite) -> None:
    site.sql("CREATE DATABASE canary")
    site.said("backup")
    site.sql("DROP DATABASE canary; DROP DATABASE erp")

    assert suggested_stops(site, "erp") == {"erp": site.gtid}


def back_up_with_a_torn_table(site: LoggedSite) -> None:
    """Damage `erp.log`, make a backup that cannot read it, and go on writing to another table."""
    rows = Path(site.sql("FLUSH TABLES; SELECT @@datadir"), "erp", "log.MYD")
    with rows.open("r+b") as file:
        file.seek(20_000)
        file.write(b"\xff" * 4096)
    site.said("backup", status=5)
    site.sql("INSERT INTO erp.orders VALUES (2)")


def test_an_unread_table_comes_from_an_older_backup_that_the_logs_continue(site: LoggedSite) -> None:
    site.said("backup")
    back_up_with_a_torn_table(site)

    site.said("restore", *LATEST, "--database", "erp", "--as", "whole", "--yes")

    assert (site.sql("SELECT COUNT(*) FROM whole.log"), site.numbers("whole.orders")) == ("500", "1,2")


def test_a_recovery_without_the_rows_of_an_unread_table_needs_force(site: LoggedSite) -> None:
    back_up_with_a_torn_table(site)

    assert "table erp.log may differ" in site.refusal(*LATEST, "--database", "erp", "--as", "torn")


def test_a_forced_recovery_without_these_rows_exits_with_5_and_names_their_restore(site: LoggedSite) -> None:
    good = site.json("backup")["snapshot"][:8]
    site.sql("FLUSH BINARY LOGS")
    site.purge()
    back_up_with_a_torn_table(site)

    text = site.said("restore", *LATEST, "--database", "erp", "--force", "--yes", status=5)

    assert (site.sql("SELECT COUNT(*) FROM erp.log"), site.numbers("erp.orders")) == ("0", "1,2")
    one_table = ("--snapshot", good, "--database", "erp", "--table", "log", "--replace-table")
    assert " ".join(one_table) in text
    site.said("restore", *one_table, "--yes")
    assert site.sql("SELECT COUNT(*) FROM erp.log") == "500"
