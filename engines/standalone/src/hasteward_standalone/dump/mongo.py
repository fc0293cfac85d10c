"""Backs up MongoDB as one archive of mongodump, without what restores keep in the server."""

from __future__ import annotations

import contextlib
import hashlib
import re
from collections import Counter
from typing import Any

from hasteward import (
    Algorithm,
    ClusterRef,
    DumpOptions,
    DumpProof,
    DumpSink,
    EngineContext,
    Plan,
    Refused,
    RunFailed,
    Section,
    Step,
    StepDone,
    Warned,
    end_orphans,
)
from hasteward_sql import SIZED
from hasteward_standalone.collect.mongo.archive import OPLOG, Documents, Name, Piece, Prelude, Writer
from hasteward_standalone.collect.mongo.client import Client
from hasteward_standalone.collect.mongo.journal import State, is_live, is_ours, read_state, refuse_unfinished
from hasteward_standalone.collect.mongo.lock import require_free
from hasteward_standalone.collect.mongo.oplog import Renamer, entries_of, operations

#: why mongodump refuses --oplog
_NO_REPLICA_SET = re.compile(r"oplog.*no documents|--oplog.*mongos")
_NO_RIGHT = re.compile(r"oplog.*not authorized")
_NO_MOMENT = "writes during the dump are in it only in part"
_DEFAULTS = DumpOptions()


def dump(
    context: EngineContext,
    cluster: ClusterRef,
    client: Client,
    sink: DumpSink,
    options: DumpOptions = _DEFAULTS,
) -> DumpProof:
    """Save the whole server; a replica set as it is at the end of the dump."""
    listing, note = _listing(context, client)
    state = read_state(context, client, listing)
    if state.unfinished:
        require_free(context, client, listing)
    if state.half_swapped:
        raise refuse_unfinished(state.half_swapped, client)
    databases = sorted({one.name.database for one in listing.collections if is_live(one.name)})
    if not databases:
        raise Refused(
            f"the server in {client} has no collection of a user: a backup of it would hide a data loss",
            hint="check whether it is the right server, and whether its volume is mounted",
            code="dump.empty",
        )
    steps = tuple(Step(f"dump database {name}") for name in databases)
    title = f"dump {cluster} from MongoDB {listing.version} in {client}"
    if not context.approve(Plan(title, steps, notes=(note,))):
        return DumpProof(str(client), listing.version, (), planned_only=True)
    end_orphans(context, client.place)
    if incomplete := sorted({name.database for name in state.incomplete}):
        options.flag_incomplete(incomplete)
    proof = write(context, client, sink, listing)
    if _traces(read_state(context, client)) != _traces(state):
        raise Refused(
            f"another run has worked on {client} during the dump, which may mix old and restored collections",
            hint="wait until it has ended, and run the same command again",
            code="lock.held",
        )
    return proof


def _traces(state: State) -> tuple[int, set[Name]]:
    """What every restore and undo changes. A user who cannot read the journal still sees the names."""
    names = (collection.name for collection in state.listing.collections)
    return len(state.journal), set(filter(is_ours, names))


def _listing(context: EngineContext, client: Client) -> tuple[Prelude, str]:
    """What can be dumped, and how consistent that is."""
    try:
        return client.listing(context, "--oplog"), "with the oplog: all databases are of one moment"
    except RunFailed as error:
        if _NO_REPLICA_SET.search(error.message):
            return client.listing(context), f"the server is no member of a replica set: {_NO_MOMENT}"
        if not _NO_RIGHT.search(error.message):
            raise
    text = f"{client.user} lacks the role backup: only what it may read is dumped, and {_NO_MOMENT}"
    context.reporter.emit(Warned("dump.oplog", text))
    return client.listing(context), text


def write(context: EngineContext, client: Client, sink: DumpSink, listing: Prelude) -> DumpProof:
    """Write the archive as the only section."""
    writer, digest, contents = Writer(), hashlib.sha256(), _Contents()
    renamer = Renamer(_unless_ours, lambda operation: _unless_ours(operation.name))
    filtered = any(is_ours(one.name) for one in listing.collections)

    def take(found: Piece) -> None:
        for piece in renamer.rename(found) if filtered else (found,):
            contents.note(piece)
            data = writer.encode(piece)
            digest.update(data)
            sink.write(data)

    # collections that are not interleaved give the same bytes each time, which the repository stores once
    options = ["--numParallelCollections=1", *(["--oplog"] if listing.has_oplog else [])]
    with contextlib.closing(renamer):
        client.dump(context, take, *options)
    context.reporter.emit(StepDone("dump", f"archive: {sink.position} bytes, digest compared"))
    section = Section("archive", "", 0, sink.position, Algorithm.SHA256, digest.hexdigest())
    return DumpProof(str(client), listing.version, (section,), contents.catalog())


def _unless_ours(name: Name) -> Name | None:
    return None if is_ours(name) else name


class _Contents:
    """The bytes of each collection, with those that were created during the dump."""

    def __init__(self) -> None:
        self._sizes: Counter[Name] = Counter()

    def note(self, piece: Piece) -> None:
        if isinstance(piece, Prelude):
            self._sizes.update({one.name: 0 for one in piece.collections})
        elif isinstance(piece, Documents) and piece.name != OPLOG:
            self._sizes[piece.name] += sum(map(len, piece.each))
        elif isinstance(piece, Documents):
            for operation in operations(entries_of(piece)):
                if operation.verb == "create":
                    self._sizes[operation.name] += 0
                elif operation.verb == "renameCollection":  # newer tools refuse this themselves
                    raise RunFailed(
                        f"{operation.name.collection} was renamed during the dump",
                        hint="run the same command again",
                        code="dump.failed",
                    )

    def catalog(self) -> dict[str, Any]:
        databases: dict[str, Any] = {}
        for rank, (name, size) in enumerate(self._sizes.most_common()):
            if is_live(name):
                entry = databases.setdefault(name.database, {"bytes": 0, "sizes": {}})
                entry["bytes"] += size
                if rank < SIZED:
                    entry["sizes"][name.collection] = size
        return {"databases": databases}
