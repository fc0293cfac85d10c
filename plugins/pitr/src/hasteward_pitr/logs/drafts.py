"""Read a piece from the server into a temporary file.

That is necessary because its tags describe its end, and restic needs the tags before the first byte.
"""

from __future__ import annotations

import hashlib
import os
import shutil
import tempfile
from collections.abc import Callable, Collection, Iterator
from dataclasses import dataclass, replace
from typing import BinaryIO, NamedTuple

from hasteward.domain.errors import HastewardError, Refused
from hasteward.domain.snapshots.log_pieces import ChainBase, EarlierRange, LogPiece, LogPosition, LogRange
from hasteward.ports.logs import LogSource

LOG_IS_DAMAGED = "recovery.log_broken"
#: A piece has no more files, because its tag lists them, and is an argument of restic.
MOST_FILES = 500
_CHUNK_BYTES = 1024 * 1024


class Draft(NamedTuple):
    """A `piece` whose bytes are in `spool`. `failure` says why the file after it could not be read."""

    piece: LogPiece
    spool: BinaryIO
    failure: HastewardError | None = None

    def chunks(self) -> Iterator[bytes]:
        """Yield the piece's bytes."""
        self.spool.seek(0)
        while chunk := self.spool.read(_CHUNK_BYTES):
            yield chunk


@dataclass(frozen=True, slots=True)
class Drafter:
    """Reads pieces from `source`. A piece is full with `piece_bytes`.

    With `joins_files`, a piece that is not full goes on with the next file, so that small files do not cost a
    start of restic each. `lacks_tables` tells whether a base lacks tables of some databases. `folder` is for
    temporary files.
    """

    source: LogSource
    piece_bytes: int
    joins_files: bool
    lacks_tables: Callable[[ChainBase, Collection[str]], bool]
    folder: str

    def position_after(self, saved: LogRange) -> LogPosition | None:
        """Return where the log goes on after a range, or None if it has nothing new."""
        sizes = self.source.sizes
        if saved.file not in sizes:  # `LogSource.check` has proven that the first file continues it.
            return LogPosition(next(iter(sizes)), 0)
        if saved.end < sizes[saved.file]:
            return LogPosition(saved.file, saved.end)
        files = list(sizes)
        later = files[files.index(saved.file) + 1 :]
        return LogPosition(later[0], 0) if later else None

    def first(self, empty: LogPiece, spool: BinaryIO) -> Draft:
        """Read the first piece of a chain, from the start of the piece `empty`."""
        log_range = self._read(empty.start, self.piece_bytes, None, spool)
        return self._filled(self._ending_with(empty, log_range), spool)

    def following(self, last: LogPiece, start: LogPosition, limit: int, spool: BinaryIO) -> Draft:
        """Read a new piece from `start`, which follows `last`. Of its first file it takes `limit` bytes."""
        log_range = self._read(start, limit, last.range, spool)
        piece = replace(last, offset=last.end_offset, earlier=())
        return self._filled(self._ending_with(piece, log_range), spool)

    def extended(self, last: LogPiece, spool: BinaryIO) -> Draft:
        """Read the piece `last` again with what is new. If that is not possible, read a piece after it."""
        start = self.position_after(last.range) or LogPosition(last.range.file, last.range.end)
        if self._may_grow(last, start):
            try:
                if piece := self._read_again(last, spool):
                    return self._filled(piece, spool)
            except Refused as refusal:
                # Damage in what is saved already does not break the chain. Any other is met again.
                if refusal.code != LOG_IS_DAMAGED:
                    raise
        return self.following(last, start, self.piece_bytes, spool)

    def _may_grow(self, piece: LogPiece, start: LogPosition) -> bool:
        """Return whether the piece can take the log from `start`."""
        has_room_for_file = self.joins_files and len(piece.ranges) < MOST_FILES
        return piece.length < self.piece_bytes and (start.file == piece.range.file or has_room_for_file)

    def _read_again(self, last: LogPiece, spool: BinaryIO) -> LogPiece | None:
        """Read the files of `last`, with what is new in its last one. Return None if the server lacks one."""
        sizes = self.source.sizes
        if last.range.file not in sizes or any(
            sizes.get(saved.file) != saved.end for saved, _ in last.earlier
        ):
            return None
        _empty(spool)
        earlier = []
        length = 0
        for saved in last.ranges:
            start = LogPosition(saved.file, saved.start)
            size_before = _size(spool)
            log_range = self._append(start, self.piece_bytes - length, saved, spool)
            if log_range.start != saved.start:
                # The server no longer has the start, and so the engine has begun at the saved end.
                after = replace(last, offset=last.end_offset)
                return None if last.earlier else self._ending_with(after, log_range)
            earlier.append(EarlierRange(saved, _size(spool) - size_before))
            length += saved.length
        return self._ending_with(replace(last, earlier=tuple(earlier[:-1])), log_range)

    def _filled(self, piece: LogPiece, spool: BinaryIO) -> Draft:
        """Add the next files to a piece until it is full, and complete its description."""
        failure = None
        while (start := self.position_after(piece.range)) and self._may_grow(piece, start):
            size = _size(spool) - sum(earlier.size for earlier in piece.earlier)
            try:
                log_range = self._append(start, self.piece_bytes - piece.length, piece.range, spool)
            except HastewardError as error:
                failure = error
                break
            longer = replace(piece, earlier=(*piece.earlier, EarlierRange(piece.range, size)))
            piece = self._ending_with(longer, log_range)
        digest = hashlib.sha256()
        for chunk in Draft(piece, spool).chunks():
            digest.update(chunk)
        until = piece.until if start else self.source.until
        piece = replace(piece, until=until, digest=digest.hexdigest(), is_partial=start is not None)
        return Draft(piece, spool, failure)

    def _ending_with(self, piece: LogPiece, log_range: LogRange) -> LogPiece:
        """Give the piece its last range, and note a crash before that, or a restore or an undo in it.

        Whether those may not replay onto the base is decided now, because no later run looks at them again.
        """
        piece = replace(
            piece, range=log_range, crash=log_range.file if log_range.follows_crash else piece.crash
        )
        swap = log_range.swap
        # A backup that was tried while an undo was still at work must not put off the next one.
        if swap and (swap.is_undo or piece.swap or self.lacks_tables(piece.base, swap.databases)):
            return replace(piece, swap=LogPosition(log_range.file, swap.end), tried=None)
        return piece

    def _read(self, start: LogPosition, limit: int, last: LogRange | None, spool: BinaryIO) -> LogRange:
        _empty(spool)
        return self.source.read(start, limit, last, spool)

    def _append(self, start: LogPosition, limit: int, last: LogRange, spool: BinaryIO) -> LogRange:
        """Read a range to the end of `spool`. An engine needs an empty file for that."""
        if not _size(spool) and start.file == last.file:
            return self.source.read(start, limit, last, spool)
        with tempfile.TemporaryFile(dir=self.folder) as own:
            log_range = self.source.read(start, limit, last, own)
            own.seek(0)
            shutil.copyfileobj(own, spool, _CHUNK_BYTES)
        return log_range


def _empty(spool: BinaryIO) -> None:
    spool.seek(0)
    spool.truncate()


def _size(spool: BinaryIO) -> int:
    """Go to the end of the file, and return its size."""
    return spool.seek(0, os.SEEK_END)
