"""Save a server's log as the pieces of a chain.

A piece is first read into a private temporary file, because its tags describe its end, and restic needs the
tags before the first byte.
"""

from __future__ import annotations

import hashlib
import tempfile
from collections.abc import Callable, Collection, Iterator, Mapping
from contextlib import AbstractContextManager, contextmanager
from dataclasses import dataclass, field, replace
from typing import BinaryIO

from hasteward.domain.errors import DependencyError
from hasteward.domain.events import Progress
from hasteward.domain.snapshots.listing import PROOF
from hasteward.domain.snapshots.log_pieces import (
    BreakRecord,
    ChainBase,
    ChainId,
    LogPiece,
    LogPosition,
    LogRange,
)
from hasteward.domain.snapshots.tags import SnapshotTags, SnapshotType, text_tag
from hasteward.ports.context import EngineContext
from hasteward.ports.logs import LogEvidence, LogSource
from hasteward.ports.optional import provides
from hasteward.ports.repository import Repository, Saved, SaveStream

#: The last piece is saved again, extended, until it has this size. So a GiB of logs leaves 16 snapshots.
PIECE_BYTES = 64 * 1024 * 1024
_CHUNK_BYTES = 1024 * 1024


def next_start(last: LogRange, sizes: Mapping[str, int], piece_bytes: int) -> LogPosition | None:
    """Return where the piece after `last` starts, or None if the log has nothing new."""
    if last.end < sizes[last.file]:
        return LogPosition(last.file, last.start if last.length < piece_bytes else last.end)
    files = list(sizes)
    later = files[files.index(last.file) + 1 :]
    return LogPosition(later[0], 0) if later else None


def with_evidence(tags: SnapshotTags, source: LogSource) -> SnapshotTags:
    """Return the tags with the server's position and boot, if its log tells them."""
    if not provides(source, LogEvidence):
        return tags
    return replace(tags, branch=source.branch.tag if source.branch else "", boot=text_tag(source.boot))


