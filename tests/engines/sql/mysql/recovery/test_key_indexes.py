"""A server replaces the index that it has made for a foreign key, but not after the load of a dump."""

from __future__ import annotations

import pytest

from tests.engines.sql.mysql.support.binlog_kit import logged_site
from tests.engines.sql.mysql.support.mysql_kit import needs_mysql

pytestmark = [pytest.mark.servers, pytest.mark.timeout(600)]

CHILD = "CREATE TABLE a.{0} (n INT, m INT, CONSTRAINT of_{0} FOREIGN KEY (n) REFERENCES a.parent (n));"


@pytest.mark.parametrize("mysql", [False, pytest.param(True, marks=needs_mysql)])
def test_a_replaced_index_is_named_and_does_not_stop_the_replay(mysql: bool) -> None:
    with logged_site(mysql=mysql) as site:
        site.sql("CREATE TABLE a.parent (n INT PRIMARY KEY);")
        site.sql("".join(map(CHILD.format, ["rekeyed", "widened", "unaffected"])))
        site.said("backup")
        site.sql(
            "ALTER TABLE a.rekeyed DROP FOREIGN KEY of_rekeyed;"
            " ALTER TABLE a.rekeyed ADD CONSTRAINT newer FOREIGN KEY (n) REFERENCES a.parent (n);"
            " RENAME TABLE a.widened TO a.renamed; CREATE INDEX wider ON a.renamed (n, m);"
            " CREATE INDEX other ON a.unaffected (m)"
        )
        site.save_logs()

        assert "the indexes of a.rekeyed, a.renamed may differ" in site.said("verify", "--method", "native")

        site.sql("ALTER TABLE a.rekeyed DROP FOREIGN KEY newer; DROP INDEX newer ON a.rekeyed")
        site.sql("INSERT INTO a.t VALUES (2, '')")
        site.save_logs()
        show = "SHOW CREATE TABLE a.rekeyed; SHOW CREATE TABLE a.renamed; SHOW CREATE TABLE a.unaffected"
        definitions = site.sql(show)
        site.replace_server()

        assert "has failed with error 1091; starting again" in site.said("restore", "--at", "latest", "--yes")
        assert (site.numbers(), site.sql(show)) == ("1,2", definitions)
