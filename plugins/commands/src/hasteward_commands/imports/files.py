"""Where a dump is read from: a file, a directory, a pipe or a snapshot."""

from __future__ import annotations

import bz2
import contextlib
import gzip
import hashlib
import lzma
import os
import shutil
import stat
import sys
import tarfile
import tempfile
import zlib
from collections.abc import Callable, Generator, Iterator
from compression import zstd
from datetime import UTC, datetime
from functools import partial
from io import BufferedIOBase, BufferedReader
from itertools import islice
from pathlib import Path
from typing import IO

from hasteward.domain.errors import InvalidInput, RunFailed, Unproven
from hasteward.domain.suggestion import Hint, Suggestion
from hasteward.ports.context import EngineContext, TreeNode
from hasteward.ports.repository import Repository
from hasteward.ports.tree import TreeRepository
from hasteward.streams.chunk_file import as_file
from hasteward_kit.scratch.foreign import cut_dump

STDIN = "-"
_CHUNK_BYTES = 1024 * 1024
_DECOMPRESSORS: dict[bytes, Callable[[BufferedReader], BufferedIOBase]] = {
    b"\x1f\x8b": gzip.open,
    b"BZh": bz2.open,
    b"\xfd7zXZ\0": lzma.open,
    b"\x28\xb5\x2f\xfd": zstd.open,
}
#: bz2 and gzip raise OSError for damaged data
_DAMAGE = (EOFError, OSError, zlib.error, lzma.LZMAError, zstd.ZstdError)
_MOST_NAMES = 3
_SPOOL = "/var/tmp"  # noqa: S108  for a file without a name; /tmp may be in memory


class StoredDump:
    """Implements `DumpFile`. `time` is when it was written; `digest` is known once it has been read."""

    def __init__(self, name: str, time: datetime, read: Callable[[], Generator[bytes]]) -> None:
        self.name = name
        self.time = time
        self.digest = ""
        self._read = read

    @contextlib.contextmanager
    def open(self) -> Iterator[BufferedReader]:
        """Read the dump from its start, without its compression."""
        digest = hashlib.sha256()

        def content(stored: BufferedReader) -> Iterator[bytes]:
            head = stored.peek()
            decompress = next((call for sign, call in _DECOMPRESSORS.items() if head.startswith(sign)), None)
            plain = decompress(stored) if decompress else stored
            try:
                while chunk := plain.read(_CHUNK_BYTES):
                    digest.update(chunk)
                    yield chunk
            except _DAMAGE as error:
                raise cut_dump(self, f"its compression is cut or damaged ({error})") from error

        with contextlib.closing(self._read()) as chunks:
            stream = as_file(content(as_file(chunks)))
            yield stream
            while stream.read(_CHUNK_BYTES):
                pass
        if self.digest not in {"", digest.hexdigest()}:
            raise Unproven(
                f"{self.name} has changed while it was imported",
                hint="wait until nothing writes to it, and run the same command again",
                code="import.changed",
            )
        self.digest = digest.hexdigest()


@contextlib.contextmanager
def local_dump(name: str, now: datetime) -> Iterator[StoredDump]:
    """Yield the file or directory `name`. What comes through a pipe is kept in an unnamed file meanwhile."""
    with contextlib.ExitStack() as stack:
        with _naming_errors(name):
            if name != STDIN and Path(name).is_dir():
                dump = StoredDump(name, _modified(Path(name).stat()), partial(_tar_of, Path(name)))
            else:
                file = sys.stdin.buffer if name == STDIN else stack.enter_context(Path(name).open("rb"))
                if file.isatty():
                    raise InvalidInput(
                        "standard input is a terminal", hint="name the dump's file", code="import.file"
                    )
                status = os.fstat(file.fileno())
                time = _modified(status)
                if not stat.S_ISREG(status.st_mode):
                    spool = stack.enter_context(tempfile.TemporaryFile(dir=os.environ.get("TMPDIR", _SPOOL)))
                    shutil.copyfileobj(file, spool, _CHUNK_BYTES)
                    file, time = spool, now
                shown = "standard input" if name == STDIN else name
                dump = StoredDump(shown, time, partial(_chunks_of, shown, file))
        yield dump


def _modified(status: os.stat_result) -> datetime:
    return datetime.fromtimestamp(status.st_mtime, UTC)


@contextlib.contextmanager
def _naming_errors(name: str) -> Iterator[None]:
    try:
        yield
    except OSError as error:
        raise InvalidInput(
            f"cannot read {error.filename or name}: {error.strerror}",
            hint="check the path and its permissions; a pipe also needs space in TMPDIR or /var/tmp",
            code="import.file",
        ) from error


def _chunks_of(name: str, file: IO[bytes]) -> Generator[bytes]:
    with _naming_errors(name):
        file.seek(0)
        yield from iter(partial(file.read, _CHUNK_BYTES), b"")


def _tar_of(directory: Path) -> Generator[bytes]:
    """Yield a tar of the files directly in `directory`."""
    with _naming_errors(str(directory)):
        for path in sorted(filter(Path.is_file, directory.iterdir())):
            with path.open("rb") as file:
                member = tarfile.TarInfo(path.name)
                member.size = os.fstat(file.fileno()).st_size
                yield member.tobuf()
                yield from _chunks_of(str(path), file)
                yield bytes(-member.size % tarfile.BLOCKSIZE)
        yield bytes(2 * tarfile.BLOCKSIZE)


def dump_in_snapshot(
    context: EngineContext, repository: Repository, snapshot_id: str, path: str, time: datetime
) -> StoredDump:
    """Return the file or directory at `path` in a snapshot."""

    def read() -> Generator[bytes]:
        with repository.read(snapshot_id, path, stall_seconds=context.tuning.stall_seconds) as chunks:
            yield from map(bytes, chunks)

    return StoredDump(f"{path} in snapshot {snapshot_id[:8]}", time, read)


def find_in_snapshot(
    context: EngineContext, repository: TreeRepository, snapshot_id: str, path: str
) -> TreeNode:
    """Return what any restic snapshot has at `path`; without a path, its only file."""
    wanted = "/" + path.strip("/")
    stall = context.tuning.stall_seconds
    listing = Hint("to see its files: ", Suggestion("restic", "ls", snapshot_id))
    nodes = repository.list_tree(snapshot_id, wanted, recursive=not path, stall_seconds=stall)
    if path:
        matching = (node for node in nodes if node.path == wanted and node.kind != "link")
    else:
        matching = (node for node in nodes if node.kind == "file")
    try:
        found = list(islice(matching, _MOST_NAMES))
    except RunFailed as error:
        if "no matching ID" not in error.message:
            raise
        raise InvalidInput(
            f"the repository has no snapshot {snapshot_id}",
            hint=Suggestion("restic", "snapshots"),
            code="snapshot.unknown",
        ) from error
    if len(found) == 1:
        return found[0]
    if found:
        examples = ", ".join(node.path for node in found)
        message = f"snapshot {snapshot_id[:8]} has several files, such as {examples}"
        raise InvalidInput(message, hint=Hint("name the dump as FILE; ", listing), code="import.file")
    raise InvalidInput(
        f"snapshot {snapshot_id[:8]} has no file {path}".rstrip(), hint=listing, code="import.file"
    )
