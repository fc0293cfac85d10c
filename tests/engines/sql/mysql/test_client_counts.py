# ruff: noqa: S608 - statements of a test
"""Starting a client costs more than most queries, so many schemas share one."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from dataclasses import replace
from typing import Any

import pytest

pytestmark = pytest.mark.servers

NAMES = [f"shop{number}" for number in range(12)]
#: too long to be read together with the marks of other schemas
LONG_PROGRAM = f"CREATE FUNCTION shop0.f() RETURNS TEXT DETERMINISTIC RETURN '{'x' * 70_000}'"


@pytest.fixture
def shops(mariadb: Any, steward: Any) -> Iterator[Any]:
    mariadb.sql("".join(f"CREATE DATABASE {name}; CREATE TABLE {name}.t SELECT 1 n;" for name in NAMES))
    steward.tuning = replace(steward.tuning, parallel=2)
    yield mariadb
    mariadb.sql("".join(f"DROP DATABASE `{name}`;" for name in mariadb.schemas()))


def connections(server: Any, command: Callable[[], object]) -> int:
    """Return how often `command` connects to the server."""
    query = "SELECT VARIABLE_VALUE FROM information_schema.GLOBAL_STATUS WHERE VARIABLE_NAME = 'CONNECTIONS'"
    before = int(server.sql(query))
    command()
    return int(server.sql(query)) - before - 1


def test_the_clients_of_a_backup_and_a_restore_are_bounded(shops: Any, steward: Any) -> None:
    good = shops.content(*NAMES)
    first_backup = connections(shops, steward.backup)
    shops.sql("".join(f"DROP DATABASE {name};" for name in NAMES))
    into_empty_server = connections(shops, steward.restore)
    shops.sql("".join(f"DELETE FROM {name}.t;" for name in NAMES))
    over_live_schemas = connections(shops, steward.restore)
    beside_kept_schemas = connections(shops, steward.backup)

    assert shops.content(*NAMES) == good
    # One more client for each schema would exceed each limit. A slow run polls for locks a few times more.
    assert first_backup <= 26
    assert beside_kept_schemas <= 32  # it also reads the record of the restores
    assert into_empty_server <= 46
    assert over_live_schemas <= 60


def test_a_long_program_goes_live_beside_other_schemas(shops: Any, steward: Any) -> None:
    shops.sql(LONG_PROGRAM)
    good = shops.content(*NAMES[:2])
    steward.backup()
    shops.sql("DROP FUNCTION shop0.f")

    steward.restore(*NAMES[:2])

    assert shops.content(*NAMES[:2]) == good
