"""The binary format of log events, as far as a recovery reads it. Pure."""

from __future__ import annotations

import re
import struct
import zlib
from typing import NamedTuple

from hasteward_sql.mysql.facts.scanner import Dialect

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
#: a flag in the header of a statement
_THREAD_SPECIFIC = 4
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
#: the first variables of the session: flags, sql_mode, catalog, auto_increment, the client's character set
_SESSION = rb"(?s)(?:\0.{4})?(?:\x01(.{8}))?(?:\x06%b)?(?:\x03.{4})?(?:\x04(..))?" % _COUNTED
_ANSI_QUOTES = 1 << 2
_NO_BACKSLASH_ESCAPES = 1 << 20
#: by the ids of their collations, the character sets in which a byte of a letter may look like a backslash
_WIDE_CHARSETS = {
    **dict.fromkeys((1, 84, 1025, 1108), "big5"),
    **dict.fromkeys((13, 88, 95, 96, 1037, 1112, 1119, 1120), "sjis"),
    **dict.fromkeys((28, 87, 248, 249, 250, 1052, 1111), "gbk"),
}


class MysqlTransaction(NamedTuple):
    """What MySQL logs about a transaction. `committed` is in seconds, and exact to the microsecond."""

    id: str
    committed: float
    standalone: bool


class Difference(NamedTuple):
    """What the scratch server's release does differently with an event. Only a row event has `table`."""

    reason: str
    table: tuple[str, str] | None = None


