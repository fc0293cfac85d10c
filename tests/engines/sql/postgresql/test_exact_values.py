"""Every value comes back bit for bit, whatever the settings of the server, the database or the login are."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from hasteward.domain.snapshots.verdict import VerdictResult

from tests.engines.sql.postgresql.support.awkward_values import (
    BINARY_FORMS,
    MISSING_TYPES,
    NEWER_VALUES,
    VALUES,
    table_sql,
)
from tests.engines.sql.postgresql.support.postgres_comparison_kit import Shop, summary
from tests.engines.sql.postgresql.support.postgres_kit import Postgres, WithGerman, programs_of

pytestmark = [pytest.mark.servers, pytest.mark.full_setup]

SETTINGS = (
    "extra_float_digits = -15",
    "IntervalStyle = sql_standard",
    "DateStyle = 'SQL, DMY'",
    "TimeZone = 'Europe/Amsterdam'",
    "bytea_output = escape",
    "xmloption = document",
    "array_nulls = off",
    "lc_monetary = 'de_DE.UTF-8'",
)
SCOPES = {"server": "SYSTEM", "database": "DATABASE shop", "login": "ROLE postgres"}


@pytest.fixture
def shop(major: str, postgres: Postgres, keep: Any, tmp_path: Path) -> Iterator[Shop]:
    server = WithGerman(programs_of(major) if major else postgres.programs)
    try:
        made = Shop(server, keep(server), tmp_path / "back.sql")
        newer = {name: values for name, values in NEWER_VALUES.items() if has_type(server, name)}
        made.create("SET lc_monetary = 'C'; SET TimeZone = UTC;" + table_sql(VALUES | newer))
        yield made
    finally:
        server.stop()


def has_type(server: Postgres, name: str) -> bool:
    return bool(server.psql(f"SELECT to_regtype('{name}')"))


def binary_forms(shop: Shop, table: str = "awkward") -> list[str]:
    return shop.sql(BINARY_FORMS.format(table=table)).splitlines()


def apply_settings(shop: Shop, scope: str) -> None:
    statements = "".join(f"ALTER {SCOPES[scope]} SET {setting};" for setting in SETTINGS)
    shop.server.psql(f"{statements} SELECT pg_reload_conf()")
    shop.wait_until("current_setting('xmloption') = 'document'")


@pytest.mark.parametrize(
    ("major", "scope"),
    [
        ("", "login"),
        ("19", "database"),
        pytest.param("", "database", marks=pytest.mark.long),
        pytest.param("", "server", marks=pytest.mark.long),
        pytest.param("19", "server", marks=pytest.mark.long),
    ],
)
def test_every_way_back_gives_the_values_of_the_source(shop: Shop, scope: str) -> None:
    assert shop.sql(MISSING_TYPES) == ""
    source = binary_forms(shop)
    apply_settings(shop, scope)
    keeper = shop.keeper
    keeper.backup()
    backup = shop.backup()

    shop.sql("DELETE FROM awkward WHERE id % 2 = 0")
    shop.compare(backup)
    shop.apply()
    assert binary_forms(shop) == source, "missing rows by diff --rows"

    listing = "SELECT attname FROM pg_attribute WHERE attrelid = 'awkward'::regclass AND attnum > 1"
    columns = shop.sql(listing).splitlines()
    emptied = ", ".join(f'"{name}" = NULL' for name in columns)
    shop.sql(f"UPDATE awkward SET {emptied}")  # noqa: S608  names of ours
    shop.compare(backup, changed=tuple(f"awkward.{name}" for name in columns))
    shop.apply()
    assert binary_forms(shop) == source, "changed rows by diff --rows"
    assert summary(shop.compare(backup)) == {"awkward": (0, 0, 0)}

    # The server that gets the rows is set up otherwise than the one that had them.
    shop.server.psql(f"ALTER {SCOPES[scope]} RESET ALL; SELECT pg_reload_conf()")
    shop.wait_until("current_setting('xmloption') = 'content'")
    keeper.restore("shop", table="awkward", rename="copied")
    assert binary_forms(shop, "copied") == source, "--table --as"

    shop.sql("DROP TABLE awkward")
    keeper.restore("shop", table="awkward")
    assert binary_forms(shop) == source, "--table"

    apply_settings(shop, scope)
    shop.sql("DELETE FROM awkward WHERE id > 2")
    keeper.restore("shop", table="awkward", replace_table=True)
    assert binary_forms(shop) == source, "--replace-table"

    shop.server.psql("DROP DATABASE shop; ALTER SYSTEM RESET ALL; SELECT pg_reload_conf()")
    keeper.restore()
    assert binary_forms(shop) == source, "restore"


@pytest.mark.parametrize("major", ["19"])
def test_verify_finds_no_difference(shop: Shop) -> None:
    shop.server.psql("".join(f"ALTER DATABASE shop SET {text};" for text in SETTINGS if "lc_" not in text))
    shop.keeper.backup()

    assert shop.keeper.verify(programs=str(shop.server.programs)).result is VerdictResult.VERIFIED
