"""Gives the log events of MySQL the shape of MariaDB's, so that one recovery reads both. Pure.

A transaction is named by its GTID, or without one by its place, such as ``binlog.000002:157``.
"""

from __future__ import annotations

import io
import re
import struct
import zlib
from collections.abc import Iterable, Iterator
from uuid import UUID

from hasteward_sql.mysql.facts.manifest import BinlogPosition
from hasteward_sql.mysql.recovery.binlog.log_events import (
    GTID,
    HEADER,
    QUERY,
    ROTATE,
    STOP,
    LogEvent,
    MysqlTransaction,
    packed_number,
)

_PLAIN_GTID = 33
ANONYMOUS_GTID = 34
_PAYLOAD = 40
_TAGGED_GTID = 42
#: flags, UUID, number, the order for parallel replicas, microseconds of the commit on this server
_GTID_BODY = struct.Struct("<x16sQ17x7s")
_TIME_BITS = (1 << 55) - 1
#: the last form is how CREATE TABLE ... SELECT is logged
_OPENS = re.compile(rb"BEGIN|XA START .*|CREATE TABLE .* START TRANSACTION", re.DOTALL)
_PLACE = re.compile(r"(.+\.\d{6,}):(\d+)")
_GTID = re.compile(r"([0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12})(?::([a-z_]\w*))?:(\d+)")
_LONGEST_NUMBER = 9


def is_transaction_id(text: str) -> bool:
    """Return whether `text` is a MySQL GTID (``UUID:5``) or a log position (``binlog.000002:157``)."""
    return bool(_PLACE.fullmatch(text) or _GTID.fullmatch(text))


def file_number(file: str) -> int:
    """Return the 2 of ``binlog.000002``."""
    return int(file.rpartition(".")[2])


def precedes(transaction_id: str, position: BinlogPosition) -> bool:
    """Return whether a dump with this position holds the transaction."""
    if place := _PLACE.fullmatch(transaction_id):
        return (file_number(place[1]), int(place[2])) < (file_number(position["file"]), position["offset"])
    gtid = _GTID.fullmatch(transaction_id)
    if gtid is None:
        return False
    # a set of GTIDs looks like UUID:1-5:8:tag:1-2,UUID:1
    for of_server in position["gtid"].split(","):
        uuid, *parts = of_server.split(":")
        tag = None
        for part in parts:
            first, _, last = part.partition("-")
            if not first.isdigit():
                tag = part
            elif (uuid, tag) == (gtid[1], gtid[2]) and int(first) <= int(gtid[3]) <= int(last or first):
                return True
    return False


def as_mariadb_events(events: Iterable[LogEvent]) -> Iterator[LogEvent]:
    """Yield the events of a MySQL log file in MariaDB's shape, so that one recovery reads both.

    Compressed transactions are unpacked, and MySQL's three kinds of GTID event become `GTID`. Each event gets
    the id and the commit time of its `transaction`.
    """
    opening, transaction = None, None
    for event in _unpacked(events):
        if event.kind in {_PLAIN_GTID, ANONYMOUS_GTID, _TAGGED_GTID}:
            # Only the next event tells whether a commit will follow.
            opening = event
            continue
        if opening is not None:
            has_commit = event.kind == QUERY and _OPENS.fullmatch(event.statement()[2])
            transaction = _transaction(opening, standalone=not has_commit)
            yield opening._replace(kind=GTID, transaction=transaction)
            opening = None
        yield event if event.kind in {ROTATE, STOP} else event._replace(transaction=transaction)
    if opening is not None:  # the file is cut, which its reader must notice
        yield opening._replace(kind=GTID, transaction=_transaction(opening, standalone=False))


def _transaction(opening: LogEvent, *, standalone: bool) -> MysqlTransaction:
    """Decode the id and commit time from a GTID event. An anonymous transaction is named FILE:OFFSET.

    `standalone` means that the transaction is a single statement without a commit, as DDL is.
    """
    if opening.kind == _TAGGED_GTID:
        name, microseconds = _tagged_gtid(io.BytesIO(opening.body))
    else:
        uuid, number, time = _GTID_BODY.unpack_from(opening.body)
        microseconds = int.from_bytes(time, "little") & _TIME_BITS
        place = f"{opening.file}:{opening.end - len(opening.data)}"
        name = place if opening.kind == ANONYMOUS_GTID else f"{UUID(bytes=uuid)}:{number}"
    return MysqlTransaction(name, microseconds / 1_000_000, standalone)


def _tagged_gtid(body: io.BytesIO) -> tuple[str, int]:
    """Decode the body of a tagged GTID event into ``UUID:tag:number`` and the commit time in microseconds."""

    def field(numbers: int = 1) -> list[int]:
        """Skip the id of the next field, and return its value, which consists of this many integers."""
        _serialized_number(body)
        return [_serialized_number(body) for _ in range(numbers)]

    _header, _flags = field(2), field()
    uuid = UUID(bytes=bytes(field(16)))
    number = field()[0] >> 1  # the lowest bit is the sign
    tag = body.read(field()[0]).decode()
    _last_committed, _sequence_number = field(), field()
    return f"{uuid}:{tag}:{number}", field()[0]


def _serialized_number(body: io.BytesIO) -> int:
    """Read a variable-length integer of MySQL's serialization format.

    The first byte has one trailing 1 bit for each byte that follows, and then a 0 bit. The other bits are the
    value. In the longest form, the first byte is all ones, and the other eight are the value.
    """
    first = body.read(1)
    length = (first[0] ^ (first[0] + 1)).bit_length()
    rest = body.read(length - 1)
    if length == _LONGEST_NUMBER:
        return int.from_bytes(rest, "little")
    return int.from_bytes(first + rest, "little") >> length


def _unpacked(events: Iterable[LogEvent]) -> Iterator[LogEvent]:
    """Yield the events, replacing each compressed transaction by the events in it."""
    for event in events:
        if event.kind == _PAYLOAD:
            yield from _payload_events(event)
        else:
            yield event


def _payload_events(payload: LogEvent) -> Iterator[LogEvent]:
    """Yield what ``binlog_transaction_compression`` has packed, with checksums if the file has them."""
    from compression import zstd

    # Fields of type, length and value come first, up to the type 0.
    at = 0
    while payload.body[at]:
        length, at = packed_number(payload.body, at + 1)
        at += length
    compressed = io.BytesIO(payload.body)
    compressed.seek(at + 1)
    checksum_size = len(payload.data) - HEADER.size - len(payload.body)
    with zstd.ZstdFile(compressed) as stream:
        while header := stream.read(HEADER.size):
            time, kind, server, length, end, flags = HEADER.unpack(header)
            body = stream.read(length - HEADER.size)
            data = HEADER.pack(time, kind, server, length + checksum_size, end, flags) + body
            data += zlib.crc32(data).to_bytes(4, "little")[:checksum_size]
            yield LogEvent(kind, time, data, body, payload.file, payload.end)
