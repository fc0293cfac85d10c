"""Emulates the buffers between a process and its exec client: runtime, kubelet and API server."""

from __future__ import annotations

import asyncio
import os
from collections import deque
from typing import IO, TYPE_CHECKING

from hasteward_lab.waiting import ended, ready

if TYPE_CHECKING:
    import subprocess

_READ = 256 << 10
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
        self._pieces: deque[bytes] = deque()
        self._size = 0
        self._changed = asyncio.Event()
        self._over: float | None = None
        self._tasks = [self._loop.create_task(work) for work in (self._fill(pipe), self._bury(process))]

    async def take(self) -> bytes:
        """The next chunk; empty at EOF or when the rest is dropped."""
        late = self._over is not None and self._loop.time() > self._over + _DRAIN_SECONDS
        while not self._pieces:
            self._changed.clear()
            await self._changed.wait()
        if late and self._size > _READ:
            return b""
        data = self._pieces.popleft()
        self._size -= len(data)
        self._changed.set()
        return data

    async def leave(self) -> None:
        """Stop forwarding."""
        for task in self._tasks:
            task.cancel()
        await asyncio.gather(*self._tasks, return_exceptions=True)

    async def _fill(self, pipe: IO[bytes]) -> None:
        descriptor = pipe.fileno()
        os.set_blocking(descriptor, False)
        data = b"?"
        while data:
            while self._size > _BUFFER_SIZE:
                self._changed.clear()
                await self._changed.wait()
            try:
                data = os.read(descriptor, _READ)
            except BlockingIOError:
                await ready(descriptor, write=False)
                continue
            self._pieces.append(data)
            self._size += len(data)
            self._changed.set()

    async def _bury(self, process: subprocess.Popen[bytes]) -> None:
        await ended(process)
        self._over = self._loop.time()
