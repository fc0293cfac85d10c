"""Corrects the statements that precede the first table of a dump. Pure.

Earlier versions let `databases` and `add-drop-database` of an option file reach the dump program. Such a dump
drops, creates and selects its schema before the first table.
"""

from __future__ import annotations

from collections.abc import Iterator
from itertools import chain

from hasteward_sql.mysql.facts.scanner import Chunks, Unit, UnitKind, scan

#: more than the dump program writes before the first table
_HEAD_BYTES = 16 * 1024
#: Its quotes would be escaped in a row.
_DUMP_MODE = b"SET @OLD_SQL_MODE=@@SQL_MODE, SQL_MODE='NO_AUTO_VALUE_ON_ZERO' */;"
_SCHEMA_STATEMENTS = (b"/*!40000 DROP DATABASE ", b"CREATE DATABASE ", b"USE ")


class SelectsSchemaError(Exception):
    """The dump would drop, create or select its own schema. Nothing of it has been sent to the server."""


def checked_head(chunks: Chunks, *, strip: bool) -> Iterator[bytes | memoryview]:
    """Return the dump, after checking its beginning for DROP DATABASE, CREATE DATABASE and USE.

    These statements would make the load overwrite the live schema. With `strip` they are removed; otherwise
    they raise SelectsSchemaError. The beginning is read during this call, before anything is sent.
    """
    rest = iter(chunks)
    head = _read_head(rest)
    units = list(scan([head[:_HEAD_BYTES]]))
    kept = [unit.data for unit in units if not _is_schema_statement(unit)]
    if len(kept) < len(units) and not strip:
        raise SelectsSchemaError
    beginning = b"".join([*kept, head[_HEAD_BYTES:]])
    return chain([beginning], rest)


def allowing_invalid_dates(head: bytes) -> bytes:
    """Extend a dump's SQL mode. In that of the dump program, 2020-02-31 is loaded as 0000-00-00."""
    return head.replace(_DUMP_MODE, _DUMP_MODE.replace(b"ZERO'", b"ZERO,ALLOW_INVALID_DATES'"), 1)


def with_invalid_dates(chunks: Chunks) -> Iterator[bytes | memoryview]:
    """Yield the dump of an earlier release with the SQL mode of `allowing_invalid_dates`."""
    rest = iter(chunks)
    yield allowing_invalid_dates(_read_head(rest))
    yield from rest


def _read_head(chunks: Iterator[bytes | memoryview]) -> bytes:
    """Take chunks until they hold all that precedes the first table."""
    head = bytearray()
    for chunk in chunks:
        head += chunk
        if len(head) >= _HEAD_BYTES:
            break
    return bytes(head)


def _is_schema_statement(unit: Unit) -> bool:
    """Return whether `unit` drops, creates or selects a schema."""
    return unit.kind is UnitKind.STATEMENT and unit.data.startswith(_SCHEMA_STATEMENTS)
