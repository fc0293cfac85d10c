"""The binary format of log events, as far as a recovery reads it. Pure."""

from __future__ import annotations

import re
import struct
import zlib
from typing import NamedTuple

MAGIC = b"\xfebin"
#: time, type, server id, length, end position, flags
HEADER = struct.Struct("<IBIIIH")
QUERY = 2
STOP = 3
ROTATE = 4
FORMAT = 15
XID = 16
LOAD = 18
TABLE_MAP = 19
INCIDENT = 26
XA_PREPARE = 38
GTID = 162
GTID_LIST = 163
ENCRYPTION = 164
#: a compressed QUERY; the row events above this number are compressed too
COMPRESSED = 165
STATEMENTS = frozenset({QUERY, LOAD, COMPRESSED})
#: an UPDATE of MySQL that may have only the changed parts of JSON values
PARTIAL_UPDATE = 39
#: MySQL's row events, which have a header of variable length
ROWS_V2 = {30: "INSERT", 31: "UPDATE", 32: "DELETE", PARTIAL_UPDATE: "UPDATE"}
ROWS = {23: "INSERT", 24: "UPDATE", 25: "DELETE", 166: "INSERT", 167: "UPDATE", 168: "DELETE", **ROWS_V2}
_ONE_BYTE_MAX = 250
#: a table map and a row event begin with a table's id, and two bytes of flags
TABLE_ID_SIZE = 6
#: the flag of a statement's last row event
STATEMENT_END = 1
#: thread, seconds that it ran, length of the schema, error number, length of the session's variables
_STATEMENT = struct.Struct("<IiBHH")
_COUNTED = b"(?:%b)" % b"|".join(b"\\x%02x.{%d}" % (length, length) for length in range(256))
_COLLATIONS = b"(?:%b)" % b"|".join(b"\\x%02x.{%d}" % (length, 4 * length) for length in range(16))
#: each variable of the session is a number and a value; these may precede the invoker
_INVOKER = rb"""(?sx)(?:
      [\0\x03\x0a].{4}  # flags, auto_increment, bytes written
    | [\x01\x09].{8}    # sql_mode, tables to update
    | \x04.{6}          # character sets
    | [\x07\x08].{2}    # locale, collation of the schema
    | [\x05\x06]%b      # time zone, catalog
    | \x83%b            # character_set_collations
    )* \x0b(%b)(%b)     # user and host
""" % (_COUNTED, _COLLATIONS, _COUNTED, _COUNTED)


class MysqlTransaction(NamedTuple):
    """What MySQL logs about a transaction. `committed` is in seconds, and exact to the microsecond."""

    id: str
    committed: float
    standalone: bool


class LogEvent(NamedTuple):
    """`data` is all of it, and `body` lies between header and checksum. It ends at `end` in `file`."""

    kind: int
    time: int
    data: bytes
    body: bytes
    file: str
    end: int
    transaction: MysqlTransaction | None = None

    def with_body(self, body: bytes, kind: int = 0) -> bytes:
        """The `data` of a changed event."""
        time, _, server, length, *rest = HEADER.unpack_from(self.data)
        data = HEADER.pack(time, kind or self.kind, server, length + len(body) - len(self.body), *rest) + body
        return data + zlib.crc32(data).to_bytes(4, "little")[: length - HEADER.size - len(self.body)]

    def changed(self, body: bytes, kind: int) -> LogEvent:
        """Return another event for the same place in the log."""
        return self._replace(kind=kind, body=body, data=self.with_body(body, kind))

    def with_flags(self, flags: int) -> LogEvent:
        """Return this row event with more flags set."""
        body = bytearray(self.body)
        body[TABLE_ID_SIZE] |= flags
        return self.changed(bytes(body), self.kind)

    @property
    def gtid(self) -> str:
        """Of the event that opens a transaction."""
        if self.transaction:
            return self.transaction.id
        server, number, domain = struct.unpack_from("<5xI10xQI", self.data)
        return f"{domain}-{server}-{number}"

    @property
    def standalone(self) -> bool:
        """Of a `GTID`: whether a single statement follows, without a commit."""
        if self.transaction:
            return self.transaction.standalone
        _number, _domain, flags = struct.unpack_from("<QIB", self.body)
        return bool(flags & 1)

    @property
    def at_startup(self) -> bool:
        """Whether this `FORMAT` event opens the first log file after a start of the server."""
        (created,) = struct.unpack_from("<52xI", self.body)
        return bool(created)

    @property
    def seconds(self) -> int:
        """Of `STATEMENTS`: how long it ran."""
        return int(_STATEMENT.unpack_from(self.body)[1])

    @property
    def error(self) -> int:
        """Of `STATEMENTS`: the number of the error that it ended with, or 0."""
        return int(_STATEMENT.unpack_from(self.body)[3])

    @property
    def earlier(self) -> dict[str, str]:
        """Of a `GTID_LIST`: by domain, the last transaction of the files before."""
        listed = self.body[4 : 4 + 16 * int.from_bytes(self.body[:3], "little")]
        return {str(gtid[0]): "-".join(map(str, gtid)) for gtid in struct.iter_unpack("<IIQ", listed)}

    def statement(self) -> tuple[bytes, bytes, bytes]:
        """Of `STATEMENTS`: all that precedes the text, the selected schema, and the text."""
        _, _, named, _, variables = _STATEMENT.unpack_from(self.body)
        end = _STATEMENT.size * (1 + (self.kind == LOAD)) + variables + named + 1
        head, text = self.body[:end], self.body[end:]
        return head, head[-named - 1 : -1], inflated(text) if self.kind == COMPRESSED else text

    @property
    def invoker(self) -> tuple[str, str] | None:
        """Of `STATEMENTS`: who ran it, if that matters to its effect."""
        found = re.match(_INVOKER, self.body[_STATEMENT.size :])
        return (found[1][1:].decode(), found[2][1:].decode()) if found else None


def packed_number(data: bytes, at: int) -> tuple[int, int]:
    """Return the number at `at`, and the place after it. None that we read needs more than two bytes."""
    return (data[at], at + 1) if data[at] <= _ONE_BYTE_MAX else (data[at + 1] | data[at + 2] << 8, at + 3)


def inflated(data: bytes) -> bytes:
    """What ``log_bin_compress`` has compressed."""
    return zlib.decompress(data[1 + (data[0] & 7) :])


def by_domain(position: str) -> dict[str, str]:
    """The GTIDs of a position."""
    return {gtid.partition("-")[0]: gtid for gtid in position.split(",") if gtid}
