"""``diff --rows`` with what only newer versions of PostgreSQL have."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from tests.engines.sql.postgresql.support.postgres_comparison_kit import Shop
from tests.engines.sql.postgresql.support.postgres_kit import Postgres, programs_of

pytestmark = pytest.mark.servers

#: By their names, the children come before the parents.
BOOKINGS = """
CREATE TABLE rooms (id int4range, open daterange, PRIMARY KEY (id, open WITHOUT OVERLAPS));
CREATE TABLE bookings (id int PRIMARY KEY, room int4range, stay daterange,
  FOREIGN KEY (room, PERIOD stay) REFERENCES rooms (id, PERIOD open));
INSERT INTO rooms VALUES ('[1,2)', '[2020-01-01,2021-01-01)'), ('[1,2)', '[2021-01-01,2022-01-01)');
INSERT INTO bookings VALUES (1, '[1,2)', '[2020-12-30,2021-01-03)');
"""


@pytest.fixture
def shop(keep: Any, tmp_path: Path) -> Iterator[Shop]:
    server = Postgres(programs_of("18"))
    yield Shop(server, keep(server), tmp_path / "back.sql")
    server.stop()


def test_rows_return_along_a_period_key_and_outlast_a_transaction_timeout(shop: Shop) -> None:
    shop.create(BOOKINGS)
    before = shop.lose("DELETE FROM bookings; DELETE FROM rooms", tables=("rooms",))
    shop.edit("\n-- Step 1", "\nSELECT pg_sleep(2.5);\n-- Step 1")

    shop.apply(PGOPTIONS="-c transaction_timeout=2s")

    assert shop.rows() == before
