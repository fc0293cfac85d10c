"""A damaged collection of MongoDB: named if it crashes the server, never read if excluded, or else a gap."""

from __future__ import annotations

import os
from collections.abc import Iterator, Sequence
from datetime import UTC, datetime
from pathlib import Path

import pytest

from hasteward import ConnectionLost, HostRef, Refused, RunFailed

from tests.engines.standalone.support.mongo_kit import (
    PREFIX,
    TOOLS,
    Mongo,
    connected,
    mongod,
    needs_mongo,
    replica_set,
)
from tests.engines.standalone.support.standalone_kit import PASSWORD, Steward, Watched, local

pytestmark = [needs_mongo, pytest.mark.servers, pytest.mark.timeout(600)]

INVALID_BSON = 22
INTERRUPTED = 11601


@pytest.fixture(scope="module")
def running(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Mongo]:
    with replica_set(tmp_path_factory.mktemp("mongo")) as server:
        backup = {"pwd": PASSWORD, "roles": ["backup", "restore"]}
        server.client.admin.command("createUser", "keeper", **backup)
        yield server


@pytest.fixture
def server(running: Mongo) -> Iterator[Mongo]:
    running.wipe()
    running.client.shop.orders.insert_one({"_id": 1, "n": 1})
    running.client.shop.orders.create_index("n")
    running.client.shop.totals.insert_one({"_id": 1})
    yield running
    running.client.admin.command("configureFailPoint", "failCommand", mode="off")


@pytest.fixture
def keeper(server: Mongo, tmp_path: Path) -> Steward:
    (tmp_path / "secret").write_text(PASSWORD)
    login = {"db_user": "keeper", "secret_file": str(tmp_path / "secret")}
    options = {"db_type": "mongo", "db_port": server.port, **login}
    return Steward(local(tmp_path / "locks"), HostRef(PREFIX), options)


def fail_reading(server: Mongo, namespace: str, code: int) -> None:
    data = {"failCommands": ["find"], "namespace": namespace, "errorCode": code}
    server.client.admin.command("configureFailPoint", "failCommand", mode="alwaysOn", data=data)


def test_invalid_documents_are_a_gap_and_the_rest_is_of_one_moment(server: Mongo, keeper: Steward) -> None:
    shop = server.client.shop
    shop.create_collection("first", viewOn="totals")
    fail_reading(server, "shop.orders", INVALID_BSON)

    def write_before_the_oplog_is_read(argv: Sequence[str]) -> None:
        if "--collection=oplog.rs" in argv and "--limit=1" not in argv:
            shop.totals.insert_one({"_id": 2})
            shop.orders.insert_one({"_id": 2})

    keeper.host = Watched(keeper.host, write_before_the_oplog_is_read)

    assert list(keeper.gaps()) == [("dump.unread_table", "shop.orders")]

    server.client.admin.command("configureFailPoint", "failCommand", mode="off")
    server.wipe()
    keeper.restore(force=True)
    assert (list(shop.orders.find()), list(shop.first.find())) == ([], [{"_id": 1}, {"_id": 2}])
    assert "n_1" in shop.orders.index_information()


def test_a_collection_is_excluded_also_without_mongoexport(
    server: Mongo, keeper: Steward, tmp_path: Path
) -> None:
    for program in ("mongodump", "mongorestore"):
        (tmp_path / program).symlink_to(TOOLS / program)
    keeper.via = HostRef(("env", f"PATH={tmp_path}:/usr/bin:/bin"))

    keeper.backup(exclude_table_data=("orders",))
    server.wipe()
    keeper.restore(force=True)

    shop = server.client.shop
    assert (list(shop.orders.find()), list(shop.totals.find())) == ([], [{"_id": 1}])


def test_an_excluded_time_series_is_restored_empty_beside_a_whole_one(server: Mongo, keeper: Steward) -> None:
    shop = server.client.shop
    for name in ("kept", "noise"):
        shop.create_collection(name, timeseries={"timeField": "at"})
        shop[name].insert_one({"at": datetime(2026, 1, 1, tzinfo=UTC)})

    keeper.backup(exclude_table_data=("noise",))
    server.wipe()
    keeper.restore(force=True)

    assert (shop.kept.count_documents({}), shop.noise.count_documents({})) == (1, 0)
    assert "timeseries" in shop.noise.options()


def test_an_interrupted_read_is_not_damage(server: Mongo, keeper: Steward) -> None:
    fail_reading(server, "shop.orders", INTERRUPTED)

    with pytest.raises(RunFailed, match="Interrupted"):
        keeper.backup()

    assert keeper.repository.listed == []


def test_a_file_that_crashes_the_server_is_named_excluded_and_replaced(tmp_path: Path) -> None:
    def keeper_at(port: int) -> Steward:
        keeper.options["db_port"] = port
        return keeper

    keeper = Steward(local(tmp_path / "locks"), HostRef(PREFIX), {"db_type": "mongo"})
    with mongod(tmp_path) as port, connected(port) as client:
        client.shop.orders.insert_many({"v": os.urandom(200)} for _ in range(2000))
        client.shop.totals.insert_one({"_id": 1})
        whole = keeper_at(port).backup().snapshot
        table = client.shop.command("collStats", "orders")["wiredTiger"]["uri"].rpartition(":")[2]
        client.admin.command("fsync")
    with (tmp_path / "data" / f"{table}.wt").open("r+b") as file:
        file.seek(200_000)
        file.write(b"x" * 50_000)

    with (
        mongod(tmp_path) as port,
        pytest.raises(ConnectionLost, match=r"collection shop\.orders was read") as failed,
    ):
        keeper_at(port).backup()

    assert failed.value.blamed().hint.endswith("--exclude-table-data shop.orders")
    with mongod(tmp_path) as port, connected(port) as client:
        keeper_at(port).backup(exclude_table_data=("shop.orders",))
        keeper.restore(snapshot=whole)
        assert "can crash the server" in keeper.approval.plans[-1].notes[-1]

    # The restore has read the kept collection, and crashed the server. Nothing reads it again.
    with mongod(tmp_path) as port, connected(port) as client:
        assert len(list(client.shop.orders.find())) == 2000
        assert keeper_at(port).backup().gaps == ()
        with pytest.raises(Refused, match="not checked for writes"):
            keeper.discard()
        keeper.undo()
        keeper.restore(snapshot=whole)
        keeper.undo()
        keeper.restore(snapshot=whole, keep_old=False)
        assert len(list(client.shop.orders.find())) == 2000
