"""Today's code reads the replaced tables (format 1) and the binlog positions that a798272d has stored.

That release ran ``restore --table --force``: in MariaDB on `SHOP` after `ACCIDENT`, and in PostgreSQL on a
table that had got a third row.
"""

from __future__ import annotations

import json
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from pydantic import TypeAdapter

from hasteward import KeptKind, Manifest, Refused
from hasteward_commands.kept.pipeline import list_kept
from hasteward_sql.mysql.facts.manifest import catalog_of, position_of

from tests.engines.sql.mysql.restore.test_replaced_table import SAVED, SPOILT, all_else, rows
from tests.engines.sql.postgresql.support.postgres_kit import Postgres
from tests.engines.standalone.support.standalone_kit import CLUSTER, Steward, engine

LEFT = Path(__file__).parents[2] / "compatibility" / "a798272d"
#: later than every run of the release
LATER_RUN = 1000


@pytest.fixture
def server(mariadb: Any, steward: Steward) -> Iterator[Any]:
    steward.runs = LATER_RUN
    yield mariadb
    drops = "".join(f"DROP DATABASE `{name}`;" for name in mariadb.schemas())
    mariadb.sql(f"SET foreign_key_checks = 0; {drops}")


def kept(steward: Steward) -> list[tuple[str, KeptKind]]:
    return [(data.name, data.kind) for data in list_kept(engine(), steward.context(), CLUSTER)]


@pytest.mark.servers
def test_a_replaced_postgresql_table_is_listed_undone_and_discarded(clean: Postgres, keeper: Steward) -> None:
    clean.psql((LEFT / "postgres-replaced-table.sql").read_text())
    keeper.runs = LATER_RUN
    assert kept(keeper) == [("app.hasteward_old_20260102T044605Z.hasteward_old_rows", KeptKind.REPLACED)]

    keeper.undo()
    keeper.discard()

    assert clean.psql("TABLE t ORDER BY id", "app") == "1|one\n2|two\n3|"
    assert "hasteward" not in clean.content("app")["app"]


@pytest.mark.servers
def test_a_replaced_mariadb_table_is_listed_undone_and_discarded(server: Any, steward: Steward) -> None:
    server.sql((LEFT / "mariadb-replaced-table.sql").read_text(encoding="utf-8"))
    before = all_else(server)
    assert kept(steward) == [("hasteward_old_20260102T030605Z_orders", KeptKind.REPLACED)]

    (schema,) = steward.undo().kept

    assert (rows(server), rows(server, f"{schema}.orders")) == (SPOILT, SAVED)
    assert all_else(server) == before
    steward.discard()
    assert server.schemas() == ["far", "s"]


@pytest.mark.servers
def test_a_mariadb_table_whose_replacement_died_gets_its_triggers_back(server: Any, steward: Steward) -> None:
    server.sql((LEFT / "mariadb-replacing-table.sql").read_text(encoding="utf-8"))
    with pytest.raises(Refused):
        steward.discard()

    steward.undo()

    triggers = {line.split()[0] for line in server.sql("SHOW TRIGGERS FROM s").splitlines()}
    assert triggers == {"z", "a", "stamp", "gone", "touched"}
    assert (rows(server), server.schemas()) == (SPOILT, ["far", "s"])


def test_a_backup_with_a_memory_table_has_its_position_in_the_binary_log() -> None:
    stored = (LEFT / "mariadb-manifest.json").read_bytes()

    catalog = catalog_of(TypeAdapter(Manifest).validate_json(stored))

    assert position_of(catalog) == json.loads(stored)["catalog"]["conditional_binlog"]["position"]
