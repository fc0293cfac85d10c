"""Reads the names in a tar while it passes by. `tarfile` would need a thread, and ten times as long."""

from __future__ import annotations

import math
from collections.abc import Callable

from hasteward_standalone.files.collect.acl import NUMBERED_ENTRY, TAR_ACLS
from hasteward_standalone.files.collect.owners import USER

_BLOCK = 512
_PAX = b"x"
_LONG_NAME = b"L"
#: files, hard links and sparse files
_FILE_KINDS = (b"0", b"\0", b"1", b"7", b"S")
_BASE_256 = 0x80


class TarIndex:
    """Calls ``take(path, size, mtime)`` for each file of the tar that is written to it.

    `path` has no leading ``./``. It stops at the first bytes that are no header.
    `owners` are the uids and gids of all entries, and of their ACLs.
    """

    def __init__(self, take: Callable[[str, int, int], object]) -> None:
        self._take = take
        self.owners: set[tuple[int, int]] = set()
        self._buffer = bytearray()
        #: the bytes to pass over, and then the bytes to collect
        self._skipped = 0
        self._wanted = _BLOCK
        #: the kind and length of the extended header that is being collected
        self._extension: tuple[bytes, int] | None = None
        #: what extended headers say about the next entry
        self._overrides: dict[bytes, bytes] = {}
        self.has_ended = False

    def write(self, data: bytes | memoryview) -> None:
        """Read the next bytes of the tar."""
        position = 0
        while position + self._skipped < len(data) and not self.has_ended:
            position += self._skipped
            self._skipped = 0
            piece = data[position : position + self._wanted - len(self._buffer)]
            self._buffer += piece
            position += len(piece)
            if len(self._buffer) == self._wanted:
                try:
                    self._read(bytes(self._buffer))
                except ValueError, OverflowError:
                    self.has_ended = True
                self._buffer.clear()
        self._skipped -= len(data) - position

    def _read(self, block: bytes) -> None:
        """Read a header or the body of an extended header. Raise ValueError for anything else."""
        if self._extension:
            kind, length = self._extension
            body = block[:length]
            self._overrides |= _pax_records(body) if kind == _PAX else {b"path": body.rstrip(b"\0")}
            self._extension = None
            self._wanted = _BLOCK
            return
        kind = block[156:157]
        size = _number(block[124:136])
        if kind in {_PAX, _LONG_NAME} and size:
            self._extension = (kind, size)
            self._wanted = size + -size % _BLOCK
            return
        if kind == b"K":  # the long target of a link, which may stand between a long name and its entry
            self._skipped = size + -size % _BLOCK
            return
        overrides, self._overrides = self._overrides, {}
        size = int(overrides.get(b"size", size))
        self._skipped = size + -size % _BLOCK
        self._add_owners(block, overrides)
        if kind in _FILE_KINDS:
            name = overrides.get(b"GNU.sparse.name") or overrides.get(b"path") or _short_name(block)
            seconds, _, fraction = overrides.get(b"mtime", b"").partition(b".")
            # A float cannot hold nanoseconds, and would round the last of them up.
            mtime = math.floor(float(seconds + b"." + fraction[:3])) if seconds else _number(block[136:148])
            self._take(name.decode("utf-8", "surrogateescape").removeprefix("./"), size, mtime)

    def _add_owners(self, header: bytes, overrides: dict[bytes, bytes]) -> None:
        uid = int(overrides.get(b"uid") or _number(header[108:116]))
        gid = int(overrides.get(b"gid") or _number(header[116:124]))
        self.owners.add((uid, gid))
        for name in TAR_ACLS:
            for kind, number in NUMBERED_ENTRY.findall(overrides.get(name.encode(), b"").decode("latin-1")):
                self.owners.add((int(number), gid) if kind == USER else (uid, int(number)))


def _number(field: bytes) -> int:
    """Decode a number of a header: octal, or binary if it is too large for that."""
    if field[0] == _BASE_256:
        return int.from_bytes(field[1:])
    if field[0] > _BASE_256:
        return int.from_bytes(field, signed=True)
    return int(field.partition(b"\0")[0], 8)


def _short_name(header: bytes) -> bytes:
    name = header[:100].partition(b"\0")[0]
    prefix = header[345:500].partition(b"\0")[0] if header[257:263] == b"ustar\0" else b""
    return prefix + b"/" + name if prefix else name


def _pax_records(body: bytes) -> dict[bytes, bytes]:
    """Parse records such as ``18 path=./uploads``, which begin with their length and end with a newline."""
    records = {}
    position = 0
    while position < len(body):
        space = body.index(b" ", position)
        end = max(position + int(body[position:space]), space + 1)
        key, _, value = body[space + 1 : end - 1].partition(b"=")
        records[key] = value
        position = end
    return records
