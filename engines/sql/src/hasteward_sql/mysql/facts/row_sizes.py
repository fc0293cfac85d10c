"""Measures the rows of each table in a schema's dump, and finds the tables that others refer to. Pure."""

from __future__ import annotations

import re
from collections.abc import Iterable, Sequence
from dataclasses import replace

from hasteward_sql.mysql.facts.scanner import ANY_NAME, Unit, UnitKind, insert_target, unquoted
from hasteward_sql.mysql.facts.table_filter import FOREIGN_KEY
from hasteward_sql.table_rows import RowMeter, SmallTables, TableRows

#: what stands between two rows, or after the last row of an INSERT
_ROW_SEPARATOR = re.compile(rb"\)[,;]\s*\(?")
_VALUE = re.compile(rb"'(?:[^'\\]|\\.)*'|[^,]+")
_STRING = rb"'(?:[^'\\]++|\\.)*+'"
_ANY_VALUE = rb"(?:[^',)]++|%b)*+" % _STRING
_REST_OF_ROW = rb"(?:[^')]++|%b)*+\)" % _STRING
_COLUMN = re.compile(rb'(?=[`"])%b' % ANY_NAME)
#: what stands between two rows of one line
_JOINT = b"),("
#: Only this many bytes at the start of a table are searched for a string that looks like a joint.
_CHECKED_BYTES = 16 * 1024


class _RowCounter:
    """Counts a table's rows without parsing them.

    Newer dump programs write a line for each row. Older ones join the rows of an INSERT in one line.
    """

    def __init__(self) -> None:
        self._inserts = 0
        self._lines = 0
        self._joints = 0
        self._has_row_on_own_line = False
        self._is_after_insert = False
        self._start = b""
        self._tail = b""

    def begin_insert(self) -> None:
        self._inserts += 1
        self._is_after_insert = True

    def add(self, rows: bytes) -> None:
        """Count the next piece of the rows. It may end anywhere."""
        self._lines += rows.count(b"\n")
        if self._is_after_insert and rows.startswith(b"\n"):
            self._lines -= 1
            self._has_row_on_own_line = True
        self._is_after_insert = False
        self._has_row_on_own_line |= self._lines > self._inserts
        if not self._has_row_on_own_line:
            self._joints += rows.count(_JOINT) + (self._tail + rows[:2]).count(_JOINT)
            self._tail = (self._tail + rows[-2:])[-2:]
            self._start += rows[: _CHECKED_BYTES - len(self._start)]

    def result(self) -> int | None:
        """Return the number of rows, or None if strings make it uncertain."""
        if self._has_row_on_own_line:
            return self._lines
        without_strings = re.sub(_STRING, b"", self._start).partition(b"'")[0]
        if without_strings.count(_JOINT) < self._start.count(_JOINT):
            return None
        return self._inserts + self._joints


class _Table:
    """The table whose rows are being read. `clauses` are its columns and keys."""

    def __init__(self, name: str, clauses: Sequence[bytes]) -> None:
        self.name = name
        self.meter = RowMeter(_split_rows, _VALUE.findall)
        self.counter = _RowCounter()
        self._clauses = clauses
        #: an INSERT of the table, which lists the columns if the rows do not have all of them
        self.insert: Unit | None = None

    def keys(self, rows: bytes) -> Iterable[bytes] | None:
        """Return the primary key of each row, or None if there is none or the dump lacks a part of it."""
        clause = next((clause for clause in self._clauses if clause.startswith(b"PRIMARY KEY ")), b"")
        key = set(map(unquoted, _COLUMN.findall(clause.partition(b" COMMENT ")[0])))
        listed = insert_target(self.insert)[1] if self.insert else []
        columns = listed or [unquoted(name[0]) for name in map(_COLUMN.match, self._clauses) if name]
        if not key or not key.issubset(columns):
            return None
        last = max(map(columns.index, key))
        values = [b"(%b)" % _ANY_VALUE if name in key else _ANY_VALUE for name in columns[: last + 1]]
        found = re.findall(rb"\(" + b",".join(values) + _REST_OF_ROW, rows)
        return found if len(key) == 1 else map(b",".join, found)


class RowSizes:
    """Collects the sizes of a schema's tables. In a dump, a table's rows follow its definition."""

    def __init__(self) -> None:
        self._rows: dict[str, TableRows] = {}
        self._current: _Table | None = None
        self._small_tables = SmallTables()
        #: for each foreign key: its table, and the schema ("" for the same one) and name of its parent
        self.foreign_keys: set[tuple[str, str, str]] = set()

    def begin_table(self, name: str, clauses: Sequence[bytes]) -> None:
        """Note the definition of the table whose rows come next. `clauses` are its columns and keys."""
        self._end_table()
        self._current = _Table(name, clauses)
        for key in filter(None, map(FOREIGN_KEY.match, clauses)):
            schema, parent, _column = key.groups()
            self.foreign_keys.add((name, unquoted(schema) if schema else "", unquoted(parent)))

    def take(self, unit: Unit) -> None:
        """Count the next piece of the dump, if it has rows."""
        table = self._current
        if table and unit.kind is UnitKind.INSERT:
            table.insert = unit
            table.counter.begin_insert()
        elif table and unit.kind is UnitKind.ROWS:
            table.meter.add(unit.data)
            table.counter.add(unit.data)
            self._small_tables.add(table.name, [unit.data])

    def rows(self) -> dict[str, TableRows]:
        """Return the measurement of each table. Call this at the end of the dump."""
        self._end_table()
        return self._rows

    def _end_table(self) -> None:
        table = self._current
        if table is None:
            return
        measured = replace(table.meter.result(), count=table.counter.result())
        pieces = self._small_tables.end(table.name)
        keys = table.keys(b"".join(pieces)) if pieces else None
        self._rows[table.name] = measured.with_keys(keys) if keys else measured
        self._current = None


def _split_rows(text: bytes) -> list[bytes]:
    return _ROW_SEPARATOR.split(text.lstrip(b" \n("))
