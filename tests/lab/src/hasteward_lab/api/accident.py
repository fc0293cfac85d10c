"""Damages an exec stream for a fault of kind `frames`."""

from __future__ import annotations

import asyncio
import json
import os
import re
import struct
from typing import IO, TYPE_CHECKING, cast

from hasteward_lab.api.messages import ERROR, STDERR, STDOUT, exit_status, frames
from hasteward_lab.damage import NORMAL_CLOSE, Channel, Frame, damaged

if TYPE_CHECKING:
    import subprocess

    from hasteward_lab.faults import Fault

#: The payload size of a frame. It is small, so that even a short stream has several frames.
_FRAME_SIZE = 1000
#: The last line that hasteward's stream wrapper writes: nonce, algorithm, exit status and digest.
_TRAILER = re.compile(rb"[0-9a-f]{16,} \S+ +\d+ +\w+\n\Z")


async def accident(process: subprocess.Popen[bytes], fault: Fault) -> list[Frame]:
    """Buffer all output until the process exits; return its frames with the fault's damage applied."""
    err, out = await asyncio.gather(asyncio.to_thread(_read_all, process.stderr), _read_stdout(process))
    status = json.dumps(exit_status(await asyncio.to_thread(process.wait))).encode()
    intact_frames = [*_split_into_frames("stderr", err), *_split_into_frames("stdout", out)]
    intact_frames += [Frame("status", status), Frame("close", NORMAL_CLOSE)]
    return damaged(intact_frames, cast("Channel", fault.stream), fault.damage, fault.place)


async def _read_stdout(process: subprocess.Popen[bytes]) -> bytes:
    """Read all of stdout. The wrapper waits for EOF on stdin after its trailer, so close stdin then."""
    out = bytearray()
    while process.stdout and (data := await asyncio.to_thread(os.read, process.stdout.fileno(), 1 << 16)):
        out += data
        if process.stdin and _TRAILER.search(out[-_FRAME_SIZE:]):
            process.stdin.close()
    return bytes(out)


def _read_all(pipe: IO[bytes] | None) -> bytes:
    return pipe.read() if pipe else b""


def _split_into_frames(channel: Channel, data: bytes) -> list[Frame]:
    return [Frame(channel, data[start : start + _FRAME_SIZE]) for start in range(0, len(data), _FRAME_SIZE)]


def on_the_wire(frame: Frame) -> bytes:
    """Encode a frame for the WebSocket."""
    if frame.channel == "close":
        return struct.pack("!BB", 0x88, len(frame.payload)) + frame.payload
    return frames({"stdout": STDOUT, "stderr": STDERR, "status": ERROR}[frame.channel], frame.payload)


def stdin_damage(data: bytes, keep: int, damage: str) -> bytes:
    """Return `data` with the byte at offset `keep` duplicated or missing.

    Any other `damage` truncates the data before that byte.
    """
    match damage:
        case "duplicate":
            return data[: keep + 1] + data[keep:]
        case "missing":
            return data[:keep] + data[keep + 1 :]
        case _:
            return data[:keep]
