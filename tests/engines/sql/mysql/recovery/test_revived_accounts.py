"""The restore after a recovery creates no account that its plan has not announced."""

from __future__ import annotations

import pytest

from tests.engines.sql.mysql.support.binlog_kit import logged_site

pytestmark = [pytest.mark.servers, pytest.mark.timeout(900)]


def test_only_the_accounts_of_the_restored_schema_come_back_and_the_plan_names_them() -> None:
    with logged_site() as site:
        site.sql("CREATE USER reader, former; GRANT ALL ON a.* TO reader; GRANT ALL ON b.* TO former")
        site.said("backup")
        accident = site.sql("TRUNCATE a.t; SELECT @@last_gtid; DROP USER reader, former")
        asked = ("restore", "--before", accident, "--database", "a")

        plan = site.json(*asked, "--dry-run")["plan"]
        site.said(*asked, "--confirm", plan["token"], status=5)  # its only writer stays locked

        assert [name for name in ("reader", "former") if name in str(plan["notes"])] == ["reader"]
        assert site.sql("SELECT User FROM mysql.user WHERE User IN ('reader', 'former')") == "reader"
