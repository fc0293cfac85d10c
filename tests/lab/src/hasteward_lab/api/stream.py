"""Relays one exec stream between a WebSocket and the pipes of a real process."""

from __future__ import annotations

import asyncio
import base64
import binascii
import contextlib
import fcntl
import json
import os
import select
import socket as sockets
import struct
import termios
from typing import IO, TYPE_CHECKING

from aiohttp import WSMsgType, web

from hasteward_lab.api.accident import accident, on_the_wire, stdin_damage
from hasteward_lab.api.messages import (
    CLOSE,
    ERROR,
    MAX_FRAME,
    PAYLOAD,
    STDERR,
    STDIN,
    STDOUT,
    exit_status,
    frames,
)
from hasteward_lab.api.underway import Underway
from hasteward_lab.damage import NORMAL_CLOSE, SUCCESS, Frame
from hasteward_lab.waiting import ended, ready

if TYPE_CHECKING:
    import subprocess

    from hasteward_lab.api.runtime import Runtime
    from hasteward_lab.faults import Fault

_DISCONNECT_POLL_SECONDS = 0.2


class Codec:
    """How channels and bytes are written in one of the subprotocols."""

    def __init__(self, protocol: str) -> None:
        self.base64 = "base64" in protocol
        self.has_status = protocol.startswith(("v4", "v5"))
        self.has_close = protocol.startswith("v5")

    async def send(self, socket: web.WebSocketResponse, channel: int, data: bytes) -> None:
        """Send one message."""
        if self.base64:
            await socket.send_str(str(channel) + base64.b64encode(data).decode())
        else:
            await socket.send_bytes(bytes((channel,)) + data)

    def decode(self, data: bytes | str) -> tuple[int, bytes]:
        """Split a client's message into channel and data; the channel is -1 if it cannot be decoded."""
        if not data:
            return -1, b""
        if isinstance(data, str) and not self.base64:
            # The official Python client sends text; a real server takes its bytes.
            data = data.encode()
        if isinstance(data, bytes):
            return data[0], data[1:]
        try:
            return int(data[0]), base64.b64decode(data[1:])
        except ValueError, binascii.Error:
            return -1, b""


