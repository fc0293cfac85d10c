"""Copies a collection within its database, for logins that cannot rename it. The documents pass through this
process, so the copy ends with it.
"""

from __future__ import annotations

import contextlib
import itertools
import queue
import threading
from collections.abc import Generator
from concurrent.futures import ThreadPoolExecutor

from hasteward import RunFailed, Warned
from hasteward_standalone.mongo.collect.archive import FUNCTIONS, Collection, CollectionName, Piece, Prelude
from hasteward_standalone.mongo.collect.client import BYPASS, VALIDATION_FAILED
from hasteward_standalone.mongo.collect.journal import is_ours
from hasteward_standalone.mongo.collect.oplog import Renamer
from hasteward_standalone.mongo.restore.session import Session


def copy(session: Session, source: Collection, to: CollectionName, *, drop: bool = False) -> None:
    """Copy a collection with its options and indexes, for a login that cannot rename it.

    With `drop`, an existing collection `to` is dropped first. If the validator rejects old documents, `to` is
    dropped and copied again with validation off. Without `drop`, that is done only if `to` is one of
    hasteward's own collections, so that no user data is dropped.
    """
    try:
        _copy(session, source, to, drop=drop, relaxed=False)
    except RunFailed as error:
        if VALIDATION_FAILED not in error.message or not (drop or is_ours(to)):
            raise
        _copy(session, source, to, drop=True, relaxed=True)
        text = f"{source.name} has documents that its validator rejects, so {to} has validationLevel off"
        session.context.reporter.emit(
            Warned("restore.validator", f"{text}; correct the documents, then turn it on")
        )


def _copy(session: Session, source: Collection, to: CollectionName, *, drop: bool, relaxed: bool) -> None:
    """Pipe a dump of `source` into the collection `to`. With `relaxed`, the copy's validator is switched off.

    Raise RunFailed if `source` is no longer the same collection.
    """
    session.context.check_lease()
    options = list(session.memory_options)
    if session.rights.can_bypass_validation(to.database):
        options.append(BYPASS)
    # The tools refuse to drop system.js, so it only gains the stored functions that it lacks.
    if to.collection != FUNCTIONS:
        options.append("--stopOnError")
        if drop:
            options.append("--drop")
    with contextlib.closing(_read(session, source.name)) as pieces:
        prelude = next(pieces)
        if not isinstance(prelude, Prelude) or [collection.uuid for collection in prelude.collections] != [
            source.uuid
        ]:
            raise RunFailed(f"{source.name} was renamed or dropped by others", code="restore.changed")
        archive = itertools.chain([prelude.without_validation([source.name] if relaxed else [])], pieces)
        renamed = Renamer(lambda _: to, None).rename_all(archive)
        session.load(renamed, *options, what=f"copying {source.name}")


def _read(session: Session, name: CollectionName) -> Generator[Piece]:
    """Yield the pieces of a dump of one collection.

    A dump pushes its pieces and a load pulls them, so the dump runs in a thread.
    """
    pieces: queue.Queue[Piece | None] = queue.Queue(2)
    closed = threading.Event()

    def put(piece: Piece | None) -> None:
        """Queue a piece, or None for the end. Raise RunFailed to stop the dump once the reader has gone."""
        while not closed.is_set():
            with contextlib.suppress(queue.Full):
                return pieces.put(piece, timeout=0.1)
        raise RunFailed("the copy has ended")

    def dump() -> None:
        try:
            session.client.dump_collection(session.context, put, name)
        finally:
            put(None)

    with ThreadPoolExecutor(1) as pool:
        dumping = pool.submit(dump)
        try:
            while (piece := pieces.get()) is not None:
                yield piece
            dumping.result()
        finally:
            closed.set()
