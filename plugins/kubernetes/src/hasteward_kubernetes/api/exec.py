"""Run processes in pods, over a WebSocket connection.

One thread uses one stream. `send` also reads while it waits, so that it notices when the process answers or
ends early. Every wait has the stall timeout.

A silent connection is pinged, because load balancers cut idle ones. No pong is awaited: the server reads no
frame while its process takes no input. No other unnecessary frame is sent: if one arrives after the status,
older API servers reset the connection, and output is lost.
"""

from __future__ import annotations

import contextlib
import json
import math
import socket
import threading
import time
from collections.abc import Iterator, Sequence

from hasteward.adapters.system import SystemClock
from hasteward.ports.kubernetes import Channel, ExitStatus, Output, PodRef, StreamBroken, StreamStalled
from hasteward_kubernetes.api.client import ClientConfiguration
from hasteward_kubernetes.api.frames import Data, Decoder, Opcode, PingFrame, ProtocolError, encode
from hasteward_kubernetes.api.handshake import connect
from hasteward_kubernetes.api.wire import Wire

_STDIN = 0
_STATUS = 3
_STDOUT = 1
_OUTPUT = {_STDOUT: Channel.STDOUT, 2: Channel.STDERR}
_CLOSE_CHANNEL = 255
_SEND_SIZE = 256 * 1024
_STATUS_LIMIT = 1024 * 1024
_STDERR_KEPT = 256 * 1024
_LOOKS_PER_SILENCE = 10
_NORMAL_CLOSURE = b"\x03\xe8"  # 1000, normal closure


