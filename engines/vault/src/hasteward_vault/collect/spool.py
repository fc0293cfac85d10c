"""Holds a Raft snapshot in a temporary file without a name, between the server and the repository.

The server limits the time of a whole request, and a client cannot raise that limit. So a request must not
wait for a slow repository. The values in a snapshot are encrypted by the server.
"""

from __future__ import annotations

import contextlib
import shutil
import tempfile
from collections.abc import Iterator
from itertools import chain
from typing import IO

_CHUNK_BYTES = 256 * 1024


class Spool:
    """Stores bytes in `file` until they exceed `room`. The caller then has to stream the rest."""

    def __init__(self, file: IO[bytes] | None, room: int) -> None:
        self._file = file
        self._room = room
        self.length = 0

    def add(self, data: bytes | memoryview) -> bool:
        """Store all of `data`; returns False if there is no room for it."""
        if self._file is None or self.length + len(data) > self._room:
            return False
        try:
            if self._file.write(data) != len(data):
                return False
        except OSError:
            return False
        self.length += len(data)
        return True

    def drain(self) -> Iterator[bytes]:
        """Yield the stored bytes. From then on the spool takes no more."""
        file, self._file = self._file, None
        if file is None:
            return
        file.seek(0)
        while chunk := file.read(min(self.length, _CHUNK_BYTES)):
            self.length -= len(chunk)
            yield chunk

    def read_ahead(self, chunks: Iterator[bytes]) -> Iterator[bytes]:
        """Fetch as many `chunks` now as there is room for, and return an iterator over these and the rest.

        The server limits the time of a request, so an upload should not have to wait for a slow repository.
        """
        for chunk in chunks:
            if not self.add(chunk):
                return chain(self.drain(), [chunk], chunks)
        return self.drain()


@contextlib.contextmanager
def temporary_spool() -> Iterator[Spool]:
    """Provide a spool that takes at most half of the free space in TMPDIR, which restic needs too.

    If no temporary file can be made, the spool has no room, so that everything is streamed.
    """
    with contextlib.ExitStack() as stack:
        try:
            file = stack.enter_context(tempfile.TemporaryFile(buffering=0))
            spool = Spool(file, shutil.disk_usage(tempfile.gettempdir()).free // 2)
        except OSError:
            spool = Spool(None, 0)
        yield spool
