"""Give an engine the pieces of a chain. They are streamed, so no copy of the logs lies on a disk."""

from __future__ import annotations

import hashlib
import io
from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial
from typing import Any, BinaryIO, cast

from hasteward.domain.errors import RunFailed, Unproven
from hasteward.domain.snapshots.log_chains import LogChain, StoredPiece
from hasteward.domain.suggestion import Hint, Suggestion
from hasteward.ports.logs import SavedRange
from hasteward.ports.repository import Repository

_BUFFER_BYTES = 256 * 1024


class _ChunkReader(io.RawIOBase):
    """Makes a file of chunks, each of which is valid only until the next is requested."""

    def __init__(self, chunks: Iterator[memoryview]) -> None:
        self._chunks = chunks
        self._rest = memoryview(b"")

    def readable(self) -> bool:
        return True

    def readinto(self, buffer: Any) -> int:
        while not self._rest:
            chunk = next(self._chunks, None)
            if chunk is None:
                return 0
            self._rest = chunk
        target = memoryview(buffer)
        count = min(len(target), len(self._rest))
        target[:count] = self._rest[:count]
        self._rest = self._rest[count:]
        return count


@contextmanager
def open_piece(repository: Repository, stored: StoredPiece, stall_seconds: float) -> Iterator[BinaryIO]:
    """Yield the bytes of a piece. Reading its last byte raises Unproven unless they match its digest."""
    snapshot = stored.snapshot
    with repository.read(snapshot.id, snapshot.path, stall_seconds=stall_seconds) as chunks:
        yield cast("BinaryIO", io.BufferedReader(_ChunkReader(_checked(chunks, stored)), _BUFFER_BYTES))


def _checked(chunks: Iterator[memoryview], stored: StoredPiece) -> Iterator[memoryview]:
    """Yield the chunks. The last is checked before it is yielded, because no reader asks for more."""
    digest = hashlib.sha256()
    size = 0
    try:
        for chunk in chunks:
            digest.update(chunk)
            size += len(chunk)
            if size == stored.snapshot.size:
                _require_digest(stored, digest.hexdigest())
            yield chunk
    except RunFailed as error:
        error.add_hint(
            Hint("a check tells how far damaged logs can be recovered: ", Suggestion("check", read_data=True))
        )
        raise
    _require_digest(stored, digest.hexdigest())  # The size may be unknown, or wrong.


def _require_digest(stored: StoredPiece, digest: str) -> None:
    if digest != stored.piece.digest:
        raise Unproven(
            f"piece {stored.snapshot.short_id} of the saved logs does not match its digest",
            hint=Hint("check the repository: ", Suggestion("check")),
            code="proof.piece",
        )


def saved_ranges(repository: Repository, part: LogChain, stall_seconds: float) -> tuple[SavedRange, ...]:
    """Return the pieces of a chain without holes, as an engine reads them."""
    return tuple(
        SavedRange(stored.piece.range, partial(open_piece, repository, stored, stall_seconds))
        for stored in part.pieces_to_read()
    )