class Session:
    """One exec session, from the first frame to the exit status."""

    def __init__(
        self,
        request: web.Request,
        socket: web.WebSocketResponse,
        codec: Codec,
        process: subprocess.Popen[bytes],
        *,
        runtime: Runtime,
        fault: Fault | None,
    ) -> None:
        self._request = request
        self._socket = socket
        self._codec = codec
        self._process = process
        self._runtime = runtime
        self._fault = fault
        self._bytes_relayed = {"stdin": 0, "stdout": 0}
        self._client_gone = asyncio.Event()
        # Set when a simulated runtime failure ends the stream early, with a status that may be false.
        self._ended_early = asyncio.Event()
        self._loop = asyncio.get_running_loop()

    async def run(self) -> None:
        """Relay the stream until the process exits or the client disconnects."""
        await self._codec.send(self._socket, STDOUT, b"")
        process = self._process
        receiving = self._loop.create_task(self._receive())
        watching = self._loop.create_task(self._watch_client())
        output_task = self._loop.create_task(self._relay_output())
        interruptions = [
            self._loop.create_task(event.wait()) for event in (self._client_gone, self._ended_early)
        ]
        await asyncio.wait({output_task, *interruptions}, return_when=asyncio.FIRST_COMPLETED)
        for task in (*interruptions, watching):
            task.cancel()
        output_done = output_task.done() and output_task.exception() is None
        if not self._client_gone.is_set() and (output_done or self._ended_early.is_set()):
            # aiohttp's close() does not wait for the client's reply while another task is receiving.
            receiving.cancel()
            await asyncio.gather(receiving, return_exceptions=True)
            with contextlib.suppress(ConnectionError, TimeoutError):
                await self._finish(output_done and not self._ended_early.is_set())
        output_task.cancel()
        await asyncio.gather(output_task, *interruptions, watching, return_exceptions=True)
        # Deliver the input received before the client disconnected, then a normal EOF.
        await asyncio.gather(receiving, return_exceptions=True)
        pipes = [process.stdout, process.stderr]
        is_orphaned = self._fault and self._fault.kind == "orphan" and self._client_gone.is_set()
        if self._ended_early.is_set() or is_orphaned:
            # With the kubelet or runtime gone, stdin is never closed and the process blocks on it.
            pipes.append(process.stdin)
        else:
            _close(process.stdin)
        held = [pipe for pipe in pipes if pipe]
        self._runtime.adopt(process, held)

    async def _relay_output(self) -> bool:
        """Relay stdout and stderr until EOF; True if the process has exited too."""
        fault = self._fault
        if fault and fault.kind == "frames" and fault.stream != "stdin":
            for frame in await accident(self._process, fault):
                await self._play_frame(frame)
            await self._client_gone.wait()
            return False
        pumps = [self._loop.create_task(self._pump(pipe, channel)) for pipe, channel in self._output_pipes()]
        try:
            await asyncio.gather(*pumps)
        except _EarlyEnd:
            return False
        finally:
            for pump in pumps:
                pump.cancel()
        await ended(self._process)
        return True

    async def _play_frame(self, frame: Frame) -> None:
        """Send a frame, or cut, reset or stall the connection, as its `act` says."""
        transport = self._request.transport
        if transport is None or frame.act == "stall":
            await self._client_gone.wait()
        elif frame.act == "abort":
            await self._reset()
        elif frame.act == "cut":
            transport.close()
            self._client_gone.set()
        else:
            wire = on_the_wire(frame)
            transport.write(wire[: len(wire) // 2] if frame.act == "half" else wire)

    def _output_pipes(self) -> list[tuple[IO[bytes], int]]:
        """Return the output pipes that the process has, each with its channel number."""
        pairs = ((self._process.stdout, STDOUT), (self._process.stderr, STDERR))
        return [(pipe, channel) for pipe, channel in pairs if pipe]

    async def _finish(self, complete: bool) -> None:
        """Send the exit status, unless a fault suppresses it, and close the WebSocket.

        `complete` is False if a fault ended the stream early. The status is then a false Success.
        """
        fault_kind = self._fault.kind if self._fault else ""
        if self._codec.has_status and not (complete and fault_kind == "no-status"):
            fakes_success = not complete or (
                fault_kind == "exit" and self._fault and self._fault.damage == "false"
            )
            status = exit_status(0 if fakes_success else self._process.returncode)
            await self._codec.send(self._socket, ERROR, json.dumps(status).encode())
        elif self._fault:
            await asyncio.sleep(self._fault.seconds)
        await self._socket.close(code=1000)

    async def _pump(self, pipe: IO[bytes], channel: int) -> None:
        """Copy an output pipe to the client until EOF, injecting the fault into stdout."""
        underway = Underway(self._process, pipe)
        try:
            while data := await underway.take():
                if channel == STDOUT:
                    data = await self._damage("stdout", data)
                await self._send(channel, data)
                if channel == STDOUT:
                    await self._fail_if_due("stdout")
        finally:
            await underway.leave()
        # containerd stops forwarding stdin once the process has closed one of its outputs.
        _close(self._process.stdin)

    async def _send(self, channel: int, data: bytes) -> None:
        """Send data on a channel, waiting for a slow client. After a disconnect, block until cancelled."""
        if self._codec.base64:
            for start in range(0, len(data), PAYLOAD):
                await self._codec.send(self._socket, channel, data[start : start + PAYLOAD])
            return
        transport = self._request.transport
        if transport is None or transport.is_closing():
            self._client_gone.set()
            await asyncio.Event().wait()
            return
        # Write straight to the transport: batching many frames in one write is much faster.
        transport.write(frames(channel, data))
        if self._request.protocol.writing_paused:
            try:
                await self._request.protocol._drain_helper()
            except ConnectionError:
                self._client_gone.set()
        else:
            await asyncio.sleep(0)

    async def _receive(self) -> None:
        """Relay stdin, and detect a disconnect."""
        while True:
            message = await self._socket.receive()
            if message.type not in {WSMsgType.BINARY, WSMsgType.TEXT}:
                self._client_gone.set()
                return
            if len(message.data) > MAX_FRAME:
                await self._reject_oversized_message()
                return
            channel, data = self._codec.decode(message.data)
            if channel == STDIN and data:
                data = await self._damage("stdin", data)
                await self._write_stdin(data)
                await self._fail_if_due("stdin")
            elif channel == CLOSE and self._codec.has_close and data[:1] == b"\x00":
                _close(self._process.stdin)

    async def _reject_oversized_message(self) -> None:
        """End the session because the client sent an oversized message: close in v5, otherwise abort."""
        self._client_gone.set()
        if self._codec.has_close:
            await self._socket.close(code=1000)
        elif self._request.transport:
            self._request.transport.abort()

    async def _write_stdin(self, data: bytes) -> None:
        """Write data to the process's stdin; the data is dropped if that pipe is closed."""
        pipe = self._process.stdin
        if pipe is None or pipe.closed:
            return
        descriptor = pipe.fileno()
        os.set_blocking(descriptor, False)
        view = memoryview(data)
        while view and not pipe.closed:
            try:
                view = view[os.write(descriptor, view) :]
            except BlockingIOError:
                await ready(descriptor, write=True)
            except BrokenPipeError:
                return

    async def _watch_client(self) -> None:
        """Detect a disconnect even while stdin is not being read."""
        transport = self._request.transport
        socket = transport.get_extra_info("socket") if transport else None
        if socket is None:
            self._client_gone.set()
            return
        poll = select.poll()
        poll.register(socket.fileno(), select.POLLRDHUP)
        while not poll.poll(0) and socket.fileno() >= 0:  # noqa: ASYNC110 - POLLRDHUP has to be polled
            await asyncio.sleep(_DISCONNECT_POLL_SECONDS)
        self._client_gone.set()

    async def _damage(self, stream: str, data: bytes) -> bytes:
        """Count the bytes of a chunk, and truncate or corrupt it if it reaches the fault's offset."""
        fault = self._fault
        chunk_start = self._bytes_relayed[stream]
        self._bytes_relayed[stream] = chunk_start + len(data)
        if fault is None or fault.stream != stream or fault.after > chunk_start + len(data):
            return data
        offset = fault.after - chunk_start
        if fault.kind == "frames" and 0 <= offset < len(data):
            return stdin_damage(data, offset, fault.damage)
        if fault.kind == "flip" and 0 <= offset < len(data):
            return data[:offset] + bytes((data[offset] ^ 1,)) + data[offset + 1 :]
        if fault.kind in {"cut", "stall", "false-success", "orphan"}:
            return data[:offset]
        return data

    async def _fail_if_due(self, stream: str) -> None:
        """End or stall the stream once the fault's byte count is reached."""
        fault = self._fault
        if fault is None or fault.stream != stream or self._bytes_relayed[stream] < fault.after:
            return
        if fault.kind == "false-success" and self._codec.has_close:
            self._ended_early.set()
            raise _EarlyEnd
        if fault.kind == "stall":
            await self._client_gone.wait()
            raise _EarlyEnd
        if fault.kind == "frames":
            await self._end_input(fault.damage)
        if fault.kind in {"cut", "orphan", "false-success"}:
            await self._reset()
            raise _EarlyEnd

    async def _end_input(self, damage: str) -> None:
        """Inject a stdin fault: cut the connection, or report Success early."""
        if damage == "false":
            for frame in (Frame("status", SUCCESS), Frame("close", NORMAL_CLOSE)):
                await self._play_frame(frame)
        if damage in {"cut", "false"}:
            if self._request.transport:
                self._request.transport.close()
            self._client_gone.set()
            raise _EarlyEnd

    async def _reset(self) -> None:
        """Reset the TCP connection once the send buffer has drained."""
        transport = self._request.transport
        if transport is None:
            return
        socket = transport.get_extra_info("socket")
        for _ in range(500):
            unsent = struct.unpack("i", fcntl.ioctl(socket.fileno(), termios.TIOCOUTQ, b"\0" * 4))[0]
            if not unsent and not transport.get_write_buffer_size():
                break
            await asyncio.sleep(0.01)
        socket.setsockopt(sockets.SOL_SOCKET, sockets.SO_LINGER, struct.pack("ii", 1, 0))
        transport.abort()
        self._client_gone.set()


class _EarlyEnd(Exception):
    """An injected fault ends the stream early."""


def _close(pipe: IO[bytes] | None) -> None:
    if pipe and not pipe.closed:
        with contextlib.suppress(OSError):
            pipe.close()
