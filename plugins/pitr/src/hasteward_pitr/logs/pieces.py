"""Save a server's log as the pieces of a chain."""

from __future__ import annotations

import tempfile
from collections.abc import Callable, Collection, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import AbstractContextManager, contextmanager
from dataclasses import dataclass, field, replace
from functools import cached_property
from typing import BinaryIO

from hasteward.adapters.folders import SpareSpace, spare_space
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
from hasteward_pitr.logs.drafts import Draft, Drafter

#: The last piece is saved again, extended, until it has this size.
PIECE_BYTES = 64 * 1024 * 1024
#: In a backlog, each piece may be so many times larger than the one before, up to so many full pieces.
#: Large pieces need few starts of restic, and small first ones let even a short run make progress.
_GROWTH = 4
_LARGEST = 16


def with_evidence(tags: SnapshotTags, source: LogSource) -> SnapshotTags:
    """Return the tags with the server's position and boot, if its log tells them."""
    if not provides(source, LogEvidence):
        return tags
    return replace(tags, branch=source.branch.tag if source.branch else "", boot=text_tag(source.boot))


@dataclass
class PieceWriter:
    """Saves the pieces of one run at `path`. `tags` are those that all of them have.

    For `piece_bytes`, `joins_files` and `lacks_tables` see `Drafter`. `require_space` raises if so many more
    bytes must not be saved. `saved` collects each new piece with its snapshot, and `new_bytes` counts what no
    earlier piece had.
    """

    context: EngineContext
    repository: Repository
    path: str
    tags: SnapshotTags
    piece_bytes: int = PIECE_BYTES
    lacks_tables: Callable[[ChainBase, Collection[str]], bool] = lambda _base, _databases: False
    require_space: Callable[[int], None] = lambda _bytes: None
    joins_files: bool = True
    saved: list[tuple[LogPiece, Saved]] = field(default_factory=list)
    new_bytes: int = 0

    def begin(self, source: LogSource, chain: ChainId, base: ChainBase, seen: str) -> LogPiece:
        """Start a chain at the position of the backup `base`, and return its last piece."""
        file, offset = base.position
        nothing = LogRange(file, offset, offset)
        empty = LogPiece(chain, source.member, nothing, offset=0, until=base.time, base=base, seen=seen)
        drafter = self._drafter(source)
        with self._spool() as spool:
            return self._save_backlog(drafter, drafter.first(empty, spool), empty)

    def catch_up(self, source: LogSource, last: LogPiece) -> LogPiece:
        """Save all that the log has after the piece `last`, and return the new last piece."""
        if self._drafter(source).position_after(last.range) is None:
            return last
        return self.renew(source, last)

    def renew(self, source: LogSource, last: LogPiece) -> LogPiece:
        """Save the end of the log even if nothing is new, so that the repository shows the check."""
        drafter = self._drafter(source)
        with self._spool() as spool:
            draft = drafter.extended(last, spool)
            if draft.failure and draft.piece.end_offset == last.end_offset:
                raise draft.failure
            return self._save_backlog(drafter, draft, last)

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
        end = LogPosition(last.range.file, last.range.end)
        drafter = self._drafter(source)
        with self._spool() as spool:
            return self._save_backlog(drafter, drafter.following(renamed, end, self.piece_bytes, spool), last)

    def record_break(self, record: BreakRecord) -> None:
        """Save the record of a break, so that ``get status`` shows it on any machine."""
        tags = replace(self.tags, type=SnapshotType.LOGS_BROKEN, logs=record.tag)
        with self._saving(f"{self.path}-broken.txt", tags) as stream:
            stream.write(f"{record.reason}\n".encode())
            stream.commit()

    @cached_property
    def _space(self) -> SpareSpace:
        """The folder for the pieces, and the size that each may have."""
        spare = spare_space()
        if spare.size < self.piece_bytes:
            return SpareSpace(tempfile.gettempdir(), self.piece_bytes)
        return SpareSpace(spare.folder, min(spare.size, _LARGEST * self.piece_bytes))

    def _drafter(self, source: LogSource) -> Drafter:
        return Drafter(source, self.piece_bytes, self.joins_files, self.lacks_tables, self._space.folder)

    @contextmanager
    def _spool(self) -> Iterator[BinaryIO]:
        """Yield a private temporary file for a piece."""
        folder = self._space.folder
        try:
            with tempfile.TemporaryFile(dir=folder) as spool:
                yield spool
        except OSError as error:
            raise DependencyError(
                f"a piece of the logs could not be kept in {folder}: {error.strerror}",
                hint="set TMPDIR to a folder with at least 300 MiB of free space",
                code="logs.temporary_file",
            ) from error

    def _save_backlog(self, drafter: Drafter, draft: Draft, last: LogPiece) -> LogPiece:
        """Save a draft that follows or extends `last`, and the rest of the log. Return the new last piece.

        The next piece is read while restic saves one. After an error, closing its file ends that reading.
        """
        limit = self.piece_bytes
        with ThreadPoolExecutor(1) as pool, self._spool() as other_spool:
            spool = other_spool
            while not draft.failure and (start := drafter.position_after(draft.piece.range)):
                limit = min(_GROWTH * limit, self._space.size)
                following = pool.submit(drafter.following, draft.piece, start, limit, spool)
                try:
                    self._save(drafter.source, draft, last)
                    last, spool, draft = draft.piece, draft.spool, following.result()
                except BaseException:
                    spool.close()
                    raise
            self._save(drafter.source, draft, last)
        if draft.failure:
            raise draft.failure
        return draft.piece

    def _save(self, source: LogSource, draft: Draft, last: LogPiece) -> None:
        """Save a draft that follows or extends `last` as a snapshot."""
        piece = draft.piece
        self.require_space(piece.length)
        tags = replace(self.tags, proof=PROOF, logs=piece.tag, details=piece.details_tag)
        with self._saving(self.path, with_evidence(tags, source)) as stream:
            for chunk in draft.chunks():
                stream.write(chunk)
            self.saved.append((piece, stream.commit()))
        self.new_bytes += piece.end_offset - last.end_offset
        self.context.reporter.emit(Progress("logs", self.new_bytes))

    def _saving(self, path: str, tags: SnapshotTags) -> AbstractContextManager[SaveStream]:
        context = self.context
        return self.repository.save(
            path, tags, context.clock.now(), stall_seconds=context.tuning.stall_seconds
        )
