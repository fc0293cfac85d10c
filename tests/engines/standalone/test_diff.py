"""`hasteward diff` of two backups of real servers: the database and the table that have grown are named."""

from __future__ import annotations

from typing import Any

import pytest

from hasteward.app.front import PasswordText, RepositoryRequest, World, run
from hasteward_commands.diff.request import ChangeData, DiffData, DiffRequest

pytestmark = pytest.mark.servers


def compare(repository: Any) -> DiffData:
    world = World(entry_points=list, repository=lambda *_: repository)
    request = DiffRequest(RepositoryRequest("memory", PasswordText("none")))
    data: DiffData = run(request, world=world).result()
    return data


def _assert_grown(change: ChangeData, *name: str) -> None:
    assert (change.database, change.name) == name
    assert (change.after or 0) > (change.before or 0) + 100_000


def test_the_table_that_has_grown_in_postgresql_is_named(app: Any, keeper: Any) -> None:
    app.psql('CREATE TABLE "a Log" (line text); INSERT INTO "a Log" VALUES (\'one\'); ANALYZE', "app")
    keeper.backup()
    app.psql(
        "INSERT INTO \"a Log\" SELECT repeat('x', 500) FROM generate_series(1, 2000); CREATE INDEX ON t (v);"
        " ANALYZE",
        "app",
    )
    keeper.backup()
    found = compare(keeper.repository)

    _assert_grown(found.sections[0], "", "database:app")
    _assert_grown(found.tables[0], "app", 'public."a Log"')
    assert [(one.name, one.after) for one in found.objects if one.database == "app"] == [("indexes", 2)]


@pytest.mark.long
def test_the_table_that_has_grown_in_mariadb_is_named(shop: Any, steward: Any) -> None:
    shop.sql("CREATE TABLE later (line TEXT) ENGINE=MyISAM", "shop")
    steward.backup()
    shop.sql("INSERT INTO later SELECT REPEAT('x', 500) FROM seq_1_to_2000", "shop")
    steward.backup()
    found = compare(steward.repository)

    assert (found.sections[0].after or 0) > (found.sections[0].before or 0) + 100_000
    _assert_grown(found.tables[0], "shop", "later")
