"""The entries in a Raft snapshot: encrypted values by their keys. Pure.

The snapshot contains them as protobuf messages, each preceded by its length.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping

from hasteward import DumpObject
from hasteward_vault.facts.archive import Archive, ArchiveError

#: the protobuf tags of an entry's two fields
_KEY_TAG = 0x0A
_VALUE_TAG = 0x12
#: Each byte of a varint has seven bits of the number, and a high bit that is set if more bytes follow.
_VARINT_BITS = 7
_CONTINUATION_BIT = 0x80


class RaftInventory:
    """Implements `hasteward.Inventory`. A section of kind ``raft`` is a snapshot's archive; one of kind
    ``entries`` is only its messages.
    """

    def __init__(self) -> None:
        self._entries: dict[str, DumpObject] = {}
        self._unparsed = b""
        self._read: Callable[[bytes | memoryview], None] = self._parse_entries

    def begin(self, kind: str, name: str) -> None:
        """Start a section: a snapshot's archive if `kind` is ``raft``, otherwise bare entry messages."""
        del name
        self._read = Archive(self._parse_entries).feed if kind == "raft" else self._parse_entries

    def write(self, data: bytes | memoryview) -> None:
        """Read the next bytes of the section. A damaged archive is reported as a difference."""
        try:
            self._read(data)
        except ArchiveError as error:
            self._entries[f"archive ({error})"] = DumpObject()
            self._read = _ignore

    def things(self) -> Mapping[str, DumpObject]:
        """Return a hash of each entry read so far, under the name ``entry KEY``."""
        return self._entries

    def _parse_entries(self, data: bytes | memoryview) -> None:
        """Record every entry that `data` completes, and keep an incomplete message for the next call."""
        self._unparsed += bytes(data)
        offset = 0
        while span := _delimited_span(self._unparsed, offset):
            begin, offset = span
            key, value = _key_and_value(self._unparsed[begin:offset])
            self._entries[f"entry {key.decode('utf-8', 'replace')}"] = DumpObject(hash(value))
        self._unparsed = self._unparsed[offset:]


def _ignore(_data: bytes | memoryview) -> None:
    """Discard the rest of a damaged archive."""


def _delimited_span(data: bytes, offset: int) -> tuple[int, int] | None:
    """Return the start and end of the bytes whose length prefix is at `offset`; None if incomplete."""
    prefix = varint(data, offset)
    if prefix is None:
        return None
    length, start = prefix
    end = start + length
    return (start, end) if end <= len(data) else None


def varint(data: bytes, offset: int) -> tuple[int, int] | None:
    """Return the protobuf varint at `offset` and the offset after it; None if it is incomplete."""
    value = shift = 0
    while offset < len(data):
        byte = data[offset]
        offset += 1
        value |= (byte & ~_CONTINUATION_BIT) << shift
        if not byte & _CONTINUATION_BIT:
            return value, offset
        shift += _VARINT_BITS
    return None


def _key_and_value(message: bytes) -> tuple[bytes, bytes]:
    """Return the key and the value in an entry's message. Protobuf omits empty fields."""
    fields = {_KEY_TAG: b"", _VALUE_TAG: b""}
    offset = 0
    while offset < len(message):
        tag = message[offset]
        span = _delimited_span(message, offset + 1)
        if span is None:
            break
        start, end = span
        fields[tag] = message[start:end]
        offset = end
    return fields[_KEY_TAG], fields[_VALUE_TAG]


def encoded(key: bytes, value: bytes) -> bytes:
    """Encode an entry as a snapshot does: as a protobuf message, preceded by its length."""
    message = b"".join(
        bytes([field]) + _length_prefix(part) + part
        for field, part in ((_KEY_TAG, key), (_VALUE_TAG, value))
        if part
    )
    return _length_prefix(message) + message


def _length_prefix(data: bytes) -> bytes:
    """Encode the length of `data` as a protobuf varint."""
    remaining = len(data)
    prefix = bytearray()
    while remaining >= _CONTINUATION_BIT:
        prefix.append((remaining & 0x7F) | _CONTINUATION_BIT)
        remaining >>= _VARINT_BITS
    prefix.append(remaining)
    return bytes(prefix)
