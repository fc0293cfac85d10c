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

#: small, so that even a short stream has several frames
_PIECE = 1000
#: nonce, algorithm, exit status, digest
_TRAILER = re.compile(rb"[0-9a-f]{16,} \S+ +\d+ +\w+\n\Z")


async def accident(process: subprocess.Popen[bytes], fault: Fault) -> list[Frame]:
    """Buffer all output until the process exits; return its frames with the fault's damage applied."""
    err, out = await asyncio.gather(asyncio.to_thread(_all_of, process.stderr), _output(process))
    status = json.dumps(exit_status(await asyncio.to_thread(process.wait))).encode()
    whole = [*_pieces("stderr", err), *_pieces("stdout", out)]
    whole += [Frame("status", status), Frame("close", NORMAL_CLOSE)]
    return damaged(whole, cast("Channel", fault.stream), fault.damage, fault.place)


async def _output(process: subprocess.Popen[bytes]) -> bytes:
    """Read all of stdout. The wrapper waits for EOF on stdin after its trailer, so close stdin then."""
    out = bytearray()
    while process.stdout and (data := await asyncio.to_thread(os.read, process.stdout.fileno(), 1 << 16)):
        out += data
        if process.stdin and _TRAILER.search(out[-_PIECE:]):
            process.stdin.close()
    return bytes(out)


def _all_of(pipe: IO[bytes] | None) -> bytes:
    return pipe.read() if pipe else b""


def _pieces(channel: Channel, data: bytes) -> list[Frame]:
    return [Frame(channel, data[start : start + _PIECE]) for start in range(0, len(data), _PIECE)]


def on_the_wire(frame: Frame) -> bytes:
    """Encode a frame for the WebSocket."""
    if frame.channel == "close":
        return struct.pack("!BB", 0x88, len(frame.payload)) + frame.payload
    return frames({"stdout": STDOUT, "stderr": STDERR, "status": ERROR}[frame.channel], frame.payload)


def stdin_damage(data: bytes, keep: int, damage: str) -> bytes:
    """Apply `damage` to the input byte at offset `keep`."""
    match damage:
        case "duplicate":
            return data[: keep + 1] + data[keep:]
        case "missing":
            return data[:keep] + data[keep + 1 :]
        case _:
            return data[:keep]
