"""Give an engine the pieces of a chain. Each is fetched when it is needed, and if possible only once."""

from __future__ import annotations

import hashlib
import os
import shutil
import tempfile
import weakref
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import cache, cached_property, partial
from typing import BinaryIO

from hasteward.adapters.folders import SpareSpace, spare_space
from hasteward.domain.errors import RunFailed, Unproven
from hasteward.domain.snapshots.log_chains import LogChain, StoredPiece
from hasteward.domain.suggestion import Hint, Suggestion
from hasteward.ports.logs import SavedRange
from hasteward.ports.repository import Repository
from hasteward.streams.chunk_file import as_file

_BUFFER_BYTES = 256 * 1024


@contextmanager
def open_piece(repository: Repository, stored: StoredPiece, stall_seconds: float) -> Iterator[BinaryIO]:
    """Yield the bytes of a piece. Reading its last byte raises Unproven unless they match its digest."""
    snapshot = stored.snapshot
    with repository.read(snapshot.id, snapshot.path, stall_seconds=stall_seconds) as chunks:
        yield as_file(_checked(chunks, stored))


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


class _PieceReader:
    """Reads the pieces of one chain, and keeps copies in an unnamed file while `spare` has space for them."""

    def __init__(self, repository: Repository, stall_seconds: float, spare: Callable[[], SpareSpace]) -> None:
        self._open_piece = partial(open_piece, repository, stall_seconds=stall_seconds)
        self._spare = cache(spare)
        self._is_full = False
        #: where the file has each piece, by its snapshot's id
        self._copies: dict[str, range] = {}
        self._in_memory: dict[str, bytes] = {}

    @contextmanager
    def open(self, stored: StoredPiece, part: slice) -> Iterator[BinaryIO]:
        """Yield a part of a piece's bytes."""
        key = stored.snapshot.id
        if key not in self._copies and key not in self._in_memory:
            self._copy(stored)
        if key in self._copies:
            yield as_file(self._chunks_at(self._copies[key][part]))
        elif stored.piece.earlier:
            # A piece of several files is small, and must not be fetched again for each of them.
            if key not in self._in_memory:
                self._in_memory.clear()
                with self._open_piece(stored) as piece:
                    self._in_memory[key] = piece.read()
            yield as_file(iter([memoryview(self._in_memory[key])[part]]))
        else:
            with self._open_piece(stored) as piece:
                yield piece

    def _copy(self, stored: StoredPiece) -> None:
        """Append a whole piece to the file, if there is space. It counts only once its digest is right."""
        start = max((copy.stop for copy in self._copies.values()), default=0)
        if self._is_full or start + stored.piece.length >= self._spare().size:
            return
        try:
            with open(self._file.fileno(), "wb", closefd=False) as file, self._open_piece(stored) as piece:
                file.seek(start)
                shutil.copyfileobj(piece, file, _BUFFER_BYTES)
                end = file.tell()
        except OSError:  # a quota, or another program has filled the disk
            self._is_full = True
        else:
            self._copies[stored.snapshot.id] = range(start, end)

    @cached_property
    def _file(self) -> BinaryIO:
        file = tempfile.TemporaryFile(dir=self._spare().folder)  # noqa: SIM115  it lasts as long as the reader
        weakref.finalize(self, file.close)
        return file

    def _chunks_at(self, span: range) -> Iterator[memoryview]:
        for start in span[::_BUFFER_BYTES]:
            yield memoryview(os.pread(self._file.fileno(), min(_BUFFER_BYTES, span.stop - start), start))


def saved_ranges(
    repository: Repository,
    part: LogChain,
    stall_seconds: float,
    spare: Callable[[], SpareSpace] = spare_space,
) -> tuple[SavedRange, ...]:
    """Return the ranges of a chain without holes, as an engine reads them."""
    # The logs after a base backup are read only once, so a copy would gain nothing.
    reader = _PieceReader(
        repository, stall_seconds, partial(SpareSpace, "", 0) if part.base_backups else spare
    )
    pieces = part.pieces_to_read()
    next_offsets = [*(stored.piece.offset for stored in pieces[1:]), part.last.end_offset]
    ranges = []
    for stored, next_offset in zip(pieces, next_offsets, strict=True):
        offset = stored.piece.offset
        start = 0
        for log_range, size in (*stored.piece.earlier, (stored.piece.range, None)):
            stop = None if size is None else start + size
            if offset <= next_offset:  # The piece of an overlapping run has the others too.
                ranges.append(SavedRange(log_range, partial(reader.open, stored, slice(start, stop))))
            offset += log_range.length
            start += size or 0
    return tuple(ranges)
