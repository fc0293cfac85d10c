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
#: a trailer is recognised even if this many characters of its nonce are wrong
_MAX_WRONG_CHARACTERS = 4
PIECE_BYTES = 256 * 1024
#: How many bytes at the end of a dump are searched for its end marker.
TAIL_BYTES = 512
#: The nonce in hex, the algorithm, the exit status and the digest, each followed by a space or a newline.
TRAILER_LENGTH = NONCE_BYTES * 2 + 1 + 11 + 1 + 3 + 1 + 64 + 1


class Algorithm(StrEnum):
    """The digest algorithm of a stream. It depends on what the pod's image offers, so its name is
    recorded.
    """

    BLAKE2B_256 = "blake2b-256"
    SHA256 = "sha256"


class Digest(Protocol):
    """The part of a hashlib object that is used here."""

    def update(self, data: bytes | memoryview, /) -> None:
        """Add bytes."""

    def hexdigest(self) -> str:
        """Return the digest of all bytes so far."""

    def copy(self) -> Digest:
        """Return an independent copy of the current state."""


_DIGEST_FACTORIES: Mapping[Algorithm, Callable[[], Digest]] = {
    Algorithm.BLAKE2B_256: lambda: hashlib.blake2b(digest_size=32),
    Algorithm.SHA256: hashlib.sha256,
}


def new_digest(algorithm: Algorithm) -> Digest:
    """Return a new digest object for `algorithm`."""
    return _DIGEST_FACTORIES[algorithm]()


class TailDigest:
    """A digest that keeps the last bytes, so that it can also be computed without them."""

    def __init__(self, algorithm: Algorithm) -> None:
        self._digest = new_digest(algorithm)
        self.tail = b""

    def update(self, data: bytes | memoryview) -> None:
        """Add bytes. The last `TAIL_BYTES` stay undigested in `tail`, so that `hexdigest` can leave them
        out.
        """
        size = len(data)
        if size < TAIL_BYTES:
            data = self.tail + bytes(data)
            size = len(data)
        else:
            self._digest.update(self.tail)
        cut = max(0, size - TAIL_BYTES)
        self._digest.update(memoryview(data)[:cut])
        self.tail = bytes(data[cut:])

    def hexdigest(self, *, without: int = 0) -> str:
        """Return the digest of all bytes so far, except for the last `without` bytes (at most 512)."""
        digest = self._digest.copy()
        digest.update(self.tail[: len(self.tail) - without])
        return digest.hexdigest()

    def fork(self) -> TailDigest:
        """Return an independent copy of the current state, as a plain `TailDigest`."""
        other = TailDigest(Algorithm.SHA256)  # Any algorithm will do, because the digest is replaced.
        other._digest = self._digest.copy()
        other.tail = self.tail
        return other


class Tail(TailDigest):
    """Only the last bytes, for a stream whose content is compared in another way. Its digest is empty."""

    def __init__(self) -> None:
        self.tail = b""

    def update(self, data: bytes | memoryview) -> None:
        """Keep the last `TAIL_BYTES` of the stream, without computing a digest."""
        self.tail = (self.tail + bytes(data[-TAIL_BYTES:]))[-TAIL_BYTES:]

    def hexdigest(self, *, without: int = 0) -> str:
        """Return "", because this class computes no digest."""
        del without
        return ""

    def fork(self) -> TailDigest:
        """Return a new, empty `Tail`, because there is no digest to copy."""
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
    """Parse the last `TRAILER_LENGTH` bytes of a stream. Return None unless they are a trailer with `nonce`.

    A trailer is one line: ``<nonce> sha256        0 <hex digest>``, where 0 is the exit status.
    """
    match = _TRAILER.fullmatch(tail)
    if match is None:
        return None
    received_nonce, algorithm, exit_status, digest = match.groups()
    if received_nonce.decode() != nonce or algorithm.decode() not in set(Algorithm):
        return None
    return Trailer(Algorithm(algorithm.decode()), int(exit_status), digest.decode())


def has_ended(tail: bytes, nonce: str) -> bool:
    """Return whether `tail`, the last bytes received, is the trailer that ends the stream, even if damaged.

    The trailer begins with the stream's random `nonce`, of which a few characters may be wrong. The process
    in the pod waits until we have read its trailer. If we waited for an intact one, neither side would end
    before the timeout.
    """
    # This runs for every chunk, so it avoids a loop: XOR gives a zero byte for each matching character.
    size = len(nonce)
    differing = int.from_bytes(tail[:size].ljust(size)) ^ int.from_bytes(nonce.encode())
    matching_characters = differing.to_bytes(size).count(0)
    return matching_characters >= size - _MAX_WRONG_CHARACTERS


class TrailerHold:
    """Passes a stream on, but always holds back as many bytes as a trailer has.

    Frames of 32 KiB are collected into larger pieces, because digesting and writing each frame by itself
    would double the cost. A large chunk is joined to what was held back. That is the stream's only copy,
    because it gives `bytes`, which those who search the data need. The first `prompt` bytes do not wait.
    """

    def __init__(self, piece: int = PIECE_BYTES, *, prompt: int = 0) -> None:
        """Collect small chunks into pieces of `piece` bytes.

        The first `prompt` bytes are passed on as they arrive, for a receiver that waits for the stream's
        start.
        """
        self._prompt_bytes_left = prompt
        self._buffer = memoryview(bytearray(piece + TRAILER_LENGTH))
        self._buffered = 0
        self._large_chunk_bytes = piece // 4 + TRAILER_LENGTH

    def feed(self, chunk: memoryview) -> Iterator[bytes | memoryview]:
        """Add `chunk`, and yield the data that is ready, except for the last bytes, which may be the trailer.

        Small chunks are collected in a buffer that is reused, so a piece is valid only until the next piece
        is requested.
        """
        if len(chunk) >= self._large_chunk_bytes:
            yield b"".join((self._buffer[: self._buffered], chunk[:-TRAILER_LENGTH]))
            chunk = chunk[-TRAILER_LENGTH:]
            self._buffered = 0
        while len(chunk):
            part = chunk[: len(self._buffer) - self._buffered]
            self._buffer[self._buffered : self._buffered + len(part)] = part
            self._buffered += len(part)
            chunk = chunk[len(part) :]
            ready = self._buffered - TRAILER_LENGTH
            if self._buffered == len(self._buffer) or (self._prompt_bytes_left > 0 and ready > 0):
                yield self._buffer[:ready]
                self._prompt_bytes_left -= ready
                self._buffer[:TRAILER_LENGTH] = self.tail()
                self._buffered = TRAILER_LENGTH

    def tail(self) -> bytes:
        """Return the last bytes so far, which may be a trailer."""
        return bytes(self._buffer[max(0, self._buffered - TRAILER_LENGTH) : self._buffered])

    def end(self) -> tuple[memoryview, bytes]:
        """At the end of the stream, return the remaining data and the bytes that should be the trailer."""
        cut = max(0, self._buffered - TRAILER_LENGTH)
        return self._buffer[:cut], bytes(self._buffer[cut : self._buffered])
