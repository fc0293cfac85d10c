"""A real member that leaves its cluster while it is dumped."""

from __future__ import annotations

import contextlib
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
from drills import Drills

from hasteward_lab.conformance import cheap_repository
from hasteward_lab.lab import Lab, LabError

pytestmark = [pytest.mark.servers, pytest.mark.timeout(900)]
SHOP = "CREATE DATABASE shop; CREATE TABLE shop.t (n INT PRIMARY KEY); INSERT INTO shop.t VALUES (1)"


def test_a_member_that_is_killed_during_its_dump_is_replaced_by_another(tmp_path: Path) -> None:
    with ThreadPoolExecutor() as pool, Lab.up(part="mariadb", volume_size="512Mi") as lab:

        def hold() -> None:
            """Hold a member-local lock that blocks the dump until the member is killed."""
            with contextlib.suppress(LabError):
                lab.mariadb("db-2", "SET wsrep_sync_wait = 15; LOCK TABLES shop.t WRITE; DO SLEEP(600)")

        def shows(words: str) -> bool:
            return words in lab.mariadb("db-2", "SHOW PROCESSLIST")

        lab.mariadb("db-0", SHOP)
        drills = Drills(lab, tmp_path, "-e", "galera", "-c", "db", "-n", "db")
        cheap_repository(Path(drills.environment["HASTEWARD_BACKUPS_PATH"]), "x")
        pool.submit(hold)
        lab.wait(lambda: shows("DO SLEEP"), 120)
        backup = pool.submit(drills.hasteward, "backup", *drills.where)
        lab.wait(lambda: backup.done() or shows("Waiting for table metadata lock"), 300)

        lab.kill("db-2")

        answer = backup.result()
        assert answer["data"]["member"] == "db-1"
        assert [one["code"] for one in answer["warnings"]] == ["dump.moved"]
