"""Timestamps for container logs, recorded separately from the file."""

from __future__ import annotations

import asyncio
import bisect
import time
from pathlib import Path

_SAMPLE_SECONDS = 0.5
_MAX_SAMPLES = 20_000


class LogClock:
    """Samples of (time, file size); a line's timestamp is that of the first sample past its start."""

    def __init__(self, path: Path) -> None:
        self.path = path
        self._times: list[float] = []
        self._sizes: list[int] = []

    async def follow(self) -> None:
        """Sample the file size until cancelled."""
        while True:
            self.mark()
            await asyncio.sleep(_SAMPLE_SECONDS)

    def mark(self) -> None:
        """Record the current time and the size of the log file, if the file has grown."""
        size = self.path.stat().st_size if self.path.exists() else 0
        last_size = self._sizes[-1] if self._sizes else 0
        if size > last_size and len(self._sizes) < _MAX_SAMPLES:
            self._times.append(time.time())
            self._sizes.append(size)

    def offset(self, since: float) -> int:
        """Return the offset of the first output written at or after `since`."""
        self.mark()
        index = bisect.bisect_left(self._times, since)
        return self._sizes[index - 1] if index else 0

    def written(self, position: int) -> float:
        """Return the approximate time at which the byte at `position` of the log was written."""
        index = bisect.bisect_right(self._sizes, position)
        return self._times[min(index, len(self._times) - 1)] if self._times else time.time()
