"""Computes a digest of a table's dumped rows that depends on neither their order nor their format. Pure.

Option files change the format: one statement for each row or for many rows, with or without column names,
binary values as text or in hexadecimal.
"""

from __future__ import annotations

import re
import struct
from collections.abc import Iterator, Sequence
from dataclasses import dataclass

from hasteward import DumpObject
from hasteward_sql.mysql.facts.escapes import plain_quotes
from hasteward_sql.mysql.facts.long_literals import LiteralAbridger
from hasteward_sql.mysql.facts.scanner import NAME, ROWS_END, TEXT, clauses, unquoted

_COLUMN = re.compile(rb"(%b) (.*)" % NAME, re.DOTALL)
_BINARY = re.compile(
    rb"(?:\w*blob|\w*binary|bit|vector|geom\w+|\w*point|\w*linestring|\w*polygon)\b|.* CHARACTER SET binary\b"
)
_COMPUTED = re.compile(rb" GENERATED ALWAYS AS \((.*)\) (VIRTUAL|STORED)")
_ZONE_FUNCTION = re.compile(rb"\b(?:convert_tz|from_unixtime|unix_timestamp)\(")
_PERIOD = re.compile(rb" GENERATED ALWAYS AS ROW (?:START|END)")
#: These two patterns expect rows that have passed through `_normalise`.
_ROW = re.compile(rb"\((?:[^')]*'[^']*')*[^')]*\)")
_VALUE = re.compile(rb"(?:[^',]*'[^']*')+|[^,]+")
#: A server reads -0 as 0. Its sign is lost in old backups, so a zero is compared without it.
_NEGATIVE_ZERO = rb"-(?<=[(,]-)(0(?:\.0*)?)(?:e0)?(?=[,)])"
_TEXT_OR_ZERO = re.compile(rb"('[^']*')|" + _NEGATIVE_ZERO)
_FLOAT = re.compile(rb"float(?!\()\b")
_ESCAPES = ((b"0", b"\0"), (b"n", b"\n"), (b"r", b"\r"), (b"Z", b"\x1a"), (b"q", b"'"))
_OTHER_ESCAPE = re.compile(rb"\\(?!s)")


@dataclass(frozen=True, slots=True)
class Columns:
    """The columns of a table, and which of them need special treatment when rows are compared.

    The dump does not determine the values of `computed` columns: the server computes them when they are read,
    or in an unknown time zone. `period` has the row start and row end of system versioning. `floats` are
    of the type FLOAT without a number of digits.
    """

    names: tuple[str, ...] = ()
    binary: frozenset[str] = frozenset()
    computed: frozenset[str] = frozenset()
    period: frozenset[str] = frozenset()
    floats: frozenset[str] = frozenset()

    @classmethod
    def of(cls, create: bytes, *, zone_known: bool) -> Columns:
        """Parse the columns of a CREATE TABLE. `zone_known` says whether the source's time zone is known."""
        columns = [match for match in map(_COLUMN.match, clauses(create).body) if match]
        # Strings are emptied, so that the text of a default or a comment cannot match a pattern.
        definitions = {unquoted(column[1]): re.sub(TEXT, b"''", column[2]) for column in columns}
        timestamps = {name for name, sql in definitions.items() if sql.startswith(b"timestamp")}

        def is_computed(definition: bytes) -> bool:
            """Return whether a column is virtual, or is generated in a time zone that is not known."""
            generated = _COMPUTED.search(definition)
            if generated is None:
                return False
            expression, storage = generated.groups()
            used_columns = {unquoted(name) for name in re.findall(NAME, expression)}
            depends_on_zone = bool(_ZONE_FUNCTION.search(expression) or timestamps & used_columns)
            return storage == b"VIRTUAL" or (depends_on_zone and not zone_known)

        return cls(
            names=tuple(definitions),
            binary=frozenset(name for name, sql in definitions.items() if _BINARY.match(sql)),
            computed=frozenset(name for name, sql in definitions.items() if is_computed(sql)),
            period=frozenset(name for name, sql in definitions.items() if _PERIOD.search(sql)),
            floats=frozenset(name for name, sql in definitions.items() if _FLOAT.match(sql)),
        )


