"""The channels of an exec stream and their messages."""

from __future__ import annotations

import struct

STDIN, STDOUT, STDERR, ERROR, CLOSE = 0, 1, 2, 3, 255
PAYLOAD = 32 << 10
MAX_FRAME = 32 << 20


def frames(channel: int, data: bytes) -> bytes:
    """Encode data as binary WebSocket frames, each with the channel byte and at most 32 KiB of data."""
    parts: list[bytes | memoryview] = []
    view = memoryview(data)
    for start in range(0, len(data), PAYLOAD):
        piece = view[start : start + PAYLOAD]
        size = len(piece) + 1
        # 0x82 is a final binary frame. The length 126 means that a 16-bit length follows.
        head = struct.pack("!BB", 0x82, size) if size < 126 else struct.pack("!BBH", 0x82, 126, size)
        parts += [head, bytes((channel,)), piece]
    return b"".join(parts)


def exit_status(code: int) -> dict[str, object]:
    """Return the Status for a process's return code; death by a signal is reported as 128 + signal."""
    if code == 0:
        return {"metadata": {}, "status": "Success"}
    shown = 128 - code if code < 0 else code
    return {
        "metadata": {},
        "status": "Failure",
        "message": f"command terminated with non-zero exit code: exit status {shown}",
        "reason": "NonZeroExitCode",
        "details": {"causes": [{"reason": "ExitCode", "message": str(shown)}]},
    }
