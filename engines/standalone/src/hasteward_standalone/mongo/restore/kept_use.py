"""Tells whether a kept collection was written to after it was set aside.

The tools can tell that only by reading it. So the journal gets a digest of the collections that can be read
in a few seconds.
"""

from __future__ import annotations

import contextlib
import zlib
from collections.abc import Sequence
from dataclasses import dataclass, replace

from hasteward import EngineContext, HastewardError, KeptData, RunFailed, Warned
from hasteward_standalone.mongo.collect.archive import Collection, Documents, Piece
from hasteward_standalone.mongo.collect.client import Client
from hasteward_standalone.mongo.collect.damage import ServerGoneError
from hasteward_standalone.mongo.collect.journal import read_state
from hasteward_standalone.mongo.restore.session import Session

_RECORD_SECONDS = 5
_MOST_BYTES = 32 * 2**20
#: the tools cannot wait until a replayed command is on disk; by default, the server flushes every 100 ms
_FLUSH_SECONDS = 0.2


class _TooLarge(Exception):
    """The collection has more than `_MOST_BYTES`."""


@dataclass(slots=True)
class _Digest:
    """A fingerprint of a collection's documents.

    The `checksum` is a sum, because the members of a replica set may order documents differently.
    """

    documents: int = 0
    size: int = 0
    checksum: int = 0

    def add(self, piece: Piece) -> None:
        """Add a piece's documents to the digest. Raise `_TooLarge` to stop reading a large collection."""
        if isinstance(piece, Documents):
            for document in piece.documents:
                self.documents += 1
                self.size += len(document)
                self.checksum += zlib.crc32(document)
        if self.size > _MOST_BYTES:
            raise _TooLarge

    def __str__(self) -> str:
        return f"{self.documents} {self.checksum}"


def record_digests(session: Session, run: str) -> None:
    """Write digests of the collections that `run` has replaced to the journal, to detect later writes.

    That record also ends the run. Collections beyond the limits of size and time get none. The swap is done,
    so errors are ignored. A server that has crashed on a collection takes no note of that, so the note is
    written beforehand.
    """
    context = session.context
    state = session.state
    record = next(record for record in state.runs if record.run == run)
    maybe_damaged = state.maybe_damaged
    replaced = [collection for collection in state.listing.collections if collection.uuid in record.outgoing]
    readable = [collection for collection in replaced if collection.name not in maybe_damaged]
    if not readable:
        if record.ends_later:
            with contextlib.suppress(HastewardError):
                session.write(replace(record, ends_later=False))
        return
    with contextlib.suppress(HastewardError):
        session.write(replace(record, unread=[collection.uuid for collection in readable]))
        context.clock.sleep(_FLUSH_SECONDS)
        try:
            digests = _read_digests(context, session.client, readable)
        except ServerGoneError as error:
            text = f"{error.message}; the swap is done: start the server; what was replaced is not read again"
            context.reporter.emit(Warned("restore.server_gone", text))
        else:
            session.write(replace(record, digests=digests, ends_later=False))


def _read_digests(context: EngineContext, client: Client, kept: Sequence[Collection]) -> dict[str, str]:
    """Return the digests that can be had within the limits, by UUID. Raise ServerGoneError at a crash."""
    deadline = context.clock.monotonic() + _RECORD_SECONDS
    digests = {}
    for collection in kept:
        if context.clock.monotonic() >= deadline:
            break
        try:
            digests[collection.uuid] = str(_read_digest(context, client, collection))
        except ServerGoneError:
            raise
        except _TooLarge, RunFailed:
            continue
    return digests


def in_use(context: EngineContext, client: Client, chosen: Sequence[KeptData]) -> dict[str, str]:
    """Return the `chosen` kept collections that were written to since their swap, each with a reason.

    Discarding them would lose these writes. A collection without a recorded digest is not reported, unless
    a crash has prevented the digest: it has a `KeptData.caution`.
    """
    state = read_state(context, client)
    digests = {record.run: record.digests for record in state.runs}
    collections = {str(collection.name): collection for collection in state.listing.collections}
    maybe_damaged = state.maybe_damaged
    used = {}
    for data in chosen:
        collection = collections.get(data.name)
        if collection is None:
            continue  # `discard` refuses
        recorded = digests.get(data.run, {}).get(collection.uuid)
        if collection.name in maybe_damaged:
            used[data.name] = "it is not checked for writes, as reading it may crash the server"
        elif recorded and _was_written(context, client, collection, recorded):
            used[data.name] = "it was written to after it was set aside"
    return used


def _was_written(context: EngineContext, client: Client, collection: Collection, recorded: str) -> bool:
    """Return whether a kept collection was written to since its digest (``COUNT CHECKSUM``) was `recorded`.

    Only small collections get a digest, so a collection that is now too large to read has grown. If documents
    expire by a TTL, a lower count is taken for the server's own deletions, and not for a write.
    """
    try:
        digest = _read_digest(context, client, collection)
    except _TooLarge:
        return True
    definitions = (collection.options, *collection.metadata.get("indexes", ()))
    expires = any("expireAfterSeconds" in definition for definition in definitions)
    if expires and digest.documents < int(recorded.partition(" ")[0]):
        return False
    return str(digest) != recorded


def _read_digest(context: EngineContext, client: Client, collection: Collection) -> _Digest:
    """Dump a collection to compute its digest. Raise `_TooLarge` if it has more than `_MOST_BYTES`."""
    digest = _Digest()
    client.dump_collection(context, digest.add, collection.name)
    return digest
