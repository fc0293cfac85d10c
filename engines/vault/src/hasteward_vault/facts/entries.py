"""The entries in a Raft snapshot: encrypted values by their keys. Pure.

The snapshot contains them as protobuf messages, each preceded by its length.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping

from hasteward import DumpObject
from hasteward_vault.facts.archive import Archive, ArchiveError

_KEY, _VALUE = 0x0A, 0x12
_MORE, _BITS = 0x80, 7


class RaftInventory:
    """Implements `hasteward.Inventory`. A section of kind ``raft`` is a snapshot's archive; one of kind
    ``entries`` is only its messages.
    """

    def __init__(self) -> None:
        self._things: dict[str, DumpObject] = {}
        self._rest = b""
        self._read: Callable[[bytes | memoryview], None] = self._take

    def begin(self, kind: str, name: str) -> None:
        """Start a section."""
        del name
        self._read = Archive(self._take).feed if kind == "raft" else self._take

    def write(self, data: bytes | memoryview) -> None:
        """Read the next bytes of the section. A damaged archive is reported as a difference."""
        try:
            self._read(data)
        except ArchiveError as error:
            self._things[f"archive ({error})"] = DumpObject()
            self._read = _ignore

    def things(self) -> Mapping[str, DumpObject]:
        """Each entry by its key."""
        return self._things

    def _take(self, data: bytes | memoryview) -> None:
        self._rest += bytes(data)
        at = 0
        while message := _message(self._rest, at):
            begin, at = message
            key, value = _fields(self._rest[begin:at])
            self._things[f"entry {key.decode('utf-8', 'replace')}"] = DumpObject(hash(value))
        self._rest = self._rest[at:]


def _ignore(_data: bytes | memoryview) -> None:
    """Discard the rest of a damaged archive."""


def _message(data: bytes, at: int) -> tuple[int, int] | None:
    """Start and end of the message whose length is at `at`; None if it is incomplete."""
    found = varint(data, at)
    if found is None or found[1] + found[0] > len(data):
        return None
    return found[1], found[1] + found[0]


def varint(data: bytes, at: int) -> tuple[int, int] | None:
    """The varint at `at`, and the position after it; None if it is incomplete."""
    value = shift = 0
    while at < len(data):
        value |= (data[at] & ~_MORE) << shift
        at, shift = at + 1, shift + _BITS
        if not data[at - 1] & _MORE:
            return value, at
    return None


def _fields(message: bytes) -> tuple[bytes, bytes]:
    """Key and value of a message. Protobuf omits empty fields."""
    found = {_KEY: b"", _VALUE: b""}
    at = 0
    while at < len(message):
        place = _message(message, at + 1)
        if place is None:
            break
        found[message[at]], at = message[place[0] : place[1]], place[1]
    return found[_KEY], found[_VALUE]


def encoded(key: bytes, value: bytes) -> bytes:
    """An entry as a message with its length, as in a snapshot."""
    message = b"".join(
        bytes([field]) + _length(part) + part for field, part in ((_KEY, key), (_VALUE, value)) if part
    )
    return _length(message) + message


def _length(data: bytes) -> bytes:
    left, found = len(data), bytearray()
    while left >= _MORE:
        found.append(left & ~_MORE & 0xFF | _MORE)
        left >>= _BITS
    return bytes([*found, left])
