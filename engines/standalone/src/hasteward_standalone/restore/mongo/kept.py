"""Lists and discards what restores have left in MongoDB."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace

from hasteward import EngineContext, KeptData, KeptKind, RunFailed, require_listed
from hasteward_standalone.collect.mongo.archive import Documents, Name, Piece
from hasteward_standalone.collect.mongo.client import Client
from hasteward_standalone.collect.mongo.journal import (
    OURS,
    Phase,
    State,
    read_state,
    refuse_unfinished,
    require_none,
)
from hasteward_standalone.collect.mongo.rights import Rights
from hasteward_standalone.restore.mongo.session import exclusive

#: the tools can tell a size only by reading the collection, which must not burden the server for long
_MEASURE_SECONDS = 15


def list_kept(context: EngineContext, client: Client) -> tuple[KeptData, ...]:
    """The sizes are those of the documents, without indexes and compression."""
    listed = list(_listed(read_state(context, client)))
    deadline = context.clock.monotonic() + _MEASURE_SECONDS
    return tuple(replace(data, size=_size(context, client, data, deadline)) for data in listed)


def discard(context: EngineContext, client: Client, chosen: tuple[KeptData, ...]) -> None:
    """An undo checks that it has all of its collections, so it refuses what is partly discarded."""
    rights = Rights(context, client, client.listing(context))
    databases = sorted({Name.of(data.name).database for data in chosen})
    rights.require(databases)
    with exclusive(context, client, rights, rights.home(databases)) as session:
        if not rights.renames and any(data.kind is KeptKind.REPLACED for data in chosen):
            require_none(session.state.foreign, databases)
        if half_done := session.state.half_swapped:
            raise refuse_unfinished(half_done, client)
        require_listed(chosen, list(_listed(session.state)))
        whole = {data.name for data in chosen if data.kind is KeptKind.INCOMPLETE}
        for name, record in session.state.incomplete.items():
            if name.database in whole:
                session.write(replace(record, phase=Phase.ABANDONED, in_place=[str(name)]))
        session.drop(Name.of(data.name) for data in chosen if data.name not in whole)


def _listed(state: State) -> Iterator[KeptData]:
    by_job = {record.job: record for record in state.journal}
    # an undo that was rolled back has given its own name to what an earlier run keeps
    swaps = (record for record in state.runs if record.phase is not Phase.ABANDONED)
    by_uuid = {uuid: record for record in swaps for uuid in record.outgoing}
    staged = set(state.staged)
    for collection in state.listing.collections:
        ours = OURS.match(collection.name.collection)
        if ours and state.owns(collection.name):
            record = by_uuid.get(collection.uuid) or by_job.get(ours["job"])
            run, job = (record.run, record.job) if record else ("", ours["job"])
            kind = KeptKind.LEFTOVER if collection.name in staged else KeptKind.REPLACED
            yield KeptData(str(collection.name), f"database {collection.name.database}", run, job, kind)
    for database, record in {name.database: record for name, record in state.incomplete.items()}.items():
        if not state.share.owns(database, record.subject):
            continue
        # without its run, so that no undo is offered: a time series cannot be set aside
        yield KeptData(database, f"time series in database {database}", "", record.job, KeptKind.INCOMPLETE)


def _size(context: EngineContext, client: Client, data: KeptData, deadline: float) -> int | None:
    size = 0

    def count(piece: Piece) -> None:
        nonlocal size
        if context.clock.monotonic() > deadline:
            raise RunFailed("out of time")
        if isinstance(piece, Documents):
            size += sum(map(len, piece.each))

    if data.kind is KeptKind.INCOMPLETE or context.clock.monotonic() > deadline:
        return None
    try:
        client.dump_collection(context, count, Name.of(data.name))
    except RunFailed:
        return None
    return size
