"""A MongoDB without an oplog: exact values, writes during the dump, and tools that differ."""

from __future__ import annotations

import shlex
import struct
from collections.abc import Callable, Iterator, Sequence
from dataclasses import replace
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

import bson
import pytest
from bson.codec_options import CodecOptions
from bson.raw_bson import RawBSONDocument

from hasteward import HostRef, Refused, RunFailed
from hasteward_standalone.mongo.collect.archive import ArchiveReader, ArchiveWriter, Piece, Prelude

from tests.engines.standalone.support.mongo_kit import (
    PREFIX,
    TOOLS,
    Mongo,
    connected,
    mongod,
    needs_mongo,
    save_as_0_1_0,
)
from tests.engines.standalone.support.standalone_kit import Death, Steward, Watched, local

pytestmark = [needs_mongo, pytest.mark.servers, pytest.mark.timeout(600)]

NEW_YEAR = datetime(2026, 1, 1, tzinfo=UTC)
INVALID_BSON = 22
QUERY_PLAN_KILLED = 175


@pytest.fixture(scope="module")
def running(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Mongo]:
    options = ["--setParameter=enableTestCommands=1", "--setParameter=ttlMonitorEnabled=false"]
    options += ["--setParameter=disableLogicalSessionCacheRefresh=true"]  # it commits writes
    with mongod(tmp_path_factory.mktemp("mongo"), *options) as port, connected(port) as client:
        yield Mongo(port, client)


@pytest.fixture
def server(running: Mongo) -> Iterator[Mongo]:
    running.wipe()
    running.client.shop.orders.insert_one({"_id": 1, "n": 0})
    running.client.blog.posts.insert_one({"_id": 1, "n": 0})
    yield running
    running.client.admin.command("configureFailPoint", "failCommand", mode="off")


@pytest.fixture
def keeper(server: Mongo, tmp_path: Path) -> Steward:
    return Steward(local(tmp_path / "locks"), HostRef(PREFIX), {"db_type": "mongo", "db_port": server.port})


def before_reads(keeper: Steward, act: Callable[[int], object]) -> list[int]:
    """Act before each run of mongodump that reads data. Return their numbers, which begin at 1."""
    reads: list[int] = []

    def tell(argv: Sequence[str]) -> None:
        if "--numParallelCollections=1" in argv:
            reads.append(len(reads) + 1)
            act(reads[-1])

    keeper.host = Watched(keeper.host, tell)
    return reads


def fail(server: Mongo, command: str, namespace: str, code: int, mode: object = "alwaysOn") -> None:
    data = {"failCommands": [command], "namespace": namespace, "errorCode": code}
    server.client.admin.command("configureFailPoint", "failCommand", mode=mode, data=data)


def test_a_write_during_the_first_attempt_is_in_the_second(server: Mongo, keeper: Steward) -> None:
    orders = server.client.shop.orders
    reads = before_reads(keeper, lambda read: read == 2 and orders.update_one({}, {"$inc": {"n": 1}}))

    saved = keeper.backup()

    assert (saved.gaps, reads) == ((), [1, 2, 3])
    assert bson.encode({"_id": 1, "n": 1}) in keeper.repository.files[saved.snapshot]


def test_what_keeps_changing_is_a_gap_of_the_backup_and_of_its_restore(
    server: Mongo, keeper: Steward
) -> None:
    shop = server.client.shop

    def write(read: int) -> None:
        shop.orders.update_one({}, {"$inc": {"n": 1}})
        shop.create_collection(f"day{read}")

    before_reads(keeper, write)

    (gap,) = keeper.backup().gaps

    assert (gap.code, gap.lacks_data, gap.torn) == ("dump.torn", True, ("shop.day3", "shop.orders"))
    assert "replica set of one member" in gap.hint
    assert [tuple(lack.name for lack in keeper.restore(name).lacks) for name in ("blog", "shop")] == [
        (),
        gap.torn,
    ]


@pytest.mark.parametrize("selection", [{"exclude_databases": ("blog",)}, {"exclude_table_data": ("posts",)}])
def test_writes_to_what_is_not_saved_do_not_count(
    server: Mongo, keeper: Steward, selection: dict[str, Any]
) -> None:
    before_reads(keeper, lambda _: server.client.blog.posts.insert_one({}))

    assert keeper.backup(**selection).gaps == ()


