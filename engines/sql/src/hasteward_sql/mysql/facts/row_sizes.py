"""Measures the rows of each table in a schema's dump, and finds the tables that others refer to. Pure."""

from __future__ import annotations

import re
from collections.abc import Iterable

from hasteward_sql.mysql.facts.scanner import Unit, UnitKind, unquoted
from hasteward_sql.mysql.facts.table_filter import FOREIGN_KEY
from hasteward_sql.table_rows import RowMeter, TableRows

#: what stands between two rows, or after the last row of an INSERT
_ROW_SEPARATOR = re.compile(rb"\)[,;]\s*\(?")
_VALUE = re.compile(rb"'(?:[^'\\]|\\.)*'|[^,]+")


class RowSizes:
    """Collects the sizes of a schema's tables. In a dump, a table's rows follow its definition."""

    def __init__(self) -> None:
        self._rows: dict[str, TableRows] = {}
        self._current: tuple[str, RowMeter] | None = None
        #: for each foreign key: its table, and the schema ("" for the same one) and name of its parent
        self.foreign_keys: set[tuple[str, str, str]] = set()

    def begin_table(self, name: str, clauses: Iterable[bytes]) -> None:
        """Note the definition of the table whose rows come next. `clauses` are its columns and keys."""
        self._end_table()
        self._current = (name, RowMeter(_split_rows, _VALUE.findall))
        for key in filter(None, map(FOREIGN_KEY.match, clauses)):
            schema, parent, _column = key.groups()
            self.foreign_keys.add((name, unquoted(schema) if schema else "", unquoted(parent)))

    def take(self, unit: Unit) -> None:
        """Count the next piece of the dump, if it has rows."""
        if unit.kind is UnitKind.ROWS and self._current:
            _, meter = self._current
            meter.add(unit.data)

    def rows(self) -> dict[str, TableRows]:
        """Return the measurement of each table. Call this at the end of the dump."""
        self._end_table()
        return self._rows

    def _end_table(self) -> None:
        if self._current:
            name, meter = self._current
            self._rows[name] = meter.result()
            self._current = None


def _split_rows(text: bytes) -> list[bytes]:
    return _ROW_SEPARATOR.split(text.lstrip(b" \n("))
