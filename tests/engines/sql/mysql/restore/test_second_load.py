# ruff: noqa: S608, F811 - statements of a test; imported fixtures
"""A schema with a bad index is loaded under its own name, while its application writes."""

from __future__ import annotations

import contextlib
import itertools
from collections.abc import Iterator
from typing import Any

import pytest

from hasteward import RunFailed

from tests.engines.sql.mysql.restore.test_concurrent_changes import server, watched  # noqa: F401 - a fixture
from tests.engines.sql.mysql.restore.test_running_application import IN_PLACE
from tests.engines.sql.mysql.restore.test_schema_copies import become, oracle, warned  # noqa: F401 - a fixture
from tests.engines.sql.mysql.support.mysql_kit import needs_mysql

pytestmark = pytest.mark.servers

#: A server keeps the decimals that ALTER TABLE takes away, but does not dump them.
#: So this key gets a duplicate.
BAD_INDEX = """USE tiny; CREATE TABLE notes (n INT PRIMARY KEY, twice INT AS (n * 2));
CREATE TABLE sizes (f FLOAT UNIQUE); INSERT INTO sizes VALUES (7.1), (7.2);
ALTER TABLE sizes MODIFY f FLOAT(9, 0);"""


@contextlib.contextmanager
def losing_no_row(server: Any, steward: Any) -> Iterator[None]:
    """The application tries to add a row before each of our commands, and once at the end."""
    numbers = itertools.count()
    acknowledged: set[str] = set()

    def write() -> None:
        number = next(numbers)
        with contextlib.suppress(AssertionError):
            server.sql(f"INSERT INTO tiny.notes (n) VALUES ({number})")
            acknowledged.add(str(number))

    with watched(steward, write):
        yield
    write()
    assert acknowledged
    assert set(server.sql("SELECT n FROM tiny.notes").split()) == acknowledged


def lose_as_limited_user(server: Any, steward: Any) -> None:
    server.sql(f"{BAD_INDEX} DROP TRIGGER noted; DROP VIEW v; DROP PROCEDURE p")
    steward.backup()
    server.sql("DROP DATABASE tiny")
    rights = "GRANT ALL ON tiny.* TO few@localhost; REVOKE TRIGGER ON tiny.* FROM few@localhost"
    become(steward, server, rights)


def test_a_second_load_loses_no_acknowledged_row(server: Any, steward: Any) -> None:
    server.sql(IN_PLACE + BAD_INDEX)
    steward.backup()
    server.sql("DROP DATABASE tiny")

    with losing_no_row(server, steward):
        skipped = steward.restore("tiny", skip_broken=True).outcome.skipped

    assert [bad.name for bad in skipped] == ["sizes.f"]
    assert server.sql("SELECT COUNT(*) FROM tiny.sizes, tiny.a") == "4\n"
    assert "hasteward" not in server.content("tiny")


@pytest.mark.long
@pytest.mark.parametrize("server", ["mariadb"], indirect=True)
def test_mariadb_keeps_rows_out_without_triggers(server: Any, steward: Any) -> None:
    lose_as_limited_user(server, steward)

    with losing_no_row(server, steward):
        assert steward.restore("tiny", skip_broken=True).outcome.skipped


@needs_mysql
@pytest.mark.long
@pytest.mark.parametrize("server", ["oracle"], indirect=True)
def test_tables_that_were_open_are_not_loaded_again(server: Any, steward: Any) -> None:
    lose_as_limited_user(server, steward)

    with losing_no_row(server, steward), pytest.raises(RunFailed, match="cannot create the triggers"):
        steward.restore("tiny", skip_broken=True)

    assert warned(steward, "restore.incomplete")[0].endswith("DROP DATABASE `tiny`")


@pytest.mark.long
def test_a_view_that_names_a_skipped_index_is_skipped(server: Any, steward: Any) -> None:
    server.sql(f"{BAD_INDEX} CREATE VIEW hinted AS SELECT f FROM sizes FORCE INDEX (f)")
    steward.backup()

    skipped = steward.restore(skip_broken=True).outcome.skipped

    assert [bad.name for bad in skipped] == ["sizes.f", "hinted"]