class PodExec:
    """Implements `hasteward.ports.kubernetes.ExecStream`.

    Only data of the process counts as progress, not pings of the server. While sending, only the newest 256
    KiB of stderr are kept.
    """

    def __init__(self, wire: Wire, *, stall_seconds: float, silence_seconds: float = math.inf) -> None:
        """A ping is sent after `silence_seconds` in which no byte has moved in either direction."""
        self._wire = wire
        self._stall_seconds = stall_seconds
        self._silence_seconds = silence_seconds
        self._silent_since = time.monotonic()
        #: held while the connection is in use, which `keep_alive` must not disturb
        self._lock = threading.Lock()
        self._decoder = Decoder(bulk=_STDOUT)
        self._outgoing = memoryview(b"")
        self._pong: bytes | None = None
        self._stderr = bytearray()
        self._status = bytearray()
        self._pending: Output | ExitStatus | None = None
        #: the error after which nothing more can be read or, for `_write_error`, written
        self._read_error: StreamBroken | None = None
        self._write_error: StreamBroken | None = None
        self._closed_by_server = False
        self._has_status = False

    # -- the port -------------------------------------------------------------------------------------------

    def receive(self) -> Output | ExitStatus | None:
        """Return the next output or the exit status; None if the server closed the connection normally."""
        with self._lock:
            return self._receive()

    def _receive(self) -> Output | ExitStatus | None:
        if self._stderr:
            kept, self._stderr = self._stderr, bytearray()
            return Output(Channel.STDERR, memoryview(kept))
        if self._pending is not None:
            waiting = self._pending
            self._pending = None
            return waiting
        deadline = self._stall_deadline()
        while True:
            item = self._decode_next()
            if item is not None:
                return item
            if self._closed_by_server:
                return None
            if self._read_error is not None:
                if self._has_status:
                    # The status has arrived, so an error of the connection no longer matters.
                    return None
                raise self._read_error
            self._flush()
            if not self._fill_decoder():
                self._wait(deadline)

    def send(self, data: bytes | memoryview) -> bool:
        """Write `data` to the process's standard input, and return whether all of it was written.

        Stop early if the process writes to stdout or ends; `receive` then gives its answer.
        """
        view = memoryview(data).cast("B")
        for start in range(0, len(view), _SEND_SIZE):
            part = view[start : start + _SEND_SIZE]
            with self._lock:
                if not self._send_frame(encode(Opcode.BINARY, part, channel=_STDIN)):
                    return False
        return True

    def finish_input(self) -> None:
        """Close the process's standard input. Output and exit status can still be received."""
        with self._lock:
            self._send_frame(encode(Opcode.BINARY, bytes((_STDIN,)), channel=_CLOSE_CHANNEL), last=True)

    def set_stall_timeout(self, seconds: float) -> None:
        """Change the stall timeout of all later waits."""
        self._stall_seconds = seconds

    def close(self) -> None:
        """Close the connection without waiting. A close frame is sent only if that is possible at once."""
        can_send_close = not (
            self._outgoing or self._read_error or self._write_error or self._closed_by_server
        )
        self._wire.close(encode(Opcode.CLOSE, _NORMAL_CLOSURE) if can_send_close else b"")

    # -- out -----------------------------------------------------------------------------------------------

    def _send_frame(self, frame: bytes, *, last: bool = False) -> bool:
        """Write one frame. Return False if the process wrote to stdout or ended before the frame was sent.

        The `last` frame is sent even then: a process that writes while it still reads needs the end of its
        input.
        """
        deadline = self._stall_deadline()
        queued = False
        while True:
            progressed = self._read_while_sending()
            if self._pending is not None or self._closed_by_server:
                if last and not queued and not self._closed_by_server:
                    # the rest is sent while the output is read
                    self._outgoing = memoryview(bytes(self._outgoing) + frame)
                    self._flush()
                return False
            error = self._read_error or self._write_error
            if error is not None:
                raise error
            progressed |= self._flush()
            if not queued and not self._outgoing:
                self._outgoing = memoryview(frame)
                queued = True
                progressed |= self._flush()
            if queued and not self._outgoing:
                return True
            if progressed:
                deadline = self._stall_deadline()
            elif self._write_error is None:
                self._wait(deadline)

    def _flush(self) -> bool:
        """Write as much of the queued data and pong as possible, and return whether anything was written.

        An error is stored, not raised, because data that was received earlier can still be read.
        """
        has_written = False
        if self._write_error is not None:
            return has_written
        while True:
            if not self._outgoing:
                if self._pong is None:
                    return has_written
                self._outgoing = memoryview(encode(Opcode.PONG, self._pong))
                self._pong = None
            try:
                count = self._wire.write(self._outgoing)
            except StreamBroken as error:
                self._outgoing = memoryview(b"")
                self._write_error = error
                return has_written
            if not count:
                return has_written
            has_written = True
            self._silent_since = time.monotonic()
            self._outgoing = self._outgoing[count:]

    # -- in ------------------------------------------------------------------------------------------------

    def _read_while_sending(self) -> bool:
        """Keep what arrives during a send for a later `receive`, stopping at stdout or the exit status.

        Return whether stderr arrived, which counts as progress of the process.
        """
        progressed = False
        while self._pending is None and not self._closed_by_server:
            item = self._decode_next()
            if item is None:
                if not self._fill_decoder():
                    break
            elif isinstance(item, Output) and item.channel is Channel.STDERR:
                self._stderr += item.data
                del self._stderr[:-_STDERR_KEPT]
                progressed = True
            else:
                self._pending = item
        return progressed

    def _decode_next(self) -> Output | ExitStatus | None:
        """Decode the next output or exit status from the bytes already received; None if there is none.

        Pings, a close frame and protocol errors are recorded on the way.
        """
        try:
            while not self._closed_by_server:
                event = self._decoder.next()
                if event is None:
                    break
                if isinstance(event, Data):
                    item = self._handle_data(event)
                    if item is not None:
                        return item
                elif isinstance(event, PingFrame):
                    # Only the newest ping is answered, so many pings use no memory.
                    self._pong = event.payload
                else:
                    self._closed_by_server = True
        except ProtocolError as error:
            self._read_error = StreamBroken(f"the server broke the protocol: it sent {error}")
        return None

    def _handle_data(self, event: Data) -> Output | ExitStatus | None:
        """Convert a message to output or an exit status by its channel; None if it is empty or incomplete."""
        if event.channel == _STATUS:
            return self._collect_status(event.payload, last=event.last)
        if event.channel not in _OUTPUT:
            raise ProtocolError(f"data on channel {event.channel}")
        # The first message of a real server is empty.
        return Output(_OUTPUT[event.channel], event.payload) if event.payload else None

    def _collect_status(self, payload: memoryview, *, last: bool) -> ExitStatus | None:
        """Collect a part of the status message, and return the exit status once it is complete."""
        self._status += payload
        if len(self._status) > _STATUS_LIMIT:
            raise ProtocolError("an oversized status message")
        status = parse_status(bytes(self._status)) if last else None
        self._has_status |= status is not None
        return status

    def _fill_decoder(self) -> bool:
        """Read from the socket into the decoder, and return whether there is anything new to handle.

        An error is stored, not raised, so that the bytes received before it are still delivered.
        """
        if self._read_error is not None:
            return False
        try:
            count = self._wire.read_into(self._decoder.space())
        except StreamBroken as error:
            self._read_error = error
            # True without new bytes, so that the caller looks at the error instead of waiting.
            return True
        if count is None:
            return False
        self._decoder.filled(count)
        self._silent_since = time.monotonic()
        return True

    # -- time ----------------------------------------------------------------------------------------------

    def keep_alive(self) -> None:
        """Ping a silent connection while its own thread is busy elsewhere. Another thread calls this."""
        if not self._lock.acquire(blocking=False):
            return  # `_wait` does it
        try:
            self._queue_ping_if_silent()
            self._flush()
        finally:
            self._lock.release()

    def _queue_ping_if_silent(self) -> None:
        """Queue a ping if one is due, unless the exec has ended or other bytes still wait to be sent."""
        now = time.monotonic()
        if now - self._silent_since < self._silence_seconds:
            return
        self._silent_since = now
        has_ended = self._has_status or self._closed_by_server or self._read_error or self._write_error
        if not has_ended and not self._outgoing:
            self._outgoing = memoryview(encode(Opcode.PING, b""))

    def _stall_deadline(self) -> float:
        return time.monotonic() + self._stall_seconds

    def _wait(self, deadline: float) -> None:
        """Wait until the socket is ready or a ping is due. Raise StreamStalled after the deadline."""
        left = deadline - time.monotonic()
        if left <= 0:
            raise StreamStalled(
                f"no data was transferred for {self._stall_seconds:g} s",
                hint="check the server and the network; if they are only slow, raise --stall-timeout",
            )
        self._queue_ping_if_silent()
        until_ping = self._silent_since + self._silence_seconds - time.monotonic()
        self._wire.wait(min(left, until_ping), to_write=bool(self._outgoing))


