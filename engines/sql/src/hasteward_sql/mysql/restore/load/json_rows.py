"""Rewrites the rows of a dump whose JSON would lose digits in MySQL; see `json_numbers`."""

from __future__ import annotations

import re

from hasteward_sql.mysql.collect.client import Flavour, Server
from hasteward_sql.mysql.facts.json_numbers import exact_expression, may_lose_digits
from hasteward_sql.mysql.facts.scanner import (
    NAME,
    ROWS_END,
    TEXT,
    Chunks,
    Unit,
    UnitKind,
    clauses,
    created_table,
    edited,
    insert_target,
    unquoted,
)
from hasteward_sql.mysql.facts.session_settings import MAX_PACKET

_COLUMN = re.compile(rb"(%b) (\w+)" % NAME)
_ROW = re.compile(rb"\((?>(?:[^')]++|%b)*)\)" % TEXT)
_VALUE = re.compile(rb"(?>(?:[^',]++|%b)+)" % TEXT)
#: printed JSON has no control characters, so each escape stands for the character that follows
_ESCAPE = re.compile(rb"\\(.)", re.DOTALL)
_ESCAPED = ((b"\\", rb"\\"), (b"'", rb"\'"), (b"\0", rb"\0"), (b"\n", rb"\n"), (b"\r", rb"\r"))
#: what a packet needs besides the statement
_PACKET_MARGIN = 1024


def with_exact_json(server: Server, chunks: Chunks, *, definition: bytes = b"") -> Chunks:
    """Return the dump with an expression for each JSON value whose text the server would round.

    `definition` is the CREATE TABLE, if `chunks` have only its rows. MariaDB stores JSON as text.
    """
    if server.flavour is Flavour.MARIADB or (
        definition and b"json" not in _column_types(definition).values()
    ):
        return chunks
    return edited(chunks, _JsonRewriter(int(server.found[MAX_PACKET]), definition).rewrite)


def _column_types(definition: bytes) -> dict[str, bytes]:
    columns = filter(None, map(_COLUMN.match, clauses(definition).body))
    return {unquoted(column[1]): column[2] for column in columns}


class _JsonRewriter:
    """Holds back each INSERT into a table with JSON, until its end."""

    def __init__(self, max_packet: int, definition: bytes) -> None:
        self._max_packet = max_packet
        self._types = _column_types(definition)
        #: the beginning of the current INSERT, the positions of its JSON values, and its rows so far
        self._head = b""
        self._positions: list[int] = []
        self._held: list[bytes] = []

    def rewrite(self, unit: Unit) -> bytes:
        """Return what the server gets for the next unit of the dump."""
        if created_table(unit):
            self._types = _column_types(unit.data)
        elif unit.kind is UnitKind.INSERT:
            self._head = unit.data
            names = insert_target(unit)[1] or self._types
            self._positions = [at for at, name in enumerate(names) if self._types.get(name) == b"json"]
        elif unit.kind is UnitKind.ROWS and self._positions:
            self._held.append(unit.data)
            return self._exact_rows(self._release()) if unit.data.endswith(ROWS_END) else b""
        return self._release() + unit.data

    def _release(self) -> bytes:
        rows = b"".join(self._held)
        self._held.clear()
        return rows

    @property
    def _room(self) -> int:
        """How long the rows of one statement may be."""
        return self._max_packet - len(self._head) - _PACKET_MARGIN

    def _exact_rows(self, text: bytes) -> bytes:
        """Rewrite all that follows VALUES. If that outgrows a packet, each row gets its own statement."""
        if not may_lose_digits(text):
            return text
        rows = [self._exact_row(row) for row in _ROW.findall(text)]
        together = b",".join(rows)
        return (together if len(together) <= self._room else (ROWS_END + self._head).join(rows)) + ROWS_END

    def _exact_row(self, row: bytes) -> bytes:
        if not may_lose_digits(row):
            return row
        values = _VALUE.findall(row, 1, len(row) - 1)
        for position, value in enumerate(values):
            if position in self._positions and value.startswith(b"'"):
                values[position] = exact_expression(_unescaped(value[1:-1]), _quoted) or value
        exact = b"(%b)" % b",".join(values)
        return exact if len(exact) <= self._room else row


def _unescaped(text: bytes) -> bytes:
    return b"".join(_ESCAPE.split(text))


def _quoted(text: bytes) -> bytes:
    for byte, escape in _ESCAPED:
        text = text.replace(byte, escape)
    return b"'%b'" % text