@dataclass(slots=True)
class PieceWriter:
    """Saves the pieces of one run at `path`. `tags` are those that all of them have.

    `lacks_tables` tells whether a base lacks tables of some databases. `require_space` raises if so many
    more bytes must not be saved. `saved` collects each new piece with its snapshot, and `new_bytes` counts
    what no earlier piece had.
    """

    context: EngineContext
    repository: Repository
    path: str
    tags: SnapshotTags
    piece_bytes: int = PIECE_BYTES
    lacks_tables: Callable[[ChainBase, Collection[str]], bool] = lambda _base, _databases: False
    require_space: Callable[[int], None] = lambda _bytes: None
    saved: list[tuple[LogPiece, Saved]] = field(default_factory=list)
    new_bytes: int = 0

    def begin(self, source: LogSource, chain: ChainId, base: ChainBase, seen: str) -> LogPiece:
        """Start a chain at the position of the backup `base`, and return its last piece."""
        with self._reading(source, base.position, None) as (log_range, spool):
            first = LogPiece(chain, source.member, log_range, offset=0, until=base.time, base=base, seen=seen)
            self.new_bytes += log_range.length
            first = self._save(source, self._with_swap(first), spool)
        return self.catch_up(source, first)

    def catch_up(self, source: LogSource, last: LogPiece) -> LogPiece:
        """Save all that the log has after the piece `last`, and return the new last piece."""
        while start := next_start(last.range, source.sizes, self.piece_bytes):
            last = self._save_from(source, start, last)
        return last

    def renew(self, source: LogSource, last: LogPiece) -> LogPiece:
        """Save the end of a log that has nothing new, so that the repository shows that it was checked."""
        saved = last.range
        start = saved.start if saved.length < self.piece_bytes else saved.end
        return self._save_from(source, LogPosition(saved.file, start), last)

    def name_base(self, source: LogSource, last: LogPiece, base: ChainBase) -> LogPiece:
        """Begin a piece that names a newer backup, at the end of the log.

        The piece `last` stays as it is, because it may be the only one that names the earlier backup.
        """
        files = list(source.sizes)
        since_base = files[files.index(base.position.file) + 1 :]
        crash = last.crash if last.crash in since_base else ""
        swap = last.swap
        if swap and swap.file not in since_base:
            is_after_base = swap.file == base.position.file and swap.offset > base.position.offset
            swap = swap if is_after_base else None
        renamed = replace(last, base=base, crash=crash, swap=swap)
        return self._save_from(source, LogPosition(last.range.file, last.range.end), renamed)

    def record_break(self, record: BreakRecord) -> None:
        """Save the record of a break, so that ``get status`` shows it on any machine."""
        tags = replace(self.tags, type=SnapshotType.LOGS_BROKEN, logs=record.tag)
        with self._saving(f"{self.path}-broken.txt", tags) as stream:
            stream.write(f"{record.reason}\n".encode())
            stream.commit()

    def _save_from(self, source: LogSource, start: LogPosition, last: LogPiece) -> LogPiece:
        """Save the piece from `start`, which extends or follows `last`."""
        with self._reading(source, start, last.range) as (log_range, spool):
            is_extension = (log_range.file, log_range.start) == (last.range.file, last.range.start)
            offset = last.offset if is_extension else last.end_offset
            crash = log_range.file if log_range.follows_crash else last.crash
            piece = self._with_swap(replace(last, range=log_range, offset=offset, crash=crash))
            self.new_bytes += piece.end_offset - last.end_offset
            return self._save(source, piece, spool)

    def _with_swap(self, piece: LogPiece) -> LogPiece:
        """Mark the piece if a restore or an undo in its new part may not replay onto its base.

        That is decided before the piece is saved, because no later run reads that part again.
        """
        swap = piece.range.swap
        # A backup that was tried while an undo was still at work must not put off the next one.
        if swap and (swap.is_undo or piece.swap or self.lacks_tables(piece.base, swap.databases)):
            return replace(piece, swap=LogPosition(piece.range.file, swap.end), tried=None)
        return piece

    @contextmanager
    def _reading(
        self, source: LogSource, start: LogPosition, last: LogRange | None
    ) -> Iterator[tuple[LogRange, BinaryIO]]:
        """Yield the range that the engine has read from `start`, and a file with its bytes."""
        try:
            with tempfile.TemporaryFile() as spool:
                yield source.read(start, self.piece_bytes, last, spool), spool
        except OSError as error:
            raise DependencyError(
                f"a piece of the logs could not be kept in {tempfile.gettempdir()}: {error.strerror}",
                hint="set TMPDIR to a folder with at least 100 MiB of free space",
                code="logs.temporary_file",
            ) from error

    def _save(self, source: LogSource, piece: LogPiece, spool: BinaryIO) -> LogPiece:
        """Save the bytes in `spool` as the snapshot of `piece`, and return the piece as it is stored."""
        self.require_space(piece.range.length)
        digest = hashlib.sha256()
        for chunk in _chunks(spool):
            digest.update(chunk)
        is_up_to_date = next_start(piece.range, source.sizes, self.piece_bytes) is None
        until = source.until if is_up_to_date else piece.until
        piece = replace(piece, until=until, digest=digest.hexdigest(), is_partial=not is_up_to_date)
        tags = replace(self.tags, proof=PROOF, logs=piece.tag, details=piece.details_tag)
        with self._saving(self.path, with_evidence(tags, source)) as stream:
            for chunk in _chunks(spool):
                stream.write(chunk)
            self.saved.append((piece, stream.commit()))
        self.context.reporter.emit(Progress("logs", self.new_bytes))
        return piece

    def _saving(self, path: str, tags: SnapshotTags) -> AbstractContextManager[SaveStream]:
        context = self.context
        return self.repository.save(
            path, tags, context.clock.now(), stall_seconds=context.tuning.stall_seconds
        )


def _chunks(spool: BinaryIO) -> Iterator[bytes]:
    spool.seek(0)
    while chunk := spool.read(_CHUNK_BYTES):
        yield chunk
