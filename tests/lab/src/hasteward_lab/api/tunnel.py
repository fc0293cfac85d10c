"""SPDY streams over an upgraded connection, directly or tunnelled in a WebSocket."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Awaitable, Callable
from typing import TYPE_CHECKING, Protocol

from aiohttp import WSMsgType, web

from hasteward_lab.api.wire import spdy

if TYPE_CHECKING:
    from hasteward_lab.api.context import AuditRecord

_CHUNK_SIZE = 64 << 10
_MAX_QUEUED_CHUNKS = 16
# Seconds to let the client read the last frames before the connection closes.
_CLOSE_TIMEOUT = 2.0


class Wire(Protocol):
    """The transport of SPDY frames."""

    async def read(self) -> bytes:
        """Read some bytes; empty at EOF."""

    async def write(self, data: bytes) -> None:
        """Send bytes; ConnectionError if the client has disconnected."""


class _WebSocketWire:
    """Frames in the messages of a WebSocket."""

    def __init__(self, socket: web.WebSocketResponse) -> None:
        self._socket = socket

    async def read(self) -> bytes:
        while True:
            message = await self._socket.receive()
            if message.type != WSMsgType.BINARY:
                return b""
            # kubectl sends empty messages too, where a frame has no content.
            if message.data:
                return bytes(message.data)

    async def write(self, data: bytes) -> None:
        await self._socket.send_bytes(data)


class _RawWire:
    """Frames on the bare connection, taken over from the HTTP server."""

    def __init__(self, request: web.Request) -> None:
        transport = request.transport
        if transport is None:
            raise ConnectionResetError("the client is gone")
        loop = asyncio.get_running_loop()
        self._reader = asyncio.StreamReader(loop=loop)
        protocol = asyncio.StreamReaderProtocol(self._reader, loop=loop)
        self._transport, self._server = transport, request.protocol
        transport.set_protocol(protocol)
        protocol.connection_made(transport)
        self._writer = asyncio.StreamWriter(transport, protocol, self._reader, loop)

    async def read(self) -> bytes:
        return await self._reader.read(_CHUNK_SIZE)

    async def write(self, data: bytes) -> None:
        self._writer.write(data)
        await self._writer.drain()

    def give_back(self) -> None:
        """Return the connection to the HTTP server and close it."""
        self._transport.set_protocol(self._server)
        self._server.force_close()
        self._transport.close()


class Stream:
    """One stream that the client opened."""

    def __init__(self, tunnel: Tunnel, number: int, headers: dict[str, str]) -> None:
        self.number = number
        self.headers = headers
        self._tunnel = tunnel
        self._arrived: asyncio.Queue[bytes] = asyncio.Queue(_MAX_QUEUED_CHUNKS)
        self._closed = False

    @property
    def kind(self) -> str:
        """The stream type: stdin, stdout, stderr, error or data."""
        return self.headers.get("streamtype", "")

    async def read(self) -> bytes:
        """Read some bytes; empty at EOF."""
        if self._arrived.empty() and self._tunnel.gone.is_set():
            return b""
        return await self._arrived.get()

    async def put(self, data: bytes) -> None:
        """Queue received bytes; empty means EOF."""
        await self._arrived.put(data)

    async def write(self, data: bytes) -> None:
        """Send bytes."""
        for start in range(0, len(data), _CHUNK_SIZE):
            await self._tunnel.send(spdy.data(self.number, data[start : start + _CHUNK_SIZE]))

    async def close(self) -> None:
        """Send EOF."""
        if not self._closed:
            self._closed = True
            await self._tunnel.send(spdy.data(self.number, b"", last=True))


class Tunnel:
    """The server side of a SPDY connection. Only the client opens streams."""

    def __init__(self, wire: Wire) -> None:
        self._wire = wire
        self._codec = spdy.Codec()
        self._streams: dict[int, Stream] = {}
        # Streams in the order the client opens them; None after it disconnects.
        self.opened: asyncio.Queue[Stream | None] = asyncio.Queue()
        self.gone = asyncio.Event()

    async def send(self, data: bytes) -> None:
        """Send a frame; it is dropped if the client has disconnected."""
        with contextlib.suppress(ConnectionError, RuntimeError):
            await self._wire.write(data)

    async def follow(self) -> None:
        """Handle incoming frames until the client disconnects, then signal EOF to every stream."""
        try:
            while data := await self._wire.read():
                for frame in self._codec.feed(data):
                    await self._handle_frame(frame)
        except ConnectionError:
            return
        finally:
            self.gone.set()
            self.opened.put_nowait(None)
            for stream in self._streams.values():
                with contextlib.suppress(asyncio.QueueFull):
                    stream._arrived.put_nowait(b"")

    async def _handle_frame(self, frame: spdy.Frame) -> None:
        """Handle one SPDY frame: accept a new stream, deliver data, answer a ping, or end a stream."""
        stream = self._streams.get(frame.stream)
        if frame.kind == spdy.SYN_STREAM:
            stream = self._streams[frame.stream] = Stream(self, frame.stream, frame.headers)
            await self.send(self._codec.reply(frame.stream))
            self.opened.put_nowait(stream)
        elif frame.kind == spdy.DATA and stream and frame.data:
            await stream.put(frame.data)
        elif frame.kind == spdy.PING:
            await self.send(spdy.control(spdy.PING, frame.data))
        is_reset = frame.kind == spdy.RST_STREAM
        is_last = frame.flags & spdy.FIN and frame.kind in {spdy.DATA, spdy.SYN_STREAM}
        if stream and (is_reset or is_last):
            await stream.put(b"")
            if is_reset:
                self._streams.pop(frame.stream, None)


Serve = Callable[[Tunnel], Awaitable[None]]


async def plain(request: web.Request, protocol: str, serve: Serve) -> web.Response:
    """Upgrade the connection to SPDY and serve it until it closes."""
    wire = _RawWire(request)
    audit: AuditRecord = request["audit"]
    audit.code = 101
    head = (
        "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: SPDY/3.1\r\n"
        f"X-Stream-Protocol-Version: {protocol}\r\n\r\n"
    )
    try:
        await wire.write(head.encode())
        await _run(Tunnel(wire), serve)
    finally:
        wire.give_back()
    return web.Response()


async def inside_websocket(request: web.Request, protocol: str, serve: Serve) -> web.StreamResponse:
    """Upgrade the connection to a WebSocket, and serve SPDY inside its messages until it closes."""
    socket = web.WebSocketResponse(
        protocols=(protocol,), compress=False, max_msg_size=0, timeout=_CLOSE_TIMEOUT
    )
    await socket.prepare(request)
    await _run(Tunnel(_WebSocketWire(socket)), serve)
    await socket.close()
    return socket


async def _run(tunnel: Tunnel, serve: Serve) -> None:
    """Run `serve` while frames are read in the background, then give the client time to disconnect."""
    following = asyncio.get_running_loop().create_task(tunnel.follow())
    try:
        await serve(tunnel)
        with contextlib.suppress(TimeoutError):
            await asyncio.wait_for(tunnel.gone.wait(), _CLOSE_TIMEOUT)
    finally:
        following.cancel()
        await asyncio.gather(following, return_exceptions=True)
