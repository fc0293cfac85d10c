"""Ordinary lag, an idle primary and a short pause are no gap."""

from __future__ import annotations

from typing import Any

import pytest

from hasteward_sql.mysql.collect.staleness import channel_staleness
from hasteward_sql.postgresql.dump import gaps as postgresql

HOUR, GIB = 3600, 1024**3


@pytest.mark.parametrize(
    ("facts", "causes"),
    [
        ({"age": 99 * HOUR, "backlog": 100}, []),
        ({"age": 600, "backlog": GIB, "paused": True, "delay": 300}, []),
        ({"age": 2 * HOUR, "backlog": GIB}, ["lag"]),
        ({"age": 2 * HOUR, "behind": True}, ["lag"]),
        ({"age": 1, "behind": True}, []),
        ({"age": 2 * HOUR, "backlog": 100, "paused": True}, ["pause"]),
        ({"age": 8 * HOUR, "backlog": GIB, "delay": 8 * HOUR}, ["delay"]),
        ({"streams": False, "delay": 8 * HOUR}, ["delay", "source"]),
        ({"streams": False, "archive": True, "age": 12 * HOUR}, []),
        ({"streams": False, "archive": True, "age": 25 * HOUR}, ["source"]),
    ],
)
def test_a_standby_is_stale_only_for_a_cause(facts: dict[str, Any], causes: list[str]) -> None:
    well = {
        "time": "",
        "age": 0,
        "delay": 0,
        "backlog": 0,
        "behind": False,
        "paused": False,
        "streams": True,
        "archive": False,
    }
    assert [gap.subject for gap in postgresql.staleness(well | facts)] == causes


@pytest.mark.parametrize(
    ("status", "causes"),
    [
        ({"Seconds_Behind_Master": "900", "SQL_Delay": "300"}, []),
        ({"Seconds_Behind_Master": "NULL", "Slave_IO_Running": "Preparing"}, []),
        ({"Seconds_Behind_Master": "7200"}, ["lag"]),
        ({"Seconds_Behind_Master": "7200", "SQL_Delay": "7200"}, ["delay"]),
        ({"Slave_IO_Running": "Connecting", "Last_IO_Errno": "2003"}, ["source"]),
        ({"Slave_SQL_Running": "No", "Last_SQL_Errno": "1062"}, ["source"]),
    ],
)
def test_a_replica_is_stale_only_for_a_cause(status: dict[str, str], causes: list[str]) -> None:
    well = dict.fromkeys(("Seconds_Behind_Master", "SQL_Delay", "Last_IO_Errno", "Last_SQL_Errno"), "0")
    well |= {"Master_Host": "db-0", "Slave_IO_Running": "Yes", "Slave_SQL_Running": "Yes"}
    assert [found.cause for found in channel_staleness(well | status)] == causes
