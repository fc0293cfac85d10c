"""Keeps the tables that were read ahead of their turn in a temporary file without a name."""

from __future__ import annotations

import shutil
import tempfile
from collections.abc import Hashable, Iterator
from contextlib import suppress

_CHUNK_BYTES = 256 * 1024
#: This much stays in memory, so small tables need no writable folder.
_MEMORY_BYTES = 4 * 1024 * 1024


class SpoolFullError(Exception):
    """The spool has no room for more."""


class Spool:
    """Stores entries one after the other, in at most `limit` bytes and half of the free space in TMPDIR."""

    def __init__(self, limit: int) -> None:
        free = 0
        with suppress(OSError):
            free = shutil.disk_usage(tempfile.gettempdir()).free
        self.room = min(limit, max(free // 2, _MEMORY_BYTES))
        self._file = tempfile.SpooledTemporaryFile(_MEMORY_BYTES, buffering=0)  # noqa: SIM115 - see `close`
        self._entries: dict[Hashable, range] = {}
        #: where the unfinished entry lies
        self._start = self._end = 0

    def add(self, data: bytes) -> None:
        """Append to the unfinished entry, or raise SpoolFullError."""
        try:
            self._file.seek(self._end)
            if self._end + len(data) > self.room or self._file.write(data) != len(data):
                raise SpoolFullError
        except OSError as error:
            raise SpoolFullError from error
        self._end += len(data)

    def finish(self, key: Hashable) -> None:
        """Store the unfinished entry as `key`."""
        self._entries[key] = range(self._start, self._end)
        self._start = self._end

    def read(self, key: Hashable) -> Iterator[bytes]:
        """Yield the bytes of an entry."""
        entry = self._entries[key]
        self._file.seek(entry.start)
        for offset in entry[::_CHUNK_BYTES]:
            yield self._file.read(min(_CHUNK_BYTES, entry.stop - offset))

    def clear(self) -> None:
        """Drop all entries."""
        self._entries = {}
        self._start = self._end = 0

    def close(self) -> None:
        """Free the space."""
        self._file.close()
