"""Saved logs in an object-locked bucket, with credentials that cannot delete."""

from __future__ import annotations

from typing import Any

import pytest
from stores import needs

from tests.engines.sql.mysql.support.binlog_kit import logged_site

pytestmark = [pytest.mark.servers, pytest.mark.timeout(600), needs("weed")]


def test_the_log_job_and_a_recovery_delete_nothing_and_the_administrator_prunes(locked: Any) -> None:
    with logged_site() as site:
        environment = site.tool.environment
        environment |= {"HASTEWARD_BACKUPS_PATH": f"s3:{locked.url}/my-backups/logs", **locked.administrator}
        site.tool.said("init")
        environment |= locked.backup
        site.said("backup")
        for number in (2, 3):
            site.sql(f"INSERT INTO a.t VALUES ({number}, '')")  # noqa: S608 - a number of the test
            site.save_logs()
        assert site.tool.answer("prune", status=4)["errors"][0]["code"] == "repository.append_only"

        environment |= locked.administrator
        pruned = site.tool.json("prune")
        assert [(logs["kept"], logs["superseded"]) for logs in pruned["logs"]] == [(1, 1)]
        assert pruned["locked"]

        environment |= locked.backup
        site.sql("INSERT INTO a.t VALUES (4, '')")
        site.save_logs()
        site.replace_server()
        site.said("restore", "--at", "latest", "--yes")
        assert site.numbers() == "1,2,3,4"