class RowHasher:
    """Adds the rows of INSERT statements to the row count and the digest of a table."""

    def __init__(
        self,
        table: DumpObject,
        columns: Columns,
        listed: Sequence[str],
        *,
        history: bool,
        rounds_floats: bool,
    ) -> None:
        """Find the positions of the values that must be ignored or decoded before a row of `table` is hashed.

        `listed` are the columns that the INSERT statements name, if any. Computed columns are ignored,
        because the dump does not determine them. So are row start and row end of a system-versioned table,
        unless the dump has its `history`: without that, the server gives each loaded row a new period.
        `rounds_floats` is for the comparison with a dump that has only six digits of a FLOAT.
        """
        self._table = table
        names = listed or columns.names
        left_out = columns.computed if history else columns.computed | columns.period
        self._ignored_indexes = [index for index, name in enumerate(names) if name in left_out]
        self._binary = [index for index, name in enumerate(names) if name in columns.binary]
        rounded = columns.floats if rounds_floats else ()
        self._rounded = [index for index, name in enumerate(names) if name in rounded]
        self._column_count = len(names)
        self._abridger = LiteralAbridger()
        self._partial_line: list[bytes] = []
        self._in_first_line = True

    def add(self, piece: bytes) -> None:
        """Add the rows in the next piece of an INSERT statement, and buffer an incomplete last line.

        The first line of a statement has any number of rows. Every later line has exactly one.
        """
        piece = self._abridger.feed(piece)
        end = piece.rfind(b"\n") + 1
        if not end:
            self._partial_line.append(piece)
            return
        lines = b"".join([*self._partial_line, memoryview(piece)[:end]])
        self._partial_line = [piece[end:]]
        first_line_end = lines.index(b"\n") + 1 if self._in_first_line else 0
        self._add_rows(_ROW.findall(_normalise(lines[:first_line_end])))
        if first_line_end < len(lines):
            self._add_rows(_normalise(lines[first_line_end : -len(ROWS_END)]).split(b",\n"))
        self._in_first_line = piece.endswith(ROWS_END)

    def _add_rows(self, rows: list[bytes]) -> None:
        """Count `rows` and add their hashes to the digest. A sum does not depend on their order."""
        hash_row = self._hash_values if self._ignored_indexes or self._binary or self._rounded else hash
        self._table.rows = (self._table.rows or 0) + len(rows)
        self._table.digest += sum(map(hash_row, rows))

    def _hash_values(self, row: bytes) -> int:
        """Hash a row with its binary values decoded, and its rounded and ignored columns treated so.

        A row with an unexpected number of values is hashed as it is written.
        """
        values = _VALUE.findall(row, 1, len(row) - 1)
        if len(values) != self._column_count:
            return hash(row)
        for index in self._binary:
            values[index] = _decode_binary(values[index])
        for index in self._rounded:
            values[index] = six_digits(values[index])
        for index in self._ignored_indexes:
            values[index] = None
        return hash(tuple(values))


def values_in(rows: bytes) -> Iterator[list[bytes]]:
    """Yield the values of each row in the text after VALUES, such as ``(1,'a'),(2,'b')``."""
    for row in _ROW.findall(_normalise(rows)):
        yield _VALUE.findall(row, 1, len(row) - 1)


def six_digits(value: bytes) -> bytes:
    """Return a dumped FLOAT with the digits that a server prints, in one spelling. NULL stays as it is."""
    try:
        (stored,) = struct.unpack("f", struct.pack("f", float(value)))
    except ValueError, OverflowError:
        return value
    return b"%.15g" % (float(f"{stored:.6g}") or 0)


def _normalise(rows: bytes) -> bytes:
    """Apply `plain_quotes`, and drop the sign of negative zeros."""
    rows = plain_quotes(rows)
    return _TEXT_OR_ZERO.sub(rb"\1\2", rows) if re.search(_NEGATIVE_ZERO, rows) else rows


def _decode_binary(value: bytes) -> bytes | None:
    """Decode a binary literal, ``0x4142`` or ``_binary 'AB'``, so that both forms compare equal.

    NULL gives None. The literal must have passed through `plain_quotes`.
    """
    if value == b"NULL":
        return None
    if value.startswith(b"0x"):
        try:
            return bytes.fromhex(value[2:].decode())
        except ValueError:
            return value
    text = value[value.find(b"'") + 1 : -1] if value.endswith(b"'") else value
    if b"\\" not in text:
        return text
    for letter, byte in _ESCAPES:
        text = text.replace(b"\\" + letter, byte)
    return _OTHER_ESCAPE.sub(b"", text).replace(b"\\s", b"\\")
