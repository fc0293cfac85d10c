"""MySQL lists the bytes of its log before it has synced them, and sends them only afterwards."""

from __future__ import annotations

from concurrent.futures import ThreadPoolExecutor
from itertools import count
from threading import Event

import pytest

from tests.engines.sql.mysql.support.binlog_kit import logged_site
from tests.engines.sql.mysql.support.mysql_kit import needs_mysql

pytestmark = [pytest.mark.servers, pytest.mark.timeout(600), needs_mysql]


def test_a_slow_sync_is_no_break() -> None:
    with logged_site(mysql=True) as site, ThreadPoolExecutor(1) as pool:
        site.said("backup")
        # Each commit now lies in the file for a second before it is synced.
        site.sql("SET GLOBAL binlog_group_commit_sync_delay = 1000000")
        is_done = Event()

        def write() -> int:
            for number in count(2):
                site.sql(f"INSERT INTO a.t VALUES ({number}, '')")  # noqa: S608
                if is_done.is_set():
                    break
            return number

        writer = pool.submit(write)
        try:
            for _ in range(4):
                site.save_logs()
                site.said("get", "changes")
        finally:
            is_done.set()
        last = writer.result()

        site.save_logs()
        site.server.stop()
        plan = site.said("restore", "--at", "latest", "--keep-server", "--dry-run")
        assert f"replay {last - 1} transactions" in plan
