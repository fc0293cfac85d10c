"""Lists and discards what restores have left in MongoDB."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace

from hasteward import EngineContext, KeptData, KeptKind, RunFailed, Warned, require_listed
from hasteward_standalone.mongo.collect.archive import CollectionName, Documents, Piece
from hasteward_standalone.mongo.collect.client import Client
from hasteward_standalone.mongo.collect.damage import ServerGoneError
from hasteward_standalone.mongo.collect.journal import (
    STAGED_OR_KEPT,
    Phase,
    ServerState,
    read_state,
    require_no_foreign_restore,
    unfinished_run_error,
)
from hasteward_standalone.mongo.collect.privileges import MongoPrivileges
from hasteward_standalone.mongo.restore.session import exclusive

#: the tools can tell a size only by reading the collection, which must not burden the server for long
_MEASURE_SECONDS = 15
_UNCHECKED = "it has no checksum that would show later writes"


def list_kept(context: EngineContext, client: Client) -> tuple[KeptData, ...]:
    """List the collections that restores have left, with their sizes.

    Measuring a collection means reading all of it, so sizes that are not known after `_MEASURE_SECONDS` stay
    None. A size counts the documents, without indexes and compression.
    """
    state = read_state(context, client)
    maybe_damaged = set(map(str, state.maybe_damaged))
    deadline = context.clock.monotonic() + _MEASURE_SECONDS
    return tuple(
        data
        if data.name in maybe_damaged
        else replace(data, size=_measure_size(context, client, data, deadline))
        for data in _kept_data(state)
    )


def discard(context: EngineContext, client: Client, chosen: tuple[KeptData, ...]) -> None:
    """Drop the `chosen` kept collections under the lock.

    An incomplete time series is live data and is not dropped: the journal only stops calling it incomplete.
    Discarding a part of what a run has kept is safe, because an undo refuses if any collection is missing.
    """
    rights = MongoPrivileges(context, client, client.listing(context))
    databases = sorted({CollectionName.of(data.name).database for data in chosen})
    rights.require(databases)
    with exclusive(context, client, rights, rights.home(databases)) as session:
        if not rights.can_rename and any(data.kind is KeptKind.REPLACED for data in chosen):
            require_no_foreign_restore(session.state.foreign, databases)
        if half_done := session.state.half_swapped:
            raise unfinished_run_error(half_done, client)
        require_listed(chosen, list(_kept_data(session.state)))
        # An INCOMPLETE entry names a database. An ABANDONED record that lists a time series clears its mark.
        accepted_databases = {data.name for data in chosen if data.kind is KeptKind.INCOMPLETE}
        for name, record in session.state.incomplete.items():
            if name.database in accepted_databases:
                session.write(replace(record, phase=Phase.ABANDONED, in_place=[str(name)]))
        session.drop(CollectionName.of(data.name) for data in chosen if data.name not in accepted_databases)


def _kept_data(state: ServerState) -> Iterator[KeptData]:
    """Yield an entry for everything that this cluster's restores have left, with the run that left it.

    A collection was either loaded and never live (LEFTOVER), or set aside by a swap (REPLACED). A database
    with a half-loaded time series is INCOMPLETE.
    """
    by_job = {record.job: record for record in state.journal}
    # A collection's name has the start time ("job") of the run that renamed it last. That may be an undo
    # that was rolled back, so the run that replaced the collection is first looked up by UUID.
    by_uuid = {}
    for swap in state.runs:
        if swap.phase is not Phase.ABANDONED:
            by_uuid.update(dict.fromkeys(swap.outgoing, swap))
    staged = set(state.staged)
    restores = state.restores
    for collection in state.listing.collections:
        match = STAGED_OR_KEPT.match(collection.name.collection)
        if match and state.owns(collection.name):
            record = by_uuid.get(collection.uuid) or by_job.get(match["job"])
            run, job = (record.run, record.job) if record else ("", match["job"])
            kind = KeptKind.LEFTOVER if collection.name in staged else KeptKind.REPLACED
            caution = ""
            if kind is KeptKind.REPLACED:
                has_digest = record is not None and collection.uuid in record.digests
                caution = restores.caution(run) or ("" if has_digest else _UNCHECKED)
            origin = f"database {collection.name.database}"
            yield KeptData(str(collection.name), origin, run, job, kind, caution=caution)
    incomplete = {name.database: record for name, record in state.incomplete.items()}
    for database, record in incomplete.items():
        if not state.share.owns(database, record.subject):
            continue
        # without its run, so that no undo is offered: a time series cannot be set aside
        yield KeptData(database, f"time series in database {database}", "", record.job, KeptKind.INCOMPLETE)


def _measure_size(context: EngineContext, client: Client, data: KeptData, deadline: float) -> int | None:
    """Return the bytes of a kept collection's documents, or None if they cannot be measured.

    MongoDB's tools cannot ask the server for a size, so the whole collection is dumped and its bytes are
    counted. That burdens the server, and is therefore given up at the `deadline`.
    """
    size = 0

    def count(piece: Piece) -> None:
        """Add the documents in a piece of the dump to `size`. Raise RunFailed to end the dump when late."""
        nonlocal size
        if context.clock.monotonic() > deadline:
            raise RunFailed("out of time")
        if isinstance(piece, Documents):
            size += sum(map(len, piece.documents))

    # An INCOMPLETE entry names a live database with a half-loaded time series, not a collection to dump.
    if data.kind is KeptKind.INCOMPLETE or context.clock.monotonic() > deadline:
        return None
    try:
        client.dump_collection(context, count, CollectionName.of(data.name))
    except ServerGoneError as error:
        text = f"{error.message}; if its log shows that, start the server, and drop that collection by hand"
        context.reporter.emit(Warned("restore.server_gone", text))
        return None
    except RunFailed:
        return None
    return size
