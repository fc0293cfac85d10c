"""Keeps the tables of a dump out of the live schema. Pure.

Earlier versions let `databases` and `add-drop-database` of an option file reach the dump program. Such a dump
drops, creates and selects its schema before the first table.
"""

from __future__ import annotations

from collections.abc import Iterator
from itertools import chain

from hasteward_sql.mysql.facts.scanner import Chunks, Unit, UnitKind, scan

#: more than the dump program writes before the first table
_HEAD_BYTES = 16 * 1024
_SCHEMA_STATEMENTS = (b"/*!40000 DROP DATABASE ", b"CREATE DATABASE ", b"USE ")


class SelectsSchemaError(Exception):
    """The dump would drop, create or select its own schema. Nothing of it has been sent to the server."""


def checked_head(chunks: Chunks, *, strip: bool) -> Iterator[bytes | memoryview]:
    """Return the dump, after checking its beginning for DROP DATABASE, CREATE DATABASE and USE.

    These statements would make the load overwrite the live schema. With `strip` they are removed; otherwise
    they raise SelectsSchemaError. The beginning is read during this call, before anything is sent.
    """
    rest = iter(chunks)
    head = bytearray()
    for chunk in rest:
        head += chunk
        if len(head) >= _HEAD_BYTES:
            break
    units = list(scan([bytes(head[:_HEAD_BYTES])]))
    kept = [unit.data for unit in units if not _is_schema_statement(unit)]
    if len(kept) < len(units) and not strip:
        raise SelectsSchemaError
    beginning = b"".join([*kept, head[_HEAD_BYTES:]])
    return chain([beginning], rest)


def _is_schema_statement(unit: Unit) -> bool:
    """Return whether `unit` drops, creates or selects a schema."""
    return unit.kind is UnitKind.STATEMENT and unit.data.startswith(_SCHEMA_STATEMENTS)
