"""A login that can back up learns all that a restore needs, before any work."""

from __future__ import annotations

import re
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from hasteward import HostRef, Refused

from tests.engines.sql.mysql.restore.test_schema_copies import oracle  # noqa: F401 - a fixture
from tests.engines.sql.mysql.support.mysql_kit import needs_mysql

pytestmark = pytest.mark.servers

SHOP = """
CREATE DATABASE s; CREATE DATABASE far; CREATE TABLE far.f (n INT PRIMARY KEY); USE s;
CREATE TABLE customers (n INT PRIMARY KEY AUTO_INCREMENT); CREATE TABLE log (n INT) ENGINE = MyISAM;
CREATE TABLE orders (n INT PRIMARY KEY AUTO_INCREMENT, c INT, f INT, KEY (f, c),
  FOREIGN KEY (c) REFERENCES customers (n), FOREIGN KEY (f) REFERENCES far.f (n));
CREATE TABLE parts (n INT) PARTITION BY HASH (n) PARTITIONS 2;
INSERT INTO customers VALUES (1); INSERT INTO orders (c) VALUES (1); INSERT INTO log VALUES (1);
CREATE USER few@localhost IDENTIFIED BY 'x';
GRANT SELECT, SHOW VIEW, TRIGGER, EVENT, LOCK TABLES, PROCESS ON *.* TO few@localhost
"""
UNCHECKED = "SET foreign_key_checks = 0; "


@pytest.fixture(params=["mariadb", pytest.param("oracle", marks=[pytest.mark.long, needs_mysql])])
def server(request: pytest.FixtureRequest, steward: Any, tmp_path: Path) -> Iterator[Any]:
    """A server with the manual's login for backups, and a backup made by that login."""
    found = request.getfixturevalue(request.param)
    found.sql(f"DROP DATABASE IF EXISTS hasteward_schema; {SHOP}")
    (tmp_path / "few").write_text("x")
    steward.via = HostRef(found.prefix)
    steward.options |= {"db_user": "few", "secret_file": str(tmp_path / "few")}
    steward.backup()
    yield found
    drops = "".join(f"DROP DATABASE `{name}`;" for name in found.schemas())
    found.sql(f"{UNCHECKED}{drops} DROP USER few@localhost")


@pytest.mark.parametrize(
    ("accident", "options"),
    [
        ("DELETE FROM s.orders", {}),
        ("DROP DATABASE s", {}),
        pytest.param("DO 1", {"rename": "copy"}, marks=pytest.mark.long),
        pytest.param("DROP TABLE s.orders", {"table": "orders"}, marks=pytest.mark.long),
        pytest.param(
            "DELETE FROM s.orders", {"table": "orders", "replace_table": True}, marks=pytest.mark.long
        ),
    ],
)
def test_the_privileges_that_the_refusals_name_are_enough(
    server: Any, steward: Any, accident: str, options: dict[str, Any]
) -> None:
    server.sql(UNCHECKED + accident)
    steward.approval.answer = False
    for _ in range(4):
        try:
            steward.restore("s", **options)
            break
        except Refused as refusal:
            named = re.findall(
                r"([A-Z][A-Z ,]+) on ", f"{refusal.message} {refusal.hint.replace(' ON ', ' on ')}"
            )
            privileges = [text.removeprefix("GRANT ") for text in named if text != "GRANT ALL"]
            server.sql(f"GRANT {', '.join(privileges)} ON *.* TO few@localhost")
    steward.approval.answer = True

    result = steward.restore("s", **options)

    assert (result.lacks, server.sql(f"SELECT c FROM {options.get('rename', 's')}.orders")) == ((), "1\n")  # noqa: S608  a constant
