"""The rows of a table in a dump, independent of their order and of how the dump program writes them. Pure.

Option files change that: one statement for each row or for many, with names of columns or without, binary
values as text or in hexadecimal.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass

from hasteward import DumpObject
from hasteward_sql.mysql.scanner import NAME, ROWS_END, TEXT, clauses, unquoted

_COLUMN = re.compile(rb"(%b) (.*)" % NAME, re.DOTALL)
_BINARY = re.compile(
    rb"(?:\w*blob|\w*binary|bit|vector|geom\w+|\w*point|\w*linestring|\w*polygon)\b|.* CHARACTER SET binary\b"
)
_COMPUTED = re.compile(rb" GENERATED ALWAYS AS \((.*)\) (VIRTUAL|STORED)")
_OF_ZONE = re.compile(rb"\b(?:convert_tz|from_unixtime|unix_timestamp)\(")
_PERIOD = re.compile(rb" GENERATED ALWAYS AS ROW (?:START|END)")
#: these take rows after `_plain`
_ROW = re.compile(rb"\((?:[^')]*'[^']*')*[^')]*\)")
_VALUE = re.compile(rb"(?:[^',]*'[^']*')+|[^,]+")
#: a server prints a negative zero, and reads it as zero
NEGATIVE_ZERO = rb"-(?=0(?:\.0*)?[,)])(?<=[(,]-)"
_TEXT_OR_SIGN = re.compile(rb"('[^']*')|" + NEGATIVE_ZERO)
_ESCAPES = ((b"0", b"\0"), (b"n", b"\n"), (b"r", b"\r"), (b"Z", b"\x1a"), (b"q", b"'"))
_OTHER_ESCAPE = re.compile(rb"\\(?!s)")


@dataclass(frozen=True, slots=True)
class Columns:
    """The columns of a table.

    `computed` are those whose values no dump determines: the server computes them when they are read, or in
    a time zone that is unknown. `period` are those of system versioning.
    """

    names: tuple[str, ...] = ()
    binary: frozenset[str] = frozenset()
    computed: frozenset[str] = frozenset()
    period: frozenset[str] = frozenset()

    @classmethod
    def of(cls, create: bytes, *, zone_known: bool) -> Columns:
        """Read them from CREATE TABLE."""
        columns = filter(None, map(_COLUMN.match, clauses(create)[1]))
        kinds = {unquoted(column[1]): re.sub(TEXT, b"''", column[2]) for column in columns}
        stamps = {name for name, kind in kinds.items() if kind.startswith(b"timestamp")}

        def computed(kind: bytes) -> bool:
            found = _COMPUTED.search(kind)
            if found is None:
                return False
            zoned = _OF_ZONE.search(found[1]) or stamps.intersection(
                map(unquoted, re.findall(NAME, found[1]))
            )
            return found[2] == b"VIRTUAL" or bool(zoned and not zone_known)

        return cls(
            tuple(kinds),
            frozenset(name for name, kind in kinds.items() if _BINARY.match(kind)),
            frozenset(name for name, kind in kinds.items() if computed(kind)),
            frozenset(name for name, kind in kinds.items() if _PERIOD.search(kind)),
        )


class Rows:
    """Adds the rows of INSERT statements to `thing`.

    `listed` are the columns that the statements name, if any. Without `history` in the dump, the server gives
    each row a new period.
    """

    def __init__(self, thing: DumpObject, columns: Columns, listed: Sequence[str], *, history: bool) -> None:
        self._thing = thing
        names = listed or columns.names
        left_out = columns.computed if history else columns.computed | columns.period
        self._left_out = [at for at, name in enumerate(names) if name in left_out]
        self._binary = [at for at, name in enumerate(names) if name in columns.binary]
        self._count = len(names)
        #: the line that has not ended yet, and whether it is the first of its statement
        self._held, self._first = list[bytes](), True

    def add(self, piece: bytes) -> None:
        """Add a `Kind.ROWS`. The first line of a statement has any number of rows, and each other has one."""
        if not (end := piece.rfind(b"\n") + 1):
            self._held.append(piece)
            return
        lines, self._held = b"".join([*self._held, memoryview(piece)[:end]]), [piece[end:]]
        second = lines.index(b"\n") + 1 if self._first else 0
        self._add(_ROW.findall(_plain(lines[:second])))
        if second < len(lines):
            self._add(_plain(lines[second : -len(ROWS_END)]).split(b",\n"))
        self._first = piece.endswith(ROWS_END)

    def _add(self, rows: list[bytes]) -> None:
        self._thing.rows = (self._thing.rows or 0) + len(rows)
        self._thing.digest += sum(map(self._by_value if self._left_out or self._binary else hash, rows))

    def _by_value(self, row: bytes) -> int:
        values = _VALUE.findall(row, 1, len(row) - 1)
        if len(values) != self._count:
            return hash(row)
        for at in self._binary:
            values[at] = _bytes_of(values[at])
        for at in self._left_out:
            values[at] = None
        return hash(tuple(values))


def values_in(rows: bytes) -> Iterator[list[bytes]]:
    """The values of each row of one INSERT statement."""
    for row in _ROW.findall(_plain(rows)):
        yield _VALUE.findall(row, 1, len(row) - 1)


def plain_quotes(rows: bytes) -> bytes:
    r"""The rows with ``\s`` for a backslash and ``\q`` for a quote: quotes then only delimit texts."""
    return rows.replace(b"\\\\", b"\\s").replace(b"\\'", b"\\q")


def _plain(rows: bytes) -> bytes:
    rows = plain_quotes(rows)
    return _TEXT_OR_SIGN.sub(rb"\1", rows) if re.search(NEGATIVE_ZERO, rows) else rows


def _bytes_of(value: bytes) -> bytes | None:
    """What a binary value stands for."""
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
