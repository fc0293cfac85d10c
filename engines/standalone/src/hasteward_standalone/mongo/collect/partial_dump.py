"""Dumps a server without reading some of its collections.

mongodump can skip a collection only within one database, and then takes no oplog. So each database is dumped
by itself, the oplog is read as mongodump would read it, and the pieces are joined into one archive.
"""

from __future__ import annotations

import json
from collections.abc import Callable, Mapping
from dataclasses import replace
from typing import Any

from bson import Timestamp, json_util

from hasteward import EngineContext
from hasteward_standalone.mongo.collect.archive import (
    OPLOG,
    CollectionKind,
    CollectionName,
    Documents,
    End,
    Piece,
    Prelude,
)
from hasteward_standalone.mongo.collect.client import ONE_AT_A_TIME, Client
from hasteward_standalone.mongo.collect.damage import DisruptedError
from hasteward_standalone.mongo.collect.oplog import entries_of

Take = Callable[[Piece], None]
_STORED_OPLOG = CollectionName("local", "oplog.rs")
_TRANSACTIONS = CollectionName("config", "transactions")


def dump_without(
    context: EngineContext,
    client: Client,
    take: Take,
    *,
    skips: Callable[[CollectionName], bool],
    with_oplog: bool,
) -> None:
    """Pass an archive of the server to `take`, in which the collections that it `skips` are empty."""
    start = _oplog_start(context, client) if with_oplog else None
    # The oplog has all changes since this listing, because it starts earlier.
    listing = client.prelude(context, "--oplog") if with_oplog else client.listing(context)
    take(listing)
    for database in dict.fromkeys(name.database for name in listing.names if name != OPLOG):
        _dump_database(context, client, take, listing, database=database, skips=skips)
    if start:
        _dump_oplog(context, client, take, start)


def _dump_database(
    context: EngineContext,
    client: Client,
    take: Take,
    listing: Prelude,
    *,
    database: str,
    skips: Callable[[CollectionName], bool],
) -> None:
    """Pass on the documents and the end of each collection that `listing` has in `database`."""
    listed = [collection for collection in listing.collections if collection.name.database == database]
    unfinished = {collection.name.owner: collection for collection in listed}
    skipped = [name for name in unfinished if skips(name)]
    wanted = [name for name in unfinished if name not in skipped]

    def take_listed(piece: Piece) -> None:
        """Pass on a piece, unless its collection was created after the listing."""
        if isinstance(piece, Prelude) or piece.name.owner not in unfinished:
            return
        if isinstance(piece, End):
            del unfinished[piece.name.owner]
        take(piece)

    if database == _TRANSACTIONS.database:
        # Asked for this database, mongodump would also read the server's internal collections.
        for name in wanted:
            client.dump_collection(context, take_listed, name)
    elif wanted:
        exclusions = [f"--excludeCollection={name.collection}" for name in skipped]
        client.dump(context, take_listed, ONE_AT_A_TIME, f"--db={database}", *exclusions)
    # These were skipped, or dropped meanwhile. The CRC of no documents is 0.
    for name, collection in unfinished.items():
        is_series = collection.kind is CollectionKind.TIME_SERIES
        take(End(listing.name_of_buckets(name) if is_series else name, 0))


def _oplog_start(context: EngineContext, client: Client) -> Timestamp:
    """Return the time of the oplog's last entry, or of the first write of an open transaction."""
    is_open = _query({"state": {"$in": ["prepared", "inProgress"]}})
    starts = [row["startOpTime"]["ts"] for row in client.export(context, _TRANSACTIONS, is_open)]
    newest_first = f"--sort={json.dumps({'$natural': -1})}"
    (last,) = client.export(context, _STORED_OPLOG, newest_first, "--limit=1", "--fields=ts")
    # A forward scan waits for the writes that have an earlier time, but are not committed yet.
    client.export(context, _STORED_OPLOG, _query({"ts": {"$gte": last["ts"]}}), "--limit=1", "--fields=ts")
    start: Timestamp = min([last["ts"], *starts])
    return start


def _dump_oplog(context: EngineContext, client: Client, take: Take, start: Timestamp) -> None:
    """Pass on the oplog from `start` to its end. Raise DisruptedError if a part of that is gone."""
    first: Timestamp | None = None

    def take_entries(piece: Piece) -> None:
        nonlocal first
        if isinstance(piece, Documents) and first is None:
            first = next(entries_of(piece))["ts"]
        if not isinstance(piece, Prelude):
            take(replace(piece, name=OPLOG))

    client.dump_collection(context, take_entries, _STORED_OPLOG, _query({"ts": {"$gte": start}}))
    if first != start:
        raise DisruptedError("the oplog has overflowed during the dump")


def _query(condition: Mapping[str, Any]) -> str:
    return f"--query={json_util.dumps(condition)}"
