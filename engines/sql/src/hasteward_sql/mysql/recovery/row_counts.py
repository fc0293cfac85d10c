"""Counts the rows of a row event, which has only their values one after the other. Pure."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from functools import lru_cache

from hasteward_sql.mysql.recovery.log_events import (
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
_FLOATS = (4, 5)
_JSON = 245
_BLOBS = (140, 242, _JSON, 252, 255)
_VARCHARS = (15, 141, 253)
_BIT = 16
_DECIMAL = 246
_ENUM_OR_SET = (247, 248)
_AFTER_FLAGS = TABLE_ID_SIZE + 2


def _width(kind: int, details: Iterator[int]) -> int:
    """The bytes of a value; if negative, those of the length that precedes it."""
    if kind in _FIXED:
        return _FIXED[kind]
    first = next(details, 0)
    if kind in _WITH_FRACTION:
        return _WITH_FRACTION[kind] + (first + 1) // 2
    if kind in _FLOATS + _BLOBS:
        return first if kind in _FLOATS else -first
    second = next(details, 0)
    if kind == _DECIMAL:
        return sum(digits // 9 * 4 + (digits % 9 + 1) // 2 for digits in (first - second, second))
    if kind == _BIT or (kind not in _VARCHARS and first in _ENUM_OR_SET):
        return second + (kind == _BIT and first > 0)
    # a CHAR has the high bits of its length, inverted, in the byte of its type
    over_255_bytes = second if kind in _VARCHARS else ~first & 0x30
    return -2 if over_255_bytes else -1


@lru_cache(1024)
def mapped_table(body: bytes) -> tuple[tuple[str, str], Sequence[int]]:
    """Schema and name in a table map, and the width of each column."""
    schema, name, rest = body[_AFTER_FLAGS:].split(b"\0", 2)
    columns, at = packed_number(rest, 0)
    details = iter(rest[packed_number(rest, at + columns)[1] :])
    names = schema[1:].decode(errors="replace"), name[1:].decode(errors="replace")
    return names, [_width(kind, details) for kind in rest[at : at + columns]]


def _json_columns(table_map: bytes) -> int:
    _schema, _name, rest = table_map[_AFTER_FLAGS:].split(b"\0", 2)
    columns, at = packed_number(rest, 0)
    return rest[at : at + columns].count(_JSON)


def count_rows(event: LogEvent, table_map: bytes) -> int | None:
    """None if the values do not end with the event, as with the times of MariaDB 5.3."""
    _, widths = mapped_table(table_map)
    at = _AFTER_FLAGS
    if event.kind in ROWS_V2:
        at += int.from_bytes(event.body[at : at + 2], "little")
    columns, at = packed_number(event.body, at)
    images = []
    for _ in range(1 + (ROWS[event.kind] == "UPDATE")):
        present = int.from_bytes(event.body[at : (at := at + (columns + 7) // 8)], "little")
        images.append([width for column, width in enumerate(widths) if present >> column & 1])
    data = inflated(event.body[at:]) if event.kind > COMPRESSED else event.body[at:]
    at = rows = 0
    while at < len(data) and any(images):
        for image in images:
            if event.kind == PARTIAL_UPDATE and image is images[1]:
                # a byte of options; if it is 1, a bit for each JSON column follows
                has_bits = data[at : at + 1] == b"\1"
                at += 1 + ((_json_columns(table_map) + 7) // 8 if has_bits else 0)
            nulls = int.from_bytes(data[at : (at := at + (len(image) + 7) // 8)], "little")
            for width in image:
                if not nulls & 1:
                    at += width if width >= 0 else int.from_bytes(data[at : at - width], "little") - width
                nulls >>= 1
        rows += 1
    return rows if at == len(data) else None
