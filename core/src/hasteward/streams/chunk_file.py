"""Read chunks like a file."""

from __future__ import annotations

import io
from collections.abc import Iterator
from typing import Any

_BUFFER_BYTES = 256 * 1024


class _ChunkReader(io.RawIOBase):
    """Makes a file of chunks, each of which is valid only until the next is requested."""

    def __init__(self, chunks: Iterator[bytes | memoryview]) -> None:
        self._chunks = chunks
        self._rest = memoryview(b"")

    def readable(self) -> bool:
        return True

    def readinto(self, buffer: Any) -> int:
        while not self._rest:
            chunk = next(self._chunks, None)
            if chunk is None:
                return 0
            self._rest = memoryview(chunk)
        target = memoryview(buffer)
        count = min(len(target), len(self._rest))
        target[:count] = self._rest[:count]
        self._rest = self._rest[count:]
        return count


def as_file(chunks: Iterator[bytes | memoryview]) -> io.BufferedReader:
    """Return a file that reads the `chunks`."""
    return io.BufferedReader(_ChunkReader(chunks), _BUFFER_BYTES)
