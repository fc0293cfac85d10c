"""Counts the rows of a row event, which has only their values one after the other. Pure."""

from __future__ import annotations

from collections.abc import Container, Iterator, Sequence
from functools import lru_cache
from typing import NamedTuple

from hasteward_sql.mysql.recovery.binlog.log_events import (
    COMPRESSED,
    PARTIAL_UPDATE,
    ROWS,
    ROWS_V2,
    TABLE_ID_SIZE,
    LogEvent,
    inflated,
    packed_number,
)

#: bytes by type of column: integers, and dates and times without a fraction
_FIXED = {1: 1, 2: 2, 3: 4, 6: 0, 7: 4, 8: 8, 9: 3, 10: 3, 11: 3, 12: 8, 13: 1, 14: 3}
_WITH_FRACTION = {17: 4, 18: 5, 19: 3}
_TIMESTAMP = 17
_TIMESTAMP_6_WIDTH = 7
_FLOATS = (4, 5)
_JSON = 245
_BLOBS = (140, 242, _JSON, 252, 255)
_VARCHARS = (15, 141, 253)
_BIT = 16
_DECIMAL = 246
_ENUM_OR_SET = (247, 248)
_AFTER_FLAGS = TABLE_ID_SIZE + 2


class MappedTable(NamedTuple):
    """The table that a TABLE_MAP event describes."""

    #: schema and table
    names: tuple[str, str]
    #: the `_width` of each column
    widths: Sequence[int]
    #: the type of each column
    kinds: bytes


class RowImages(NamedTuple):
    """A row event's body, as the bytes before its rows and the uncompressed rows."""

    head: bytes
    data: bytes
    #: None if the values do not end with the event, as with the time formats of MariaDB 5.3
    number: int | None
    #: the column, and the offset in `data`, of each value that was asked for
    offsets: list[tuple[int, int]]


def _width(kind: int, metadata: Iterator[int]) -> int:
    """Return how many bytes a value of the column type `kind` takes in a row event.

    A result of -N means that the size varies, and that N bytes of length precede the value. The column's
    bytes are consumed from the table map's `metadata`.
    """
    if kind in _FIXED:
        return _FIXED[kind]
    first = next(metadata, 0)
    if kind in _WITH_FRACTION:
        return _WITH_FRACTION[kind] + (first + 1) // 2
    if kind in _FLOATS + _BLOBS:
        return first if kind in _FLOATS else -first
    second = next(metadata, 0)
    if kind == _DECIMAL:
        # Precision and scale. On each side of the point, nine digits take four bytes, and two others one.
        return sum(digits // 9 * 4 + (digits % 9 + 1) // 2 for digits in (first - second, second))
    if kind == _BIT or (kind not in _VARCHARS and first in _ENUM_OR_SET):
        # `second` is the number of whole bytes. A BIT needs one more for its `first` remaining bits.
        return second + (kind == _BIT and first > 0)
    # a CHAR has the high bits of its length, inverted, in the byte of its type
    over_255_bytes = second if kind in _VARCHARS else ~first & 0x30
    return -2 if over_255_bytes else -1


@lru_cache(1024)
def mapped_table(body: bytes) -> MappedTable:
    """Parse the body of a TABLE_MAP event into the table's name and the widths of its columns."""
    schema, name, rest = body[_AFTER_FLAGS:].split(b"\0", 2)
    columns, types_start = packed_number(rest, 0)
    types_end = types_start + columns
    _, metadata_start = packed_number(rest, types_end)
    metadata = iter(rest[metadata_start:])
    # Each name begins with a byte of length.
    names = schema[1:].decode(errors="replace"), name[1:].decode(errors="replace")
    kinds = rest[types_start:types_end]
    return MappedTable(names, [_width(kind, metadata) for kind in kinds], kinds)


def exact_timestamps(table_map: bytes) -> list[int]:
    """Return the positions of the TIMESTAMP(6) columns in the body of a TABLE_MAP event."""
    _, widths, kinds = mapped_table(table_map)
    columns = enumerate(zip(kinds, widths, strict=True))
    return [column for column, shape in columns if shape == (_TIMESTAMP, _TIMESTAMP_6_WIDTH)]


def _json_columns(table_map: bytes) -> int:
    """Count the JSON columns in the body of a TABLE_MAP event."""
    return mapped_table(table_map).kinds.count(_JSON)


def count_rows(event: LogEvent, table_map: bytes) -> int | None:
    """Count the rows of a row event. Return None if they cannot be told apart."""
    return read_rows(event, table_map).number


def read_rows(event: LogEvent, table_map: bytes, wanted: Container[int] = ()) -> RowImages:
    """Step over the values of a row event, and note where those of the `wanted` columns are.

    Each row image is a bitmap of NULLs followed by the other values.
    """
    widths = mapped_table(table_map).widths
    at = _AFTER_FLAGS
    if event.kind in ROWS_V2:
        at += int.from_bytes(event.body[at : at + 2], "little")
    columns, at = packed_number(event.body, at)
    images = []
    images_per_row = 2 if ROWS[event.kind] == "UPDATE" else 1  # before and after
    for _ in range(images_per_row):
        bitmap_end = at + (columns + 7) // 8
        present = int.from_bytes(event.body[at:bitmap_end], "little")
        at = bitmap_end
        images.append([(column, width) for column, width in enumerate(widths) if present >> column & 1])
    head = event.body[:at]
    data = inflated(event.body[at:]) if event.kind > COMPRESSED else event.body[at:]
    at = rows = 0
    offsets = []
    while at < len(data) and any(images):
        for image in images:
            if event.kind == PARTIAL_UPDATE and image is images[1]:
                # a byte of options; if it is 1, a bit for each JSON column follows
                has_bits = data[at : at + 1] == b"\1"
                at += 1 + ((_json_columns(table_map) + 7) // 8 if has_bits else 0)
            bitmap_end = at + (len(image) + 7) // 8
            nulls = int.from_bytes(data[at:bitmap_end], "little")
            at = bitmap_end
            for column, width in image:
                if not nulls & 1:
                    if column in wanted:
                        offsets.append((column, at))
                    # A width of -N means that N bytes with the value's length come first.
                    at += width if width >= 0 else int.from_bytes(data[at : at - width], "little") - width
                nulls >>= 1
        rows += 1
    return RowImages(head, data, rows if at == len(data) else None, offsets)
