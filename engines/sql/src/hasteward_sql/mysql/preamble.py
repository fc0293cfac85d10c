"""Keeps the tables of a dump out of the live schema. Pure.

Earlier versions let `databases` and `add-drop-database` of an option file reach the dump program. Such a dump
drops, creates and selects its schema before the first table.
"""

from __future__ import annotations

from collections.abc import Iterator
from itertools import chain

from hasteward_sql.mysql.scanner import Chunks, Kind, scan

#: more than the dump program writes before the first table
_HEAD_BYTES = 16 * 1024
_OF_SCHEMA = (b"/*!40000 DROP DATABASE ", b"CREATE DATABASE ", b"USE ")


class SelectsSchemaError(Exception):
    """The dump cannot be loaded as it is. Nothing of it was sent."""


def checked_head(chunks: Chunks, *, mend: bool) -> Iterator[bytes | memoryview]:
    """The dump, with those statements left out (`mend`), or unchanged if it has none. Reads its beginning at
    once.
    """
    rest, head = iter(chunks), bytearray()
    while len(head) < _HEAD_BYTES and (chunk := next(rest, None)) is not None:
        head += chunk
    units = list(scan([bytes(head[:_HEAD_BYTES])]))
    kept = [
        unit.data for unit in units if unit.kind is not Kind.STATEMENT or not unit.data.startswith(_OF_SCHEMA)
    ]
    if len(kept) < len(units) and not mend:
        raise SelectsSchemaError
    return chain([b"".join([*kept, head[_HEAD_BYTES:]])], rest)
