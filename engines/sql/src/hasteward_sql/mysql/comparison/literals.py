"""Writes the values of a row as SQL literals. A long value is read and written in pieces. Pure."""

from __future__ import annotations

import base64
from collections.abc import Callable, Iterable, Iterator, Sequence
from itertools import chain
from typing import NamedTuple

from hasteward_sql.long_values import MARK, ReadValue, has_stand_in
from hasteward_sql.mysql.facts.escapes import unescaped
from hasteward_sql.mysql.facts.json_numbers import LARGEST_DOCUMENT
from hasteward_sql.mysql.restore.rows.column_types import NUMBERS, base_type
from hasteward_sql.mysql.restore.rows.definition import DumpedTable
from hasteward_sql.mysql.restore.rows.values import (
    STORED_BYTES,
    WriteLiteral,
    binary_literal,
    json_literal,
    number_literal,
    readable_binary,
    readable_text,
    string_literal,
)

#: base64 can be written in pieces of a multiple of so many bytes
_BASE64_GROUP = 3


class _Writer(NamedTuple):
    """Writes the values of one type. `long` gets a stand-in, and yields the literal in pieces."""

    short: WriteLiteral
    long: Callable[[bytes, ReadValue], Iterable[bytes]]


class RowLiterals:
    """Writes rows that have these `columns` of a `table`."""

    def __init__(self, table: DumpedTable, columns: Iterable[str], read_value: ReadValue) -> None:
        self._writers = [_writer_of(table, column) for column in columns]
        self._read_value = read_value

    def pieces(self, values: Sequence[bytes]) -> Iterator[bytes]:
        """Yield the literals of a row, with commas between them."""
        pairs = zip(self._writers, values, strict=True)
        if not has_stand_in(values):
            yield b", ".join([writer.short(value) for writer, value in pairs])
            return
        for position, (writer, value) in enumerate(pairs):
            if position:
                yield b", "
            if value.removeprefix(STORED_BYTES).startswith(MARK):
                yield from writer.long(value, self._read_value)
            else:
                yield writer.short(value)


def _writer_of(table: DumpedTable, column: str) -> _Writer:
    if column in table.all_columns.binary:
        return _Writer(binary_literal, _long_binary)
    column_type = base_type(table.stored[column].type)
    if column_type == "json":
        return _Writer(json_literal, _long_json)
    return _Writer(number_literal if column_type in NUMBERS else string_literal, _long_string)


def _long_string(stand_in: bytes, read_value: ReadValue) -> Iterable[bytes]:
    """Like `string_literal`."""
    if stand_in.startswith(STORED_BYTES):
        return _in_base64(read_value(stand_in.removeprefix(STORED_BYTES)))
    if _is_readable(read_value(stand_in), readable_text):
        return _quoted(read_value(stand_in))
    return chain([b"CONVERT("], _in_base64(read_value(stand_in)), [b" USING utf8mb4)"])


def _long_binary(stand_in: bytes, read_value: ReadValue) -> Iterable[bytes]:
    """Like `binary_literal`."""
    if _is_readable(read_value(stand_in), readable_binary):
        return chain([b"_binary"], _quoted(read_value(stand_in)))
    return _in_base64(read_value(stand_in))


def _long_json(stand_in: bytes, read_value: ReadValue) -> Iterable[bytes]:
    """Like `json_literal`, which needs the whole document, but leaves a very large one a string."""
    if sum(map(len, map(unescaped, read_value(stand_in)))) > LARGEST_DOCUMENT:
        return _long_string(stand_in, read_value)
    return [json_literal(b"".join(read_value(stand_in)))]


def _is_readable(pieces: Iterable[bytes], readable: Callable[[bytes], bytes | None]) -> bool:
    return all(readable(unescaped(piece)) is not None for piece in pieces)


def _quoted(readable_pieces: Iterable[bytes]) -> Iterator[bytes]:
    yield b"'"
    yield from filter(None, map(readable_text, map(unescaped, readable_pieces)))
    yield b"'"


def _in_base64(pieces: Iterable[bytes]) -> Iterator[bytes]:
    yield b"FROM_BASE64('"
    rest = b""
    for piece in pieces:
        content = rest + unescaped(piece)
        end = len(content) - len(content) % _BASE64_GROUP
        yield base64.b64encode(content[:end])
        rest = content[end:]
    yield base64.b64encode(rest) + b"')"
