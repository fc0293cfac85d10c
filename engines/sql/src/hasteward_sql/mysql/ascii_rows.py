"""Lets MariaDB take rows that are all ASCII as bytes. Pure.

Its client and its parser otherwise look for a multi-byte character at each byte, and may convert it to
latin1. The bytes mean the same only to some columns: an INET6 or a UUID would take them for its binary form,
and UTF-16 for other characters. So a table with anything that is not listed here is loaded as text.
"""

from __future__ import annotations

import re
from collections.abc import Iterator

from hasteward_sql.mysql.scanner import NAME, Chunks, clauses

_COLUMN = re.compile(rb"%b (\w+)" % NAME)
_PLAIN_TYPE = re.compile(
    rb"(?:tiny|small|medium|big)?int|decimal|float|double|date|datetime|timestamp|time|year"
    rb"|(?:var)?(?:char|binary)|(?:tiny|medium|long)?(?:text|blob)|enum"
)
_KEYS = (b"PRIMARY KEY ", b"UNIQUE KEY ", b"KEY ", b"CONSTRAINT ")
_CHARSET = re.compile(rb"(?:CHARSET=|CHARACTER SET )(\w+)")
_ASCII_SUPERSETS = frozenset({b"utf8mb4", b"utf8mb3", b"utf8", b"latin1", b"ascii"})
#: an expression may depend on the character set of the session
_EXPRESSION = re.compile(rb"GENERATED ALWAYS|PARTITION BY")
#: The client's command sets the character set of the session too, but does not report a failure.
_AS_BYTES = b"/*!\\C binary */;\n"
_AS_TEXT = b"/*!\\C utf8mb4 */;\nSET NAMES utf8mb4;\n"


def takes_bytes(settings: bytes, definition: bytes) -> bool:
    """Whether ASCII bytes give the table of `definition` the same values as text in the dump's `settings`."""
    if b" SET NAMES utf8mb4 */" not in settings or _EXPRESSION.search(definition):
        return False
    _, table_clauses, options = clauses(definition)
    if not _CHARSET.search(options) or not _ASCII_SUPERSETS.issuperset(_CHARSET.findall(definition)):
        return False
    columns = [_COLUMN.match(clause) for clause in table_clauses if not clause.startswith(_KEYS)]
    return all(column and _PLAIN_TYPE.fullmatch(column[1]) for column in columns)


def ascii_as_bytes(blocks: Chunks) -> Iterator[bytes]:
    """Mark the blocks of whole statements that are ASCII. Each leaves its session as it has found it."""
    for block in map(bytes, blocks):
        yield b"".join((_AS_BYTES, block, _AS_TEXT)) if block.isascii() else block