def test_the_collection_of_a_running_aggregation_is_neither_torn_nor_lost(
    server: Mongo, keeper: Steward
) -> None:
    host, temporary = keeper.host, server.client.shop["tmp.agg_out.d5ad3c39"]
    before_reads(keeper, lambda _: temporary.insert_many({} for _ in range(100)))
    server.client.shop.orders.insert_one({"text": "x" * 100_000})
    assert keeper.backup().gaps == ()
    keeper.host = host
    temporary.drop()

    later = keeper.backup()

    assert not later.gaps
    assert not later.losses


def test_a_large_server_is_read_once_unless_it_has_committed_a_write(
    server: Mongo, keeper: Steward, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("hasteward_standalone.mongo.dump.LARGE_BYTES", 1)
    keeper.backup()
    reads = before_reads(keeper, lambda read: read > 1 and server.client.shop.orders.insert_one({}))

    assert (keeper.backup().gaps, reads) == ((), [1])
    assert [gap.code for gap in keeper.backup().gaps] == ["dump.torn"]


def test_an_undo_does_not_claim_to_bring_back_a_time_series_that_a_killed_restore_has_dropped(
    server: Mongo, keeper: Steward
) -> None:
    saved, host = with_visits(server), keeper.host
    keeper.backup()

    def die(_: Sequence[str]) -> None:
        if "shop.visits" not in server.names():
            raise Death

    keeper.host = Watched(host, die)
    with pytest.raises(Death):
        keeper.restore(force=True)
    keeper.host = host

    with pytest.raises(Refused, match=r"has dropped the time series shop\.visits"):
        keeper.undo()
    keeper.restore(force=True)
    assert server.content() == saved


def test_a_dump_that_a_drop_has_ended_begins_again(server: Mongo, keeper: Steward) -> None:
    fail(server, "find", "shop.orders", QUERY_PLAN_KILLED, {"times": 1})

    assert keeper.backup().gaps == ()


def test_no_wording_of_the_log_makes_us_read_or_miss_a_damaged_collection(
    server: Mongo, keeper: Steward, tmp_path: Path
) -> None:
    (tmp_path / "mongodump").write_text(
        "#!/bin/bash\necho 'a warning of a later release' >&2\n"
        f'exec {shlex.quote(str(TOOLS / "mongodump"))} "$@"'
        " 2> >(exec sed -u -E 's/(writing|done dumping) .*/at work/' >&2)\n"
    )
    (tmp_path / "mongodump").chmod(0o755)
    keeper.via = HostRef(("env", PREFIX[1].replace("=", f"={tmp_path}:", 1)))
    fail(server, "find", "shop.orders", INVALID_BSON)
    assert list(keeper.gaps()) == [("dump.unread_table", "shop.orders")]
    # The wrapper delays the log, so an earlier collection has to be slow, even for a busy machine.
    slow = {"failCommands": ["find"], "namespace": "blog.posts", "blockConnection": True, "blockTimeMS": 2000}
    server.client.admin.command("configureFailPoint", "failCommand", mode="alwaysOn", data=slow)
    before = server.client.admin.command("top")["totals"]["shop.orders"]["queries"]["count"]

    assert keeper.gaps(exclude_table_data=("orders",)) == {}

    assert server.client.admin.command("top")["totals"]["shop.orders"]["queries"]["count"] == before


def with_visits(server: Mongo) -> dict[str, Any]:
    shop = server.client.shop
    shop.create_collection("visits", timeseries={"timeField": "at", "metaField": "page"})
    shop.visits.insert_one({"at": NEW_YEAR, "page": "/", "ms": 3})
    shop.visits.create_index([("ms", 1), ("page", -1)])
    return server.content()


@pytest.mark.parametrize(
    ("tools", "release", "name"),
    [
        ("100.13.0", "8.3.7", "system.buckets.visits"),
        ("100.18.0", "8.3.7", "visits"),
        pytest.param("100.18.0", "8.0.4", "system.buckets.visits", marks=pytest.mark.long),
    ],
)
def test_a_time_series_is_restored_whichever_tools_have_saved_it(
    server: Mongo, keeper: Steward, tools: str, release: str, name: str
) -> None:
    def as_released(piece: Piece) -> Piece:
        if isinstance(piece, Prelude):
            return replace(piece, header={**piece.header, "tool_version": tools, "server_version": release})
        is_series = piece.name.owner.collection == "visits"
        return replace(piece, name=piece.name._replace(collection=name)) if is_series else piece

    saved = with_visits(server)
    pieces = ArchiveReader().feed(keeper.repository.files[keeper.backup().snapshot])
    snapshot = save_as_0_1_0(keeper, b"".join(map(ArchiveWriter().encode, map(as_released, pieces))))
    server.client.shop.visits.insert_one({"at": NEW_YEAR})

    keeper.restore(snapshot=snapshot, force=True, keep_old=False)

    assert server.content() == saved
    assert not [name for name in server.names() if "hasteward" in name]


def test_a_restore_that_fails_leaves_the_live_time_series_as_it_is(server: Mongo, keeper: Steward) -> None:
    with_visits(server)
    keeper.backup()
    server.client.shop.visits.insert_one({"at": NEW_YEAR})
    live, names = server.content(), server.names()
    data = {"failCommands": ["createIndexes"], "errorCode": 14031}
    server.client.admin.command("configureFailPoint", "failCommand", mode="alwaysOn", data=data)

    with pytest.raises(RunFailed, match="OutOfDiskSpace"):
        keeper.restore(force=True)

    assert (server.content(), server.names()) == (live, names)
    assert keeper.backup().incomplete == ()


def test_a_server_on_another_host_that_offers_no_tls_is_read_without(keeper: Steward) -> None:
    assert keeper.backup(db_host="127.0.0.2").gaps == ()


def text(data: bytes) -> bytes:
    return struct.pack("<i", len(data) + 1) + data + b"\0"


def document(*elements: bytes) -> bytes:
    body = b"".join(elements)
    return struct.pack("<i", len(body) + 5) + body + b"\0"


def nested(depth: int) -> dict[str, Any]:
    return {"a": nested(depth - 1)} if depth else {}


#: the values that a driver can write
VALUES = (
    *(0.0, -0.0, 1.0, 0.1, 5e-324, 1.7976931348623157e308, float("inf"), float("-inf")),
    *("", "\0", "ü😀\u2028", {}, [], [[], [None]], {"b": 1, "a": 2}, {"$a.b": 1, "": 2}, nested(90)),
    *(b"", *(bson.Binary(bytes(range(16)), subtype) for subtype in (0, 1, 2, 3, 4, 5, 128, 255))),
    *(bson.ObjectId("f" * 24), True, False, None, bson.MinKey(), bson.MaxKey()),
    *map(bson.DatetimeMS, (-(2**63), -1, 0, 2**63 - 1)),
    *(bson.Regex("", ""), bson.Regex("(/", "imsux"), bson.Code("f()"), bson.Code("x", {"x": bson.Int64(1)})),
    *(-(2**31), 2**31 - 1, *map(bson.Int64, (1, 2**53 + 1, -(2**63), 2**63 - 1))),
    *(bson.Timestamp(0, 1), bson.Timestamp(2**32 - 1, 2**32 - 1), bson.DBRef("orders", 1, "shop")),
    *map(bson.Decimal128, ("-0", "1.10", "0E-6176", "9.999999999999999999999999999999999E+6144", "NaN")),
)
#: as BSON elements: a NaN with a payload, text that is no UTF-8, undefined, DBPointer, symbol, a name twice
RAW_VALUES = (
    b"\x01v\0" + bytes.fromhex("0100000000f4ff7f"),
    b"\x02v\0" + text(b"\xff\xfe"),
    b"\x06v\0",
    b"\x0cv\0" + text(b"shop.orders") + bytes(12),
    b"\x0ev\0" + text(b"symbol"),
    b"\x0av\0\x08v\0\x01",
)
COLLECTIONS: dict[str, dict[str, Any]] = {
    "capped": {"capped": True, "size": 65536, "max": 50},
    "clustered": {"clusteredIndex": {"key": {"_id": 1}, "unique": True}, "expireAfterSeconds": 10**9},
    "german": {"collation": {"locale": "de@collation=phonebook", "strength": 2, "numericOrdering": True}},
    "checked": {"validator": {"n": {"$gte": bson.Int64(0), "$lt": 0.1e30}}, "validationAction": "warn"},
    "packed": {"storageEngine": {"wiredTiger": {"configString": "block_compressor=zstd"}}},
    "series": {"timeseries": {"timeField": "at", "metaField": "n", "granularity": "hours"}},
    "expiring": {"timeseries": {"timeField": "at"}, "expireAfterSeconds": 10**9},
}
INDEXES: tuple[dict[str, Any], ...] = (
    {"key": {"b": -1, "a": 1}, "unique": True, "partialFilterExpression": {"z": {"$gt": 1.0}, "a": 1}},
    {"key": {"at": 1}, "expireAfterSeconds": 10**9, "sparse": True, "hidden": True},
    {"key": {"title": "text", "body": "text"}, "weights": {"title": 9}, "default_language": "german"},
    {"key": {"place": "2dsphere"}},
    {"key": {"spot": "2d"}, "min": -1.5, "max": 1.5},
    {"key": {"n": "hashed"}},
    {"key": {"$**": 1}, "wildcardProjection": {"a": 1}},
    {"key": {"name": 1}, "collation": {"locale": "simple"}},
)


def exactly(server: Mongo) -> dict[str, Any]:
    """The options, indexes and documents of the database ``odd``, as the bytes that the server answers."""
    database = server.client.get_database("odd", CodecOptions(RawBSONDocument))
    found = {}
    for listed in database.list_collections(filter={"name": {"$not": {"$regex": r"^system\.(?!js)"}}}):
        collection = database[listed["name"]]
        is_view = listed["type"] == "view"
        indexes = [] if is_view else sorted(bson.encode(index) for index in collection.list_indexes())
        documents = [stored.raw for stored in collection.find()]
        in_order = documents if "capped" in listed["options"] else sorted(documents)
        found[listed["name"]] = (bson.encode(listed["options"]), indexes, in_order)
    return found


def test_every_type_and_kind_of_collection_comes_back_byte_for_byte(server: Mongo, keeper: Steward) -> None:
    odd = server.client.odd
    odd.values.insert_many({"_id": number, "v": value} for number, value in enumerate(VALUES))
    for number, element in enumerate(RAW_VALUES):
        odd.raw.insert_one(RawBSONDocument(document(b"\x10_id\0" + struct.pack("<i", number), element)))
    odd.keys.insert_many({"_id": key} for key in (None, 1.5, "", {"b": 1, "a": 2}, b"\0", bson.MaxKey()))
    odd.command("insert", "zero", documents=[{"v": bson.Timestamp(0, 0)}], bypassEmptyTsReplacement=True)
    odd.largest.insert_one({"_id": 1, "v": bytes(16 * 2**20 - 22)})
    odd["system.js"].insert_one({"_id": "f", "value": bson.Code("function () {}")})
    for name, options in COLLECTIONS.items():
        odd.create_collection(name, **options)
        odd[name].insert_many({"_id": 7 * n % 60, "at": NEW_YEAR, "n": n % 3 - 1} for n in range(60))
    indexes = [index | {"name": f"index {number}"} for number, index in enumerate(INDEXES)]
    odd.create_collection("indexed")
    odd.command("createIndexes", "indexed", indexes=indexes)
    odd.command("createIndexes", "german", indexes=indexes[-1:])
    constants = {"long": bson.Int64(1), "double": 1.0, "time": NEW_YEAR, "pattern": bson.Regex("a", "i")}
    pipeline = [{"$sort": {"n": 1, "_id": -1}}, {"$set": {"constants": {"$literal": constants}}}]
    odd.create_collection("view", viewOn="checked", pipeline=pipeline)
    source = exactly(server)
    assert keeper.backup().gaps == ()
    server.wipe()

    keeper.restore(force=True)

    restored = exactly(server)
    assert restored.keys() == source.keys()
    assert [name for name in source if restored[name] != source[name]] == []
