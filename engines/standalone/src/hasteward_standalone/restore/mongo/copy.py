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
from hasteward_standalone.collect.mongo.archive import FUNCTIONS, Collection, Name, Piece, Prelude
from hasteward_standalone.collect.mongo.client import BYPASS, INVALID
from hasteward_standalone.collect.mongo.journal import is_ours
from hasteward_standalone.collect.mongo.oplog import Renamer
from hasteward_standalone.restore.mongo.session import Session


def copy(session: Session, source: Collection, to: Name, *, drop: bool = False) -> None:
    """Copy options, documents and indexes. With `drop`, a collection of that name is dropped first."""
    try:
        _copy(session, source, to, drop=drop, relaxed=False)
    except RunFailed as error:
        if INVALID not in error.message or not (drop or is_ours(to)):
            raise
        _copy(session, source, to, drop=True, relaxed=True)
        text = f"{source.name} has documents that its validator rejects, so {to} has validationLevel off"
        session.context.reporter.emit(Warned("restore.validator", text))


def _copy(session: Session, source: Collection, to: Name, *, drop: bool, relaxed: bool) -> None:
    session.context.check_lease()
    options = [*session.memory_options, *([BYPASS] if session.rights.bypasses(to.database) else [])]
    if to.collection != FUNCTIONS:
        options += ["--stopOnError", *(["--drop"] if drop else [])]
    with contextlib.closing(_read(session, source.name)) as pieces:
        listed = next(pieces)
        if not isinstance(listed, Prelude) or [one.uuid for one in listed.collections] != [source.uuid]:
            raise RunFailed(f"{source.name} was renamed or dropped by others", code="restore.changed")
        archive = itertools.chain([listed.without_validation([source.name] if relaxed else [])], pieces)
        renamed = Renamer(lambda _: to, None).rename_all(archive)
        session.client.load(session.context, renamed, *options, what=f"copying {source.name}")


def _read(session: Session, name: Name) -> Generator[Piece, None, None]:
    """A dump pushes its pieces and a load pulls them, so the dump runs in a thread."""
    pieces: queue.Queue[Piece | None] = queue.Queue(2)
    closed = threading.Event()

    def put(piece: Piece | None) -> None:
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
