"""An archive of mongodump, imported and then restored into a real server."""

from __future__ import annotations

import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest

from hasteward import HostRef, Refused, Unproven

from tests.engines.standalone.support.mongo_kit import PREFIX, TOOLS, Mongo, connected, mongod, needs_mongo
from tests.engines.standalone.support.standalone_kit import Steward, local

pytestmark = [needs_mongo, pytest.mark.servers, pytest.mark.timeout(600)]


@pytest.fixture(scope="module")
def server(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Mongo]:
    with mongod(tmp_path_factory.mktemp("mongo"), "--replSet=rs") as port, connected(port) as client:
        client.admin.command("replSetInitiate")
        while not client.admin.command("hello")["isWritablePrimary"]:
            pass
        client.shop.orders.insert_many({"_id": n, "code": f"c{n}"} for n in range(500))
        client.shop.orders.create_index("code", unique=True)
        client.shop.create_collection("few", viewOn="orders", pipeline=[{"$limit": 2}])
        client.admin.command(
            "createUser", "clerk", pwd="not-a-secret", roles=[{"role": "read", "db": "shop"}]
        )
        yield Mongo(port, client)


@pytest.fixture
def keeper(server: Mongo, tmp_path: Path) -> Steward:
    return Steward(local(tmp_path / "locks"), HostRef(PREFIX), {"db_type": "mongo", "db_port": server.port})


def dumped(server: Mongo, folder: Path, *options: str) -> Path:
    command = [TOOLS / "mongodump", f"--port={server.port}", f"--archive={folder}/dump", "--quiet", *options]
    subprocess.run(command, check=True)
    return folder / "dump"


@pytest.mark.parametrize("options", [("--oplog", "--gzip"), ("--db=shop",)])
def test_an_archive_comes_back(
    server: Mongo, keeper: Steward, tmp_path: Path, options: tuple[str, ...]
) -> None:
    before = server.content()
    snapshot = keeper.imported(dumped(server, tmp_path, *options)).snapshot
    server.wipe()
    if "--oplog" in options:
        server.client.admin.command("dropUser", "clerk")

    keeper.restore(snapshot=snapshot.id)

    assert server.content() == before
    assert [user["user"] for user in server.client.admin.command("usersInfo")["users"]] == ["clerk"]


def test_an_archive_of_one_collection_does_not_remove_the_others(
    server: Mongo, keeper: Steward, tmp_path: Path
) -> None:
    snapshot = keeper.imported(dumped(server, tmp_path, "--db=shop", "--collection=orders")).snapshot

    with pytest.raises(Refused, match=r"the imported dump does not have: collection shop\.few$"):
        keeper.restore(snapshot=snapshot.id)


def test_an_archive_that_is_cut_is_refused(server: Mongo, keeper: Steward, tmp_path: Path) -> None:
    dump = dumped(server, tmp_path)
    dump.write_bytes(dump.read_bytes()[:-100])

    with pytest.raises(Unproven, match="is incomplete: it ends before its last collection"):
        keeper.imported(dump)
