"""Encode and decode WebSocket frames, without a socket.

Payloads are returned as they arrive, as views into one buffer, so memory use does not depend on the size of a
frame. On the channel with most of the data, adjacent frames are merged, because processing each one
separately would dominate the cost. The parser of the `websockets` package needs 50% more CPU time
and buffers whole frames.
"""

from __future__ import annotations

import os
import struct
from enum import IntEnum
from typing import NamedTuple

import websockets.frames


def _xor(data: bytes | memoryview, mask: bytes) -> bytes:
    """XOR `data` with the repeated 4-byte WebSocket mask. This plain Python fallback takes 2 s per GiB."""
    size = len(data)
    repeated = (mask * (size // 4 + 1))[:size]
    return (int.from_bytes(data, "big") ^ int.from_bytes(repeated, "big")).to_bytes(size, "big")


# `apply_mask` is undocumented, hence the fallback. The public `Frame` would copy each payload once more.
_apply_mask = getattr(websockets.frames, "apply_mask", _xor)

#: API servers limit frames to 32 MiB, so a larger one is an error
FRAME_LIMIT = 33 * 1024 * 1024
_BUFFER = 512 * 1024
_CONTROL_LIMIT = 125
_MIN_HEADER = 2
#: values of the length byte which say that the real length follows in 2 or 8 bytes
_LENGTH_16_BIT = 126
_LENGTH_64_BIT = 127
_MAX_16_BIT = 0xFFFF
_FIN = 0x80
_RESERVED = 0x70
_OPCODE = 0x0F
_MASKED = 0x80
_WHOLE_BINARY = 0x82


class Opcode(IntEnum):
    """The frame types of RFC 6455."""

    CONTINUATION = 0
    TEXT = 1
    BINARY = 2
    CLOSE = 8
    PING = 9
    PONG = 10


class ProtocolError(Exception):
    """The server violated the protocol."""


class Data(NamedTuple):
    """A part of a binary message. `payload` is valid until the buffer is filled again.

    `channel` is the first byte of the message; `last` is True if the message is complete.
    """

    channel: int
    payload: memoryview
    last: bool


class PingFrame(NamedTuple):
    """A ping, to be answered with the same payload."""

    payload: bytes


class Close(NamedTuple):
    """The server closes the connection normally."""

    code: int
    reason: str


def encode(opcode: Opcode, payload: bytes | memoryview, *, channel: int | None = None) -> bytes:
    """Return a complete, masked client frame. `channel`, if given, is written before the payload."""
    mask = os.urandom(4)
    size = len(payload)
    if channel is not None:
        size += 1
    if size < _LENGTH_16_BIT:
        head = struct.pack("!BB", _FIN | opcode, _MASKED | size)
    elif size <= _MAX_16_BIT:
        head = struct.pack("!BBH", _FIN | opcode, _MASKED | _LENGTH_16_BIT, size)
    else:
        head = struct.pack("!BBQ", _FIN | opcode, _MASKED | _LENGTH_64_BIT, size)
    if channel is None:
        return b"".join((head, mask, _apply_mask(payload, mask)))
    # The mask depends on the position, and the channel byte has moved the payload by one.
    first = bytes((channel ^ mask[0],))
    return b"".join((head, mask, first, _apply_mask(payload, mask[1:] + mask[:1])))


class Decoder:
    """Decodes the bytes from a socket.

    Read into `space()`, pass the count to `filled()`, and call `next()` until it returns None. Messages on
    the channel `bulk` are treated as one stream, so several can be returned together.
    """

    def __init__(self, bulk: int | None = None) -> None:
        """`bulk` is the channel with most of the data. Its consecutive messages are merged, for speed."""
        self._bulk = bulk
        self._buffer = bytearray(_BUFFER)
        self._view = memoryview(self._buffer)
        self._start = 0
        self._end = 0
        #: missing bytes of the current data frame
        self._payload_left = 0
        self._final = True
        self._channel: int | None = None
        self._in_message = False

    def space(self) -> memoryview:
        """Return the free part of the buffer to read into. It is never empty after `next()` returned None."""
        if self._start:
            # The rest is part of a header or of a control frame, so it is small.
            rest = bytes(self._view[self._start : self._end])
            self._view[: len(rest)] = rest
            self._start, self._end = 0, len(rest)
        return self._view[self._end :]

    def filled(self, count: int) -> None:
        """Record that `count` bytes were written to the beginning of `space()`."""
        self._end += count

    def next(self) -> Data | PingFrame | Close | None:
        """Return the next event, or None if more bytes are needed. Raises ProtocolError."""
        while True:
            if self._payload_left:
                if self._start == self._end:
                    return None
                return self._take_payload()
            header = self._peek_header()
            if header is None:
                return None
            opcode, final, header_size, length = header
            if opcode >= Opcode.CLOSE:
                if self._end - self._start < header_size + length:
                    return None
                body = bytes(self._view[self._start + header_size : self._start + header_size + length])
                self._start += header_size + length
                event = _parse_control_frame(opcode, body)
                if event is not None:
                    return event
                continue
            self._start += header_size
            self._begin_frame(opcode, final=final, length=length)
            if not length:
                end_of_message = self._finish_frame(self._view[:0])
                if end_of_message is not None:
                    return end_of_message

    def _peek_header(self) -> tuple[int, bool, int, int] | None:
        """Parse and validate the next frame header without consuming it.

        Return the opcode, the FIN bit, the header's size and the payload's length; None if it is incomplete.
        """
        available = self._end - self._start
        if available < _MIN_HEADER:
            return None
        first, second = self._buffer[self._start], self._buffer[self._start + 1]
        opcode = first & _OPCODE
        if first & _RESERVED:
            raise ProtocolError("a frame with reserved bits")
        if second & _MASKED:
            raise ProtocolError("a masked frame")
        length = second
        header_size = _MIN_HEADER
        if length == _LENGTH_16_BIT:
            header_size = 4
        elif length == _LENGTH_64_BIT:
            header_size = 10
        if available < header_size:
            return None
        if header_size > _MIN_HEADER:
            length = int.from_bytes(self._view[self._start + 2 : self._start + header_size], "big")
        if opcode >= Opcode.CLOSE and (length > _CONTROL_LIMIT or not first & _FIN):
            raise ProtocolError("a control frame that is fragmented or too long")
        if length > FRAME_LIMIT:
            raise ProtocolError(f"a frame of {length} bytes")
        return opcode, bool(first & _FIN), header_size, length

    def _begin_frame(self, opcode: int, *, final: bool, length: int) -> None:
        """Start a data frame. Raise ProtocolError unless it starts a binary message or continues one."""
        if opcode == Opcode.CONTINUATION:
            if not self._in_message:
                raise ProtocolError("a continuation frame without a first frame")
        elif opcode != Opcode.BINARY:
            raise ProtocolError(f"a frame with opcode {opcode} where binary was agreed")
        elif self._in_message:
            raise ProtocolError("a new message inside another")
        else:
            self._channel = None
        self._in_message = True
        self._final = final
        self._payload_left = length

    def _take_payload(self) -> Data:
        """Consume and return as much of the current frame's payload as has arrived.

        The first byte of a message is its channel. On the bulk channel, following messages are merged in.
        """
        if self._channel is None:
            self._channel = self._buffer[self._start]
            self._start += 1
            self._payload_left -= 1
        size = min(self._payload_left, self._end - self._start)
        payload = self._view[self._start : self._start + size]
        self._start += size
        self._payload_left -= size
        channel = self._channel
        last = not self._payload_left and self._finish_frame(payload) is not None
        if last and channel == self._bulk:
            return self._merge_following(channel, self._start - size, self._start)
        return Data(channel, payload, last)

    def _merge_following(self, channel: int, begin: int, end: int) -> Data:
        """Return the payload at ``buffer[begin:end]``, extended by the next messages of the same channel.

        One large event is much cheaper than many small events. Each payload is moved left in the buffer, over
        its header and channel byte. Merging stops at anything but a fully received message of one frame.
        """
        buffer, view, filled = self._buffer, self._view, self._end
        position = self._start
        while (
            position + 1 < filled and buffer[position] == _WHOLE_BINARY and not buffer[position + 1] & _MASKED
        ):
            length, start = buffer[position + 1], position + 2
            if length >= _LENGTH_16_BIT:
                start += 2 if length == _LENGTH_16_BIT else 8
                length = int.from_bytes(view[position + 2 : start], "big")
            if not length or start + length > filled or buffer[start] != channel:
                break
            view[end : end + length - 1] = view[start + 1 : start + length]
            end += length - 1
            position = start + length
        self._start = position
        return Data(channel, view[begin:end], last=True)

    def _finish_frame(self, payload: memoryview) -> Data | None:
        """End the current frame. Return an event if this also completes a message that was not empty."""
        if not self._final:
            return None
        self._in_message = False
        if self._channel is None:
            return None
        return Data(self._channel, payload, last=True)


def _parse_control_frame(opcode: int, body: bytes) -> PingFrame | Close | None:
    """Return the event for a ping or close frame, or None for a pong, which needs no reaction."""
    match opcode:
        case Opcode.PING:
            return PingFrame(body)
        case Opcode.PONG:
            return None
        case Opcode.CLOSE:
            if len(body) == 1:
                raise ProtocolError("a close frame of one byte")
            code = int.from_bytes(body[:2], "big") if body else 1005  # RFC 6455: no status was given
            return Close(code, body[2:].decode("utf-8", "replace"))
        case _:
            raise ProtocolError(f"a frame with opcode {opcode}")
