"""The binary format of MariaDB's log events, as far as a recovery reads it. Pure."""

from __future__ import annotations

import re
import struct
import zlib
from typing import NamedTuple

MAGIC = b"\xfebin"
#: time, type, server id, length, end position, flags
HEADER = struct.Struct("<IBIIIH")
QUERY, STOP, ROTATE, FORMAT, XID, LOAD, TABLE_MAP, INCIDENT, XA_PREPARE = 2, 3, 4, 15, 16, 18, 19, 26, 38
GTID, GTID_LIST, ENCRYPTION, COMPRESSED = 162, 163, 164, 165
STATEMENTS = frozenset({QUERY, LOAD, COMPRESSED})
ROWS = {23: "INSERT", 24: "UPDATE", 25: "DELETE", 166: "INSERT", 167: "UPDATE", 168: "DELETE"}
#: thread, seconds that it ran, length of the schema, error number, length of the session's variables
STATEMENT = struct.Struct("<IiBHH")
_COUNTED = b"(?:%b)" % b"|".join(b"\\x%02x.{%d}" % (length, length) for length in range(256))
_COLLATIONS = b"(?:%b)" % b"|".join(b"\\x%02x.{%d}" % (length, 4 * length) for length in range(16))
#: the variables that precede number 11, and its user and host
_INVOKER = (
    rb"(?s)(?:[\0\x03\x0a].{4}|[\x01\x09].{8}|\x04.{6}|[\x07\x08]..|[\x05\x06]%b|\x83%b)*\x0b(%b)(%b)"
    % (_COUNTED, _COLLATIONS, _COUNTED, _COUNTED)
)


class LogEvent(NamedTuple):
    """`data` is all of it, and `body` lies between header and checksum. It ends at `end` in `file`."""

    kind: int
    time: int
    data: bytes
    body: bytes
    file: str
    end: int

    def with_body(self, body: bytes, kind: int = 0) -> bytes:
        """The `data` of a changed event."""
        time, _, server, length, *rest = HEADER.unpack_from(self.data)
        data = HEADER.pack(time, kind or self.kind, server, length + len(body) - len(self.body), *rest) + body
        return data + zlib.crc32(data).to_bytes(4, "little")[: length - HEADER.size - len(self.body)]

    @property
    def gtid(self) -> str:
        """Of the event that opens a transaction."""
        server, number, domain = struct.unpack_from("<5xI10xQI", self.data)
        return f"{domain}-{server}-{number}"

    @property
    def earlier(self) -> dict[str, str]:
        """Of a `GTID_LIST`: by domain, the last transaction of the files before."""
        listed = self.body[4 : 4 + 16 * int.from_bytes(self.body[:3], "little")]
        return {str(gtid[0]): "-".join(map(str, gtid)) for gtid in struct.iter_unpack("<IIQ", listed)}

    def statement(self) -> tuple[bytes, bytes, bytes]:
        """Of `STATEMENTS`: all that precedes the text, the selected schema, and the text."""
        _, _, named, _, variables = STATEMENT.unpack_from(self.body)
        end = STATEMENT.size * (1 + (self.kind == LOAD)) + variables + named + 1
        head, text = self.body[:end], self.body[end:]
        return head, head[-named - 1 : -1], inflated(text) if self.kind == COMPRESSED else text

    @property
    def invoker(self) -> tuple[str, str] | None:
        """Of `STATEMENTS`: who ran it, if that matters to its effect."""
        found = re.match(_INVOKER, self.body[STATEMENT.size :])
        return (found[1][1:].decode(), found[2][1:].decode()) if found else None


def inflated(data: bytes) -> bytes:
    """What ``log_bin_compress`` has compressed."""
    return zlib.decompress(data[1 + (data[0] & 7) :])


def by_domain(position: str) -> dict[str, str]:
    """The GTIDs of a position."""
    return {gtid.partition("-")[0]: gtid for gtid in position.split(",") if gtid}