class LogEvent(NamedTuple):
    """One event of a binary log.

    `data` is all its bytes, and `body` the part between header and checksum. It ends at offset `end` of
    `file`.
    """

    kind: int
    time: int
    data: bytes
    body: bytes
    file: str
    end: int
    transaction: MysqlTransaction | None = None
    difference: Difference | None = None

    def with_body(self, body: bytes, kind: int = 0) -> bytes:
        """Return this event's bytes with another body, length and checksum. A `kind` of 0 keeps its type."""
        time, _, server_id, length, end, flags = HEADER.unpack_from(self.data)
        new_length = length + len(body) - len(self.body)
        data = HEADER.pack(time, kind or self.kind, server_id, new_length, end, flags) + body
        checksum_size = length - HEADER.size - len(self.body)  # 0 in a log without checksums
        return data + zlib.crc32(data).to_bytes(4, "little")[:checksum_size]

    def changed(self, body: bytes, kind: int) -> LogEvent:
        """Return a copy of this event with another body and type, at the same position in the log."""
        return self._replace(kind=kind, body=body, data=self.with_body(body, kind))

    def as_query(self, text: bytes) -> LogEvent:
        """Return a statement without a schema and variables of a session, at this event's position."""
        return self.changed(bytes(_STATEMENT.size + 1) + text, QUERY)

    def with_flags(self, flags: int) -> LogEvent:
        """Return this row event with more flags set."""
        body = bytearray(self.body)
        body[TABLE_ID_SIZE] |= flags
        return self.changed(bytes(body), self.kind)

    @property
    def gtid(self) -> str:
        """The id of the transaction that this GTID event opens."""
        if self.transaction:
            return self.transaction.id
        # MariaDB has the server's id in the header, and the sequence number and domain in the body.
        server, number, domain = struct.unpack_from("<5xI10xQI", self.data)
        return f"{domain}-{server}-{number}"

    @property
    def standalone(self) -> bool:
        """Whether this GTID event is followed by a single statement without a commit."""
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
    def server_version(self) -> str:
        """The version of the server that wrote the file of this `FORMAT` event."""
        return self.body[2:52].partition(b"\0")[0].decode(errors="replace")

    @property
    def seconds(self) -> int:
        """How long the statement of this event ran."""
        return int(_STATEMENT.unpack_from(self.body)[1])

    @property
    def session(self) -> int:
        """The id of the connection that ran the statement of this event."""
        return int(_STATEMENT.unpack_from(self.body)[0])

    @property
    def depends_on_session(self) -> bool:
        """Whether the statement of this event has used a temporary table, or CONNECTION_ID()."""
        *_, flags = HEADER.unpack_from(self.data)
        return bool(flags & _THREAD_SPECIFIC)

    @property
    def error(self) -> int:
        """The number of the error that the statement of this event ended with, or 0."""
        return int(_STATEMENT.unpack_from(self.body)[3])

    @property
    def earlier_gtids(self) -> dict[str, str]:
        """The last GTID of each domain in the preceding files, as this GTID_LIST event lists them."""
        count = int.from_bytes(self.body[:3], "little")
        entries = struct.iter_unpack("<IIQ", self.body[4 : 4 + 16 * count])
        return {str(domain): f"{domain}-{server}-{number}" for domain, server, number in entries}

    def statement(self) -> tuple[bytes, bytes, bytes]:
        """Split a statement event into all bytes before the SQL, the default schema, and the SQL."""
        _, _, schema_length, _, variables_length = _STATEMENT.unpack_from(self.body)
        fixed_length = 2 * _STATEMENT.size if self.kind == LOAD else _STATEMENT.size
        text_start = fixed_length + variables_length + schema_length + 1  # a NUL ends the schema
        head, text = self.body[:text_start], self.body[text_start:]
        schema = head[-schema_length - 1 : -1]
        return head, schema, inflated(text) if self.kind == COMPRESSED else text

    @property
    def variables(self) -> bytes:
        """The encoded session variables of a statement event."""
        head, schema, _ = self.statement()
        variables_length = _STATEMENT.unpack_from(self.body)[4]
        end = len(head) - len(schema) - 1
        return head[end - variables_length : end]

    @property
    def sql_mode(self) -> int:
        """The bits of the sql_mode in which this statement ran."""
        mode, _ = re.findall(_SESSION, self.variables)[0]
        return int.from_bytes(mode, "little")

    @property
    def dialect(self) -> Dialect:
        """How the server has read the quotes of this statement."""
        _, collation = re.findall(_SESSION, self.variables)[0]
        charset = _WIDE_CHARSETS.get(int.from_bytes(collation, "little"), "")
        mode = self.sql_mode
        return Dialect(charset, escapes=not mode & _NO_BACKSLASH_ESCAPES, ansi=bool(mode & _ANSI_QUOTES))

    def query_head(self, variables: bytes, schema: bytes, error: int = 0) -> bytes:
        """Return what precedes the SQL of a QUERY that ran when this statement did."""
        thread, seconds, *_ = _STATEMENT.unpack_from(self.body)
        fixed = _STATEMENT.pack(thread, seconds, len(schema), error, len(variables))
        return fixed + variables + schema + b"\0"

    def no_op(self, *, standalone: bool) -> LogEvent:
        """Return a statement that does nothing, in this one's place. DDL is `standalone`, and must commit."""
        return self.changed(self.query_head(b"", b"") + (b"COMMIT" if standalone else b"DO 0"), QUERY)

    @property
    def invoker(self) -> tuple[str, str] | None:
        """The user and host that ran this statement, or None: they are logged only where they matter."""
        match = re.match(_INVOKER, self.body[_STATEMENT.size :])
        # Each name begins with a byte of length.
        return (match[1][1:].decode(), match[2][1:].decode()) if match else None


def packed_number(data: bytes, at: int) -> tuple[int, int]:
    """Read the length-encoded integer at offset `at`, and return it with the offset after it.

    It is one byte, or a marker and two bytes. The longer forms do not occur in the fields that are read.
    """
    return (data[at], at + 1) if data[at] <= _ONE_BYTE_MAX else (data[at + 1] | data[at + 2] << 8, at + 3)


def inflated(data: bytes) -> bytes:
    """Decompress what ``log_bin_compress`` wrote: a header byte, the original length, and zlib data."""
    # The lowest three bits of the header say how many bytes the length takes.
    return zlib.decompress(data[1 + (data[0] & 7) :])


def gtids_by_domain(position: str) -> dict[str, str]:
    """Split a MariaDB position such as ``0-1-42,1-2-7`` into its GTIDs, keyed by replication domain."""
    return {gtid.partition("-")[0]: gtid for gtid in position.split(",") if gtid}
