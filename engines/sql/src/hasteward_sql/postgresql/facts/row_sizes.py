"""Measures the rows of each table in the output of pg_dump, and finds the tables that others refer to. Pure.

A partition counts as its topmost parent, so that dropping an old partition is no lost table.
"""

from __future__ import annotations

import re
from collections import defaultdict
from typing import Any

from hasteward_sql.postgresql.facts.statements import END_OF_ROWS, NAME, QUALIFIED, Part, unquoted
from hasteward_sql.postgresql.facts.table.names import QualifiedName
from hasteward_sql.table_rows import RowMeter, TableRows, cyclic_tables, manifest_rows, referenced_tables

_COPY = re.compile(rb"COPY (%s) " % QUALIFIED)
_ATTACH = re.compile(rb"ALTER TABLE ONLY (%s) ATTACH PARTITION (%s) " % (QUALIFIED, QUALIFIED))
_FOREIGN_KEY = re.compile(
    rb"ALTER TABLE (?:ONLY )?(%s)\s+ADD CONSTRAINT %s FOREIGN KEY \((?:%s|[, ])*?\) REFERENCES (%s)\("
    % (QUALIFIED, NAME, rb'"[^"]*"|[^"(), ]', QUALIFIED)
)


class RowSizes:
    """Collects the sizes of a database's tables from the pieces of its dump. Names are as in the dump."""

    def __init__(self) -> None:
        self._rows: dict[bytes, TableRows] = defaultdict(TableRows)
        self._parents: dict[bytes, bytes] = {}
        #: the table of each foreign key, and the table that it refers to
        self._foreign_keys: set[tuple[bytes, bytes]] = set()
        #: the table whose rows are being read
        self._current: tuple[bytes, RowMeter] | None = None

    def take(self, part: Part, text: bytes) -> None:
        """Note the next piece of the dump."""
        if self._current:
            table, meter = self._current
            if part is Part.ROWS:
                meter.add(text)
                return
            self._rows[table] += meter.result(trailer=END_OF_ROWS)
            self._current = None
        if part is not Part.STATEMENT:
            return
        if copy := _COPY.match(text):
            self._current = (copy[1], RowMeter(bytes.splitlines, lambda row: row.split(b"\t")))
        elif attach := _ATTACH.match(text):
            self._parents[attach[2]] = attach[1]
        elif key := _FOREIGN_KEY.match(text):
            self._foreign_keys.add((key[1], key[2]))

    def entry(self) -> dict[str, Any]:
        """Return ``rows``, ``referenced`` and ``cyclic`` for the database's entry in the manifest."""
        rows: dict[str, TableRows] = defaultdict(TableRows)
        for table, measured in self._rows.items():
            rows[self._label(table)] += measured
        keys = [(self._label(table), self._label(parent)) for table, parent in self._foreign_keys]
        return {
            "rows": manifest_rows(rows.items()),
            "referenced": referenced_tables(keys),
            "cyclic": cyclic_tables(keys),
        }

    def _label(self, table: bytes) -> str:
        """Return the name of a table, or of a partition's topmost parent, as ``--table`` takes it."""
        while table in self._parents:
            table = self._parents[table]
        name = QualifiedName(*(word.decode("utf-8", "replace") for word in unquoted(table)))
        is_ambiguous = any("." in word or '"' in word for word in name)
        return name.sql if is_ambiguous else ".".join(name)
