"""Keeps the tables that were read ahead of their turn in a temporary file without a name."""

from __future__ import annotations

import shutil
import tempfile
from collections.abc import Hashable, Iterator
from contextlib import suppress

_CHUNK_BYTES = 256 * 1024
#: This much stays in memory, so small tables need no writable folder.
_MEMORY_BYTES = 4 * 1024 * 1024


class Spool:
    """Stores entries one after the other, in at most `limit` bytes and half of the free space in TMPDIR."""

    def __init__(self, limit: int) -> None:
        free = 0
        with suppress(OSError):
            free = shutil.disk_usage(tempfile.gettempdir()).free
        self.room = min(limit, max(free // 2, _MEMORY_BYTES))
        self._file = tempfile.SpooledTemporaryFile(_MEMORY_BYTES, buffering=0)  # noqa: SIM115 - see `close`
        self._entries: dict[Hashable, range] = {}
        #: the end of the unfinished entry; None if it has found no room
        self._end: int | None = 0

    def __contains__(self, key: Hashable) -> bool:
        return key in self._entries

    def add(self, data: bytes) -> bool:
        """Append to the unfinished entry. Return False if there is no room for that entry."""
        end, self._end = self._end, None
        if end is not None and end + len(data) <= self.room:
            with suppress(OSError):
                self._file.seek(end)
                if self._file.write(data) == len(data):
                    self._end = end + len(data)
        return self._end is not None

    def finish(self, key: Hashable) -> None:
        """Store the unfinished entry as `key`, or drop it if it has found no room."""
        if self._end is not None:
            self._entries[key] = range(self._used, self._end)
        self._end = self._used

    def drop_from(self, key: Hashable) -> None:
        """Drop the unfinished entry, and `key` with all later entries if it was stored."""
        while key in self._entries:
            self._entries.popitem()
        self._end = self._used

    def read(self, key: Hashable) -> Iterator[bytes]:
        """Yield the bytes of an entry."""
        entry = self._entries[key]
        self._file.seek(entry.start)
        for offset in entry[::_CHUNK_BYTES]:
            yield self._file.read(min(_CHUNK_BYTES, entry.stop - offset))

    def close(self) -> None:
        """Free the space."""
        self._file.close()

    @property
    def _used(self) -> int:
        return next(reversed(self._entries.values()), range(0)).stop
