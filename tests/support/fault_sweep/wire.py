"""Runs the real exec protocol code over an in-memory connection, without sockets or waiting."""

from __future__ import annotations

import contextlib
import json
import struct
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from typing import Any, cast

from hasteward.ports.kubernetes import Channel, ExecStream, ExitStatus, Output, PodRef, StreamBroken
from hasteward_kubernetes.api.exec import PodExec
from hasteward_lab.damage import NORMAL_CLOSE, SUCCESS, Frame, damaged
from hasteward_testing.kubernetes import FakeKubernetes

_CHANNEL_NUMBERS = {"stdout": 1, "stderr": 2, "status": 3}
_CHANNEL_NAMES: dict[Channel, Any] = {Channel.STDOUT: "stdout", Channel.STDERR: "stderr"}
_BINARY_OPCODE = 2
#: the message with which the client closes channel 0
_CLOSE_STDIN = b"\xff\x00"
#: The pump reads before it checks the clock, so this short timeout only affects real stalls.
_STALL_SECONDS = 0.001
_LOSS_MESSAGES = {
    "cut": "the connection ended without a close frame",
    "abort": "the connection was lost (Connection reset by peer)",
}


@dataclass(frozen=True, slots=True)
class Accident:
    """Damages the exec whose command contains `match`; for stdin, at position `place` of `size` bytes."""

    match: str
    channel: str
    damage: str
    place: str = "middle"
    size: int = 0

    @property
    def at(self) -> int:
        return {"first": 0, "middle": self.size // 2, "last": self.size - 1}[self.place]


class WireKubernetes(FakeKubernetes):
    """A `FakeKubernetes` whose exec uses the real protocol, and applies `accident` if it is set."""

    accident: Accident | None = None
    #: called with every command before it runs
    on_exec: Any = staticmethod(lambda _command: None)

    @contextlib.contextmanager
    def exec(
        self, pod: PodRef, argv: Sequence[str], *, stdin: bool, stall_seconds: float
    ) -> Iterator[ExecStream]:
        command = " ".join(argv)
        self.on_exec(command)
        accident = self.accident if self.accident and self.accident.match in command else None
        with super().exec(pod, argv, stdin=stdin, stall_seconds=stall_seconds) as inner:
            wire = Wire(inner, accident, upload="<&8 3>&-" in argv[2])
            stream = PodExec(cast("Any", wire), stall_seconds=_STALL_SECONDS)
            try:
                yield stream
            finally:
                stream.close()


class Wire:
    """Implements the adapter's `Wire` in front of a fake process."""

    def __init__(self, process: ExecStream, accident: Accident | None, *, upload: bool) -> None:
        self._process = process
        self._accident = accident
        self._input = bytearray()
        self._queued_frames: list[Frame] = []
        self._unread_bytes = bytearray()
        self._lost = ""
        self._is_stalled = False
        self._has_finished = False
        if not upload:
            self._finish_process()

    # -- the client's side

    def write(self, data: memoryview) -> int:
        if self._lost in _LOSS_MESSAGES:
            raise StreamBroken(_LOSS_MESSAGES[self._lost])
        if self._is_stalled:
            return 0
        opcode, payload = _client_frame(bytes(data))
        if opcode == _BINARY_OPCODE and payload == _CLOSE_STDIN:
            self._finish_process()
        elif opcode == _BINARY_OPCODE:
            self._receive_input(payload[1:])
        return len(data)

    def read_into(self, space: memoryview) -> int | None:
        if not self._unread_bytes and self._queued_frames:
            self._deliver(self._queued_frames.pop(0))
        if self._unread_bytes:
            count = min(len(space), len(self._unread_bytes))
            space[:count] = self._unread_bytes[:count]
            del self._unread_bytes[:count]
            return count
        if self._lost:
            raise StreamBroken(_LOSS_MESSAGES[self._lost])
        return None

    def wait(self, seconds: float, *, to_write: bool) -> None:
        assert self._is_stalled or self._queued_frames or self._unread_bytes, "nothing will ever come"

    def close(self, farewell: bytes = b"") -> None:
        pass

    # -- the server's side

    def _receive_input(self, data: bytes) -> None:
        accident = self._accident
        before = len(self._input)
        self._input += data
        if accident is None or accident.channel != "stdin" or not before <= accident.at < len(self._input):
            return
        offset = accident.at
        match accident.damage:
            case "flip":
                self._input[offset] ^= 1
            case "duplicate":
                self._input[offset:offset] = self._input[offset : offset + 1]
            case "missing":
                del self._input[offset]
            case "false":
                self._queued_frames = [Frame("status", SUCCESS), Frame("close", NORMAL_CLOSE)]
            case "stall":
                self._is_stalled = True
            case lost:
                del self._input[offset:]
                self._finish_process()  # the process saw a plain end of file
                self._queued_frames = []
                self._lost = lost

    def _finish_process(self) -> None:
        if self._has_finished:  # a process that has sent everything only waits for EOF
            return
        self._has_finished = True
        self._process.send(bytes(self._input))
        self._process.finish_input()
        frames = list(_frames(self._process))
        accident = self._accident
        if accident is not None and accident.channel != "stdin":
            channel = cast("Any", accident.channel)
            frames = damaged(frames, channel, accident.damage, accident.place)
        self._queued_frames = frames

    def _deliver(self, frame: Frame) -> None:
        if frame.act == "stall":
            self._is_stalled = True
            self._queued_frames = []
        elif frame.act in {"cut", "abort"}:
            self._lost = frame.act
            self._queued_frames = []
        else:
            encoded = _server_frame(frame)
            self._unread_bytes += encoded[: len(encoded) // 2] if frame.act == "half" else encoded


def _frames(process: ExecStream) -> Iterator[Frame]:
    """A process's output as protocol frames."""
    while (item := process.receive()) is not None:
        match item:
            case Output(channel, data):
                yield Frame(_CHANNEL_NAMES[channel], bytes(data))
            case ExitStatus(success=True):
                yield Frame("status", SUCCESS)
            case ExitStatus(exit_code=code, message=message):
                causes = {"causes": [{"reason": "ExitCode", "message": str(code)}]}
                status = {"status": "Failure", "message": message, "details": causes}
                yield Frame("status", json.dumps(status).encode())
    yield Frame("close", NORMAL_CLOSE)


def _server_frame(frame: Frame) -> bytes:
    """Encode a frame for the WebSocket: 0x88 begins a close frame, and 0x82 a binary frame."""
    if frame.channel == "close":
        return struct.pack("!BB", 0x88, len(frame.payload)) + frame.payload
    body = bytes((_CHANNEL_NUMBERS[frame.channel],)) + frame.payload
    if len(body) < 126:
        header = struct.pack("!BB", 0x82, len(body))
    else:
        header = struct.pack("!BBH", 0x82, 126, len(body))
    return header + body


def _client_frame(data: bytes) -> tuple[int, bytes]:
    """Return the opcode and the unmasked payload of a WebSocket frame. The pump writes whole frames."""
    size = data[1] & 0x7F
    start = 2
    if size > 125:  # the size follows in 2 or 8 bytes
        start = 4 if size == 126 else 10
        size = int.from_bytes(data[2:start], "big")
    mask = data[start : start + 4]
    masked = data[start + 4 :]
    assert len(masked) == size
    repeated = (mask * (size // 4 + 1))[:size]
    plain = int.from_bytes(masked, "big") ^ int.from_bytes(repeated, "big")
    return data[0] & 0x0F, plain.to_bytes(size, "big")
