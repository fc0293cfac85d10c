"""The trailer of a stream, and how it is separated from the data before it."""

from __future__ import annotations

import hashlib
import re
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass
from enum import StrEnum
from typing import Protocol

NONCE_BYTES = 16
_TRAILER = re.compile(rb"([0-9a-f]{32}) ([a-z0-9-]{1,11}) *([0-9 ]{3}) +([0-9a-z]{1,64})\n")
#: a trailer is recognised even if so many characters of its nonce are wrong
_DAMAGED = 4
PIECE_BYTES = 256 * 1024
#: How many bytes at the end of a dump are searched for its end marker.
TAIL_BYTES = 512
TRAILER_LENGTH = NONCE_BYTES * 2 + 1 + 11 + 1 + 3 + 1 + 64 + 1


class Algorithm(StrEnum):
    """The digest of a stream. What the pod's image offers decides; the name is recorded."""

    BLAKE2B_256 = "blake2b-256"
    SHA256 = "sha256"


class Digest(Protocol):
    """The part of a hashlib object that is used here."""

    def update(self, data: bytes | memoryview, /) -> None:
        """Add bytes."""

    def hexdigest(self) -> str:
        """The digest of all bytes so far."""

    def copy(self) -> Digest:
        """An independent copy of the current state."""


_NEW: Mapping[Algorithm, Callable[[], Digest]] = {
    Algorithm.BLAKE2B_256: lambda: hashlib.blake2b(digest_size=32),
    Algorithm.SHA256: hashlib.sha256,
}


def new_digest(algorithm: Algorithm) -> Digest:
    """A new digest object for `algorithm`."""
    return _NEW[algorithm]()


class TailDigest:
    """A digest that keeps the last bytes, so that it can also be computed without them."""

    def __init__(self, algorithm: Algorithm) -> None:
        self._digest = new_digest(algorithm)
        self.tail = b""

    def update(self, data: bytes | memoryview) -> None:
        """Add bytes."""
        size = len(data)
        if size < TAIL_BYTES:
            data = self.tail + bytes(data)
            size = len(data)
        else:
            self._digest.update(self.tail)
        cut = max(0, size - TAIL_BYTES)
        self._digest.update(data[:cut])
        self.tail = bytes(data[cut:])

    def hexdigest(self, *, without: int = 0) -> str:
        """The digest of all bytes so far, except for the last `without` (at most 512)."""
        digest = self._digest.copy()
        digest.update(self.tail[: len(self.tail) - without])
        return digest.hexdigest()

    def fork(self) -> TailDigest:
        """A plain digest of the same bytes, which goes on by itself."""
        other = TailDigest(Algorithm.SHA256)
        other._digest, other.tail = self._digest.copy(), self.tail
        return other


class Tail(TailDigest):
    """Only the last bytes, for a stream whose content is compared in another way. Its digest is empty."""

    def __init__(self) -> None:
        self.tail = b""

    def update(self, data: bytes | memoryview) -> None:
        """Add bytes."""
        self.tail = (self.tail + bytes(data[-TAIL_BYTES:]))[-TAIL_BYTES:]

    def hexdigest(self, *, without: int = 0) -> str:
        """No digest."""
        del without
        return ""

    def fork(self) -> TailDigest:
        """No digest either."""
        return Tail()


@dataclass(frozen=True, slots=True)
class Trailer:
    """The end of a wrapped stream: the producer's exit status, and the digest computed next to it."""

    algorithm: Algorithm
    exit_status: int
    digest: str


@dataclass(frozen=True, slots=True)
class StreamProof:
    """A stream that arrived complete. `length` is in bytes; `said` is what the producer wrote to stderr."""

    length: int
    algorithm: Algorithm
    digest: str
    said: str = ""


def parse_trailer(tail: bytes, nonce: str) -> Trailer | None:
    """Parse the last `TRAILER_LENGTH` bytes of a stream; None if they are not the trailer with this nonce."""
    match = _TRAILER.fullmatch(tail)
    if match is None or match[1].decode() != nonce or match[2].decode() not in set(Algorithm):
        return None
    return Trailer(Algorithm(match[2].decode()), int(match[3]), match[4].decode())


def has_ended(tail: bytes, nonce: str) -> bool:
    """Whether the last `TRAILER_LENGTH` bytes are our trailer, even if it was damaged in transit.

    The process in the pod waits until we have read its trailer. If we waited for an intact one, neither side
    would end before the timeout.
    """
    # asked for each chunk of a stream, so without a loop
    size = len(nonce)
    differing = int.from_bytes(tail[:size].ljust(size)) ^ int.from_bytes(nonce.encode())
    return differing.to_bytes(size).count(0) >= size - _DAMAGED


class TrailerHold:
    """Passes a stream on, but always holds back as many bytes as a trailer has.

    Frames of 32 KiB are collected into larger pieces, because digesting and writing each frame by itself
    would double the cost. Large chunks are passed on without a copy, and the first `prompt` bytes at once.
    """

    def __init__(self, piece: int = PIECE_BYTES, *, prompt: int = 0) -> None:
        self._prompt = prompt
        self._view = memoryview(bytearray(piece + TRAILER_LENGTH))
        self._size = 0
        self._worth = piece // 4 + TRAILER_LENGTH

    def feed(self, chunk: memoryview) -> Iterator[memoryview]:
        """Add `chunk` and yield the pieces that are complete. A piece is valid until the next one is
        requested.
        """
        if len(chunk) >= self._worth:
            if self._size:
                yield self._view[: self._size]
            yield chunk[:-TRAILER_LENGTH]
            chunk, self._size = chunk[-TRAILER_LENGTH:], 0
        while len(chunk):
            part = chunk[: len(self._view) - self._size]
            self._view[self._size : self._size + len(part)] = part
            self._size += len(part)
            chunk = chunk[len(part) :]
            ready = self._size - TRAILER_LENGTH
            if self._size == len(self._view) or (self._prompt > 0 and ready > 0):
                yield self._view[:ready]
                self._prompt -= ready
                self._view[:TRAILER_LENGTH] = self.tail()
                self._size = TRAILER_LENGTH

    def tail(self) -> bytes:
        """The last bytes so far, which may be a trailer."""
        return bytes(self._view[max(0, self._size - TRAILER_LENGTH) : self._size])

    def end(self) -> tuple[memoryview, bytes]:
        """The last piece, and the bytes that may be the trailer."""
        cut = max(0, self._size - TRAILER_LENGTH)
        return self._view[:cut], bytes(self._view[cut : self._size])
