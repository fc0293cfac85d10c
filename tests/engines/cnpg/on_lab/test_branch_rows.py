"""After a split brain, the command that the repair prints brings back the rows of the losing branch."""

from __future__ import annotations

import shlex
from pathlib import Path

import pytest

from hasteward_lab.scenarios import load, run

from tests.engines.cnpg.support.real_kit import CLUSTER, operator_returns, tool

pytestmark = [pytest.mark.servers, pytest.mark.long, pytest.mark.timeout(900)]

TABLES = """CREATE TABLE customers (id int PRIMARY KEY, name text);
CREATE TABLE orders (id int PRIMARY KEY, customer int REFERENCES customers);"""
KEPT = "INSERT INTO customers VALUES (7, 'ann')"
LOST = "INSERT INTO customers VALUES (7, 'bob'), (8, 'cy'); INSERT INTO orders VALUES (1, 7), (2, 8)"


def test_rows_of_the_losing_branch_come_back_except_those_of_a_reused_key(tmp_path: Path) -> None:
    scenario = next(each for each in load.all_scenarios() if each.name == "promoted-partitioned-replica")
    with run.start(scenario, None, keep=False, say=lambda _message: None) as lab:
        run.reach(lab, scenario)
        lab.psql("pg-1", TABLES + LOST, "app")
        lab.psql("pg-2", TABLES + KEPT, "app")
        hasteward = tool(lab, tmp_path).hasteward
        with operator_returns(lab, late=True):
            repaired, _ = hasteward.told("repair", *CLUSTER, "--promote", "2", "--force", "--yes")

        command = repaired.partition("Look at it: hasteward ")[2].splitlines()[0]
        databases = hasteward.json(*shlex.split(command))["databases"]
        assert [database["name"] for database in databases] == ["app", "postgres"]
        assert databases[0]["doubtedKeys"] == ["public.customers"]
        script, _ = hasteward.told(*shlex.split(databases[0]["commands"]["write"])[1:], "-o", "-")
        lab.psql("pg-2", script, "app")

        assert lab.psql("pg-2", "TABLE customers ORDER BY id", "app") == "7|ann\n8|cy"
        assert lab.psql("pg-2", "TABLE orders", "app") == "2|8"
