"""Fetches many small log files in one session, for a reader that goes through them in order."""

from __future__ import annotations

import os
import tempfile
import weakref
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import suppress
from typing import BinaryIO

from hasteward import RunFailed
from hasteward_sql.mysql.recovery.binlog.log_events import MAGIC

#: the most that one session fetches
_BATCH_BYTES = 64 * 1024 * 1024
#: A larger file is not fetched whole for a look at its beginning, because a session of its own costs less.
_SMALL_BYTES = 4 * 1024 * 1024
_CHUNK_BYTES = 1024 * 1024

type Write = Callable[[bytes | memoryview], object]


class ReadAhead:
    """Keeps the files of the last session in an unnamed temporary file. `sizes` lists the server's files.

    `fetch_files` passes on whole files, one after the other, and may end early. It is only a shortcut: a file
    that has not come whole is fetched by itself, which tells what is wrong with it.
    """

    def __init__(self, sizes: Mapping[str, int], fetch_files: Callable[[Sequence[str], Write], None]) -> None:
        self._sizes = sizes
        self._fetch_files = fetch_files
        self._previous = ""
        self._batch: _Batch | None = None
        self._has_failed = False

    def chunks_of(self, file: str, at: int, limit: int) -> Iterator[bytes] | None:
        """Return a whole file, or its first `limit` bytes. Return None if it has to be fetched by itself."""
        is_next = file == _neighbour(self._previous, 1)
        self._previous = file
        if at != len(MAGIC):
            return None
        if is_next:
            self._fetch_from(file, step=1, largest=_BATCH_BYTES)
        return self._batch.chunks_of(file, limit) if self._batch and file in self._batch.spans else None

    def fetch_back_from(self, file: str) -> None:
        """Fetch the file and earlier ones, for a reader that goes back through their beginnings."""
        self._fetch_from(file, step=-1, largest=_SMALL_BYTES)

    def _fetch_from(self, file: str, *, step: int, largest: int) -> None:
        """Unless the file is kept, fetch it and as many of the next or previous ones as fit into a batch."""
        if self._has_failed or (self._batch and file in self._batch.spans):
            return
        found: list[tuple[str, int]] = []
        total = 0
        while (size := self._sizes.get(file)) and size <= min(largest, _BATCH_BYTES - total):
            found.append((file, size))
            total += size
            file = _neighbour(file, step)
        sizes = dict(found[::step])
        if len(sizes) <= 1:
            return
        self._batch = None
        # Without this, each file after a damaged one could cost another batch.
        self._has_failed = True
        with suppress(OSError, RunFailed):
            batch = _Batch(total)
            self._fetch_files(list(sizes), batch.write)
            batch.split(sizes)
            self._batch = batch
            self._has_failed = len(batch.spans) < len(sizes) - 1


class _Batch:
    """Log files of `total` bytes, one after the other. `spans` has the place of each that is whole."""

    def __init__(self, total: int) -> None:
        self._room = total
        self._file: BinaryIO = tempfile.TemporaryFile()  # noqa: SIM115  it lasts as long as its readers
        weakref.finalize(self, _discard, self._file)
        self.spans: dict[str, range] = {}

    def write(self, data: bytes | memoryview) -> None:
        """Append bytes, but none of those that the server has logged since the files were listed."""
        self._room -= self._file.write(data[: self._room])

    def split(self, sizes: Mapping[str, int]) -> None:
        """Find the files by their listed sizes, up to the first that has another size."""
        self._file.flush()
        last = list(sizes)[-1]
        start = 0
        for file, size in sizes.items():
            stop = start + size
            is_followed = os.pread(self._file.fileno(), len(MAGIC), stop) == MAGIC
            if not (is_followed or (file == last and not self._room)):
                return
            self.spans[file] = range(start, stop)
            start = stop

    def chunks_of(self, file: str, limit: int) -> Iterator[bytes]:
        span = self.spans[file][: limit or None]
        for start in span[::_CHUNK_BYTES]:
            yield os.pread(self._file.fileno(), min(_CHUNK_BYTES, span.stop - start), start)


def _discard(file: BinaryIO) -> None:
    with suppress(OSError):  # A full disk refuses what is still buffered.
        file.close()


def _neighbour(file: str, step: int) -> str:
    """Return ``log.000003`` for ``log.000002`` and the `step` 1, and "" for ""."""
    base, _, digits = file.rpartition(".")
    return file and f"{base}.{int(digits) + step:06}"
