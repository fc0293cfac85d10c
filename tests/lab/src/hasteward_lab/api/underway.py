"""Emulates the buffers between a process and its exec client: runtime, kubelet and API server."""

from __future__ import annotations

import asyncio
import os
from collections import deque
from typing import IO, TYPE_CHECKING

from hasteward_lab.waiting import ended, ready

if TYPE_CHECKING:
    import subprocess

_READ_SIZE = 256 << 10
#: Total buffer size in bytes.
_BUFFER_SIZE = 4 << 20
#: Seconds for which output is still forwarded after the process has exited.
_DRAIN_SECONDS = 1.0


class Underway:
    """The buffered output of one pipe.

    A real server reports Success and closes when the process exits, even if a slow client has not read
    everything. The rest is lost.
    """

    def __init__(self, process: subprocess.Popen[bytes], pipe: IO[bytes]) -> None:
        self._loop = asyncio.get_running_loop()
        self._chunks: deque[bytes] = deque()
        self._size = 0
        self._changed = asyncio.Event()
        self._exited_at: float | None = None
        self._tasks = [
            self._loop.create_task(work) for work in (self._fill(pipe), self._record_exit_time(process))
        ]

    async def take(self) -> bytes:
        """Return the next chunk of output; empty at EOF.

        If much is still buffered a second after the process exited, EOF comes early: a real server also loses
        the output that a slow client has not read.
        """
        late = self._exited_at is not None and self._loop.time() > self._exited_at + _DRAIN_SECONDS
        while not self._chunks:
            self._changed.clear()
            await self._changed.wait()
        if late and self._size > _READ_SIZE:
            return b""
        data = self._chunks.popleft()
        self._size -= len(data)
        self._changed.set()
        return data

    async def leave(self) -> None:
        """Stop forwarding."""
        for task in self._tasks:
            task.cancel()
        await asyncio.gather(*self._tasks, return_exceptions=True)

    async def _fill(self, pipe: IO[bytes]) -> None:
        """Read the pipe into the buffer, pausing while the buffer is full. An empty chunk marks EOF."""
        descriptor = pipe.fileno()
        os.set_blocking(descriptor, False)
        while True:
            while self._size > _BUFFER_SIZE:
                self._changed.clear()
                await self._changed.wait()
            try:
                data = os.read(descriptor, _READ_SIZE)
            except BlockingIOError:
                await ready(descriptor, write=False)
                continue
            self._chunks.append(data)
            self._size += len(data)
            self._changed.set()
            if not data:
                return

    async def _record_exit_time(self, process: subprocess.Popen[bytes]) -> None:
        await ended(process)
        self._exited_at = self._loop.time()
