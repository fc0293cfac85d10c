"""A restore gives no user of MongoDB the access that it has lost."""

from __future__ import annotations

from pathlib import Path

import pytest

from hasteward import HostRef

from tests.engines.standalone.support.mongo_kit import PREFIX, connected, mongod, needs_mongo
from tests.engines.standalone.support.standalone_kit import Steward, local

pytestmark = [needs_mongo, pytest.mark.servers]


def test_a_dropped_user_comes_back_only_with_its_lost_database_or_an_empty_server(tmp_path: Path) -> None:
    with mongod(tmp_path) as port, connected(port) as client:
        keeper = Steward(local(tmp_path / "locks"), HostRef(PREFIX), {"db_type": "mongo", "db_port": port})
        wiki = client.wiki

        def users() -> list[str]:
            return sorted(user["user"] for user in client.admin["system.users"].find())

        wiki.pages.insert_one({})
        client.pay.salaries.insert_one({})
        wiki.command("createRole", "viewer", privileges=[], roles=["read"])
        wiki.command("createUser", "app", pwd="old", roles=["readWrite", "viewer"])
        wiki.command("createUser", "clerk", pwd="old", roles=["read", {"role": "read", "db": "pay"}])
        wiki.command("createUser", "dba", pwd="old", roles=[{"role": "root", "db": "admin"}])
        keeper.backup()
        wiki.command("dropAllUsersFromDatabase")
        wiki.command("dropAllRolesFromDatabase")

        result = keeper.restore(keep_old=False)
        assert (users(), [lack.name for lack in result.lacks]) == ([], ["app@wiki"])
        assert [line.partition(":")[0] for line in result.outcome.switched_off] == [
            "the former access of role viewer@wiki",
            "the login of clerk@wiki",
        ]

        client.drop_database("wiki")
        assert (keeper.restore("wiki").lacks, users()) == ((), ["app"])
        with connected(port, username="app", password="old", authSource="wiki") as app:
            assert app.wiki.pages.count_documents({}) == 1

        client.drop_database("wiki")
        client.drop_database("pay")
        keeper.restore("wiki")
        assert users() == ["app", "clerk", "dba"]