def parse_status(body: bytes) -> ExitStatus | None:
    """Parse the Status object of channel 3, which says how the process ended. Return None if it is
    incomplete.

    Sample: ``{"status": "Failure", "details": {"causes": [{"reason": "ExitCode", "message": "2"}]}}``
    """
    try:
        status = json.loads(body)
    except ValueError:
        return None
    if not isinstance(status, dict) or "status" not in status:
        return None
    if status["status"] == "Success":
        return ExitStatus(success=True, exit_code=0, message="")
    message = str(status.get("message") or status.get("reason") or "the command failed")
    causes = (status.get("details") or {}).get("causes") or []
    for cause in causes:
        if cause.get("reason") == "ExitCode":
            with contextlib.suppress(TypeError, ValueError):
                return ExitStatus(success=False, exit_code=int(cause.get("message")), message=message)
    return ExitStatus(success=False, exit_code=None, message=message)


@contextlib.contextmanager
def open_exec(
    configuration: ClientConfiguration,
    pod: PodRef,
    argv: Sequence[str],
    *,
    stdin: bool,
    stall_seconds: float,
    connect_seconds: float,
    silence_seconds: float,
) -> Iterator[PodExec]:
    """Start `argv` in the pod and yield its stream. Leaving the context closes the connection."""

    def connect_with(header: str) -> socket.socket:
        return connect(configuration, pod, argv, authorization=header, stdin=stdin, timeout=connect_seconds)

    wire = Wire(configuration.credentials.authorized(connect_with))
    stream = PodExec(wire, stall_seconds=stall_seconds, silence_seconds=silence_seconds)
    with contextlib.closing(stream):
        stop_pinging = SystemClock().every(silence_seconds / _LOOKS_PER_SILENCE, stream.keep_alive)
        try:
            yield stream
        finally:
            stop_pinging()
