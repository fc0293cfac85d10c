"""`pods/log`: what a container wrote, from a file the kubelet keeps."""

from __future__ import annotations

import asyncio
import datetime as dt
import time
from typing import TYPE_CHECKING

from aiohttp import web

from hasteward_lab.api.errors import ApiError
from hasteward_lab.api.exec import container_of
from hasteward_lab.api.resources import PODS

if TYPE_CHECKING:
    from pathlib import Path

    from hasteward_lab.api.context import ApiContext
    from hasteward_lab.api.requests import Target
    from hasteward_lab.kubelet.logclock import LogClock

_POLL_SECONDS = 0.2
_CHUNK = 1 << 16


def _query_flag(request: web.Request, name: str) -> bool:
    return request.query.get(name) in {"1", "true"}


async def serve(request: web.Request, target: Target, context: ApiContext) -> web.StreamResponse:
    """Send the log; with `follow`, keep sending until the client disconnects or the container exits."""
    pod = context.store.get(PODS, target.namespace, target.name)
    container = container_of(pod, request.query.get("container", ""), "initContainers")
    previous = _query_flag(request, "previous")
    path = context.runtime.log_file(target.namespace, target.name, previous=previous, container=container)
    if path is None:
        raise ApiError(400, _no_log_message(pod["metadata"]["name"], container, previous=previous))
    clock = context.runtime.log_clock(target.namespace, target.name, path)
    response = web.StreamResponse(headers={"Content-Type": "text/plain"})
    await response.prepare(request)
    writer = _Writer(request, response, path, clock if _query_flag(request, "timestamps") else None)
    writer.position = _start_offset(request, path, clock)
    following = _query_flag(request, "follow")
    try:
        await writer.send(last=not following)
        while following:
            # Check before reading, so that output written just before the exit is still sent.
            following = context.runtime.writes(target.namespace, target.name, path)
            await asyncio.sleep(_POLL_SECONDS if following else 0)
            await writer.send(last=not following)
    except ConnectionError:
        pass
    return response


def _no_log_message(pod: str, container: str, *, previous: bool) -> str:
    if previous:
        return f'previous terminated container "{container}" in pod "{pod}" not found'
    return f'container "{container}" in pod "{pod}" is waiting to start: ContainerCreating'


def _start_offset(request: web.Request, path: Path, clock: LogClock) -> int:
    """Return the file offset at which the requested part of the log starts.

    If `tailLines` is combined with `sinceSeconds` or `sinceTime`, the later offset wins.
    """
    query = request.query
    start = 0
    if query.get("sinceSeconds"):
        start = clock.offset(time.time() - int(query["sinceSeconds"]))
    elif query.get("sinceTime"):
        start = clock.offset(dt.datetime.fromisoformat(query["sinceTime"]).timestamp())
    tail = query.get("tailLines")
    if tail is None:
        return start
    data = path.read_bytes()
    lines = data.splitlines(keepends=True)
    first_line = max(0, len(lines) - int(tail))
    tail_size = sum(map(len, lines[first_line:]))
    return max(start, len(data) - tail_size)


class _Writer:
    """Sends a log file from an offset, up to a byte limit; with a clock, lines get timestamps."""

    def __init__(
        self, request: web.Request, response: web.StreamResponse, path: Path, clock: LogClock | None
    ) -> None:
        self._response = response
        self._path = path
        self._clock = clock
        self._bytes_left = int(request.query.get("limitBytes") or 1 << 62)
        self.position = 0

    async def send(self, *, last: bool) -> None:
        """Send new output. With timestamps, an incomplete line is held back until `last`."""
        try:
            with self._path.open("rb") as stream:
                stream.seek(self.position)
                if self._clock is None:
                    while chunk := stream.read(_CHUNK):
                        await self._write(chunk)
                        self.position += len(chunk)
                    return
                for line in stream:
                    if not line.endswith(b"\n") and not last:
                        return
                    await self._write(self._stamp(self._clock) + line)
                    self.position += len(line)
        except FileNotFoundError:
            return

    def _stamp(self, clock: LogClock) -> bytes:
        """Return the timestamp prefix for the log line at the current position."""
        written = dt.datetime.fromtimestamp(clock.written(self.position), dt.UTC)
        return written.strftime("%Y-%m-%dT%H:%M:%S.%f000Z ").encode()

    async def _write(self, data: bytes) -> None:
        """Send as much of the data as the request's `limitBytes` still allows."""
        data = data[: self._bytes_left]
        self._bytes_left -= len(data)
        if data:
            await self._response.write(data)
