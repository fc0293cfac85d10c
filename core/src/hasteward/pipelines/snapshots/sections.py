"""Read the sections of a stored dump, and check their digests."""

from __future__ import annotations

import functools
from collections.abc import Callable, Collection, Generator, Iterator, Sequence
from contextlib import AbstractContextManager, ExitStack
from itertools import chain
from typing import cast

from hasteward.domain.errors import InvalidInput, Unproven
from hasteward.domain.snapshots.listing import Snapshot
from hasteward.domain.snapshots.manifest import Manifest, Section
from hasteward.domain.suggestion import Hint, Suggestion
from hasteward.ports.context import EngineContext, SectionBytes, TreeNode
from hasteward.ports.repository import Repository
from hasteward.ports.tree import TreeRepository
from hasteward.streams.proof import Algorithm, new_digest


class ChunkCursor:
    """Reads a given number of bytes from a stream of chunks."""

    def __init__(self, chunks: Iterator[memoryview]) -> None:
        self._chunks = chunks
        self._rest = memoryview(b"")
        self.position = 0

    def take(self, count: int) -> Generator[memoryview]:
        """Yield the next `count` bytes without copying them. Raise Unproven if the stream ends earlier."""
        while count:
            if not len(self._rest):
                chunk = next(self._chunks, None)
                if chunk is None:
                    raise Unproven(
                        f"the stored file ends at byte {self.position}",
                        hint=Hint("choose another snapshot, and check the repository: ", Suggestion("check")),
                        code="proof.short",
                    )
                self._rest = chunk
            piece, self._rest = self._rest[:count], self._rest[count:]
            self.position += len(piece)
            count -= len(piece)
            yield piece

    def has_more(self) -> bool:
        """Return whether another byte follows, without consuming it."""
        while not self._rest:
            chunk = next(self._chunks, None)
            if chunk is None:
                return False
            self._rest = chunk
        return True

    def skip_to(self, offset: int) -> None:
        """Read and discard the bytes up to `offset`."""
        for _ in self.take(offset - self.position):
            pass


class _CheckedSection(Iterator[memoryview]):
    """The bytes of a section. Raises Unproven at the end if the digest does not match."""

    def __init__(self, cursor: ChunkCursor, section: Section) -> None:
        self._cursor = cursor
        self._section = section
        self._pieces = cursor.take(section.length)
        self._digest = new_digest(Algorithm(section.algorithm))

    def __next__(self) -> memoryview:
        piece = next(self._pieces, None)
        if piece is not None:
            self._digest.update(piece)
            return piece
        if self._digest.hexdigest() != self._section.digest:
            raise Unproven(
                f"section {self._section.key} in the repository does not match its digest",
                hint=Hint(Suggestion("get backups"), "   # select another snapshot"),
                code="proof.section",
            )
        raise StopIteration

    def fed(self) -> Iterator[memoryview]:
        """Yield the bytes that a restore loads: the section without its closing bytes.

        The closing bytes are only for those who read the dump as a file, and are skipped. The digest is not
        checked here: the receiver must compare what arrives with `Section.fed_digest`.
        """
        yield from self._cursor.take(self._section.length - self._section.closing)
        for _ in self._cursor.take(self._section.closing):
            pass


class StoredSections:
    """A proven snapshot as a `RestoreSource`."""

    def __init__(
        self,
        context: EngineContext,
        repository: Repository,
        snapshot: Snapshot,
        manifest: Callable[[], Manifest],
        begun: Iterator[memoryview] | None = None,
        *,
        head_bytes: int = 0,
    ) -> None:
        """Prepare to read `snapshot`; nothing is read yet.

        `manifest` is called on first use to load the manifest. `begun` is a stream of the snapshot's data
        that the caller has already opened; `read` uses it instead of starting restic. Its first `head_bytes`
        stay in memory for further reads, until a read goes beyond them.
        """
        self._context = context
        self._repository = repository
        self._snapshot = snapshot
        self._opened_stream = begun
        self._head_bytes = head_bytes
        self._head: list[memoryview] = []
        self._load_manifest = manifest

    @property
    def snapshot_id(self) -> str:
        """The full id in the repository."""
        return self._snapshot.id

    @functools.cached_property
    def manifest(self) -> Manifest:
        """The snapshot's manifest."""
        return self._load_manifest()

    def read(self, keys: Collection[str]) -> Iterator[tuple[Section, SectionBytes]]:
        """Yield the sections with these keys and their bytes, in stored order, from one restic process.

        The caller must read each section to its end before it asks for the next.
        """
        missing = sorted(set(keys) - {section.key for section in self.manifest.sections})
        if missing:
            raise InvalidInput(f"snapshot {self._snapshot.short_id} has no section {', '.join(missing)}")
        wanted = [section for section in self.manifest.sections if section.key in keys]
        with ExitStack() as stack:
            chunks = self._opened_up_to(max((each.offset + each.length for each in wanted), default=0))
            if chunks is None:
                stall = self._context.tuning.stall_seconds
                begin = self._repository.read(self._snapshot.id, self._snapshot.path, stall_seconds=stall)
                chunks = stack.enter_context(begin)
            cursor = ChunkCursor(chunks)
            for section in wanted:
                cursor.skip_to(section.offset)
                yield section, _CheckedSection(cursor, section)
                if cursor.position != section.offset + section.length:
                    raise Unproven(f"section {section.key} was not read to its end", code="proof.short")

    def _opened_up_to(self, end: int) -> Iterator[memoryview] | None:
        """Return at least the first `end` bytes of the opened stream; None if it is missing or used up."""
        stream = self._opened_stream
        if stream is None:
            return None
        if end > self._head_bytes:
            head, self._head, self._opened_stream = self._head, [], None
            return chain(head, stream)
        missing = end - sum(map(len, self._head))
        while missing > 0 and (chunk := next(stream, None)) is not None:
            self._head.append(memoryview(bytes(chunk)))
            missing -= len(chunk)
        return iter(self._head)


class StoredTree(StoredSections):
    """A proven tree as a `TreeSource`. With `verify`, restic reads again what it has written."""

    verify = False

    def read_path(self, path: str) -> AbstractContextManager[Iterator[memoryview]]:
        """Open a stream of a file's bytes, or of a tar of a directory. restic checks the data as it reads."""
        return self._repository.read(self.snapshot_id, path, stall_seconds=self._context.tuning.stall_seconds)

    def list_path(self, path: str, *, recursive: bool = False) -> Iterator[TreeNode]:
        """List `path` and its contents in the snapshot."""
        return cast("TreeRepository", self._repository).list_tree(
            self.snapshot_id, path, recursive=recursive, stall_seconds=self._context.tuning.stall_seconds
        )

    def restore_path(self, path: str, into: str, *, include: Sequence[str] = ()) -> None:
        """Restore the snapshot's directory `path` into the local directory `into`.

        `include` are restic's patterns for the files to restore; by default, all.
        """
        stall = self._context.tuning.stall_seconds
        cast("TreeRepository", self._repository).restore_tree(
            self.snapshot_id, path, into, include=include, verify=self.verify, stall_seconds=stall
        )
