"""Measures the rows of each table in the output of pg_dump, and finds the tables that others refer to. Pure.

A partition counts as its topmost parent, so that dropping an old partition is no lost table.
"""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Iterable
from dataclasses import dataclass, replace
from typing import NamedTuple

from hasteward_sql.postgresql.facts.manifest import TablesEntry
from hasteward_sql.postgresql.facts.statements import END_OF_ROWS, NAME, QUALIFIED, Part, unquoted
from hasteward_sql.postgresql.facts.table.names import QualifiedName
from hasteward_sql.table_rows import (
    RowMeter,
    SmallTables,
    TableRows,
    cyclic_tables,
    manifest_rows,
    referenced_tables,
)

_NAMES = rb"\((%s(?:, %s)*)\)" % (NAME, NAME)
_COPY = re.compile(rb"COPY (%s) (?:%s)?" % (QUALIFIED, _NAMES))
_PRIMARY_KEY = re.compile(
    rb"ALTER TABLE ONLY (%s)\s+ADD CONSTRAINT %s PRIMARY KEY %s" % (QUALIFIED, NAME, _NAMES)
)
_ATTACH = re.compile(rb"ALTER TABLE ONLY (%s) ATTACH PARTITION (%s) " % (QUALIFIED, QUALIFIED))
_FOREIGN_KEY = re.compile(
    rb"ALTER TABLE (?:ONLY )?(%s)\s+ADD CONSTRAINT %s FOREIGN KEY \((?:%s|[, ])*?\) REFERENCES (%s)\("
    % (QUALIFIED, NAME, rb'"[^"]*"|[^"(), ]', QUALIFIED)
)


@dataclass(slots=True)
class _Copy:
    """The COPY whose rows are being read. `columns` is its list of names, as in the dump."""

    table: bytes
    columns: bytes
    meter: RowMeter
    lines: int = 0


class _HeldRows(NamedTuple):
    """All rows of a small table, and the list of its `columns`. Its key comes only later in the dump."""

    columns: bytes
    text: bytes

    def keys(self, key_columns: bytes) -> Iterable[bytes] | None:
        """Return each row's values of these columns, or None if the dump lacks one, as if it is generated."""
        columns = unquoted(self.columns)
        key = set(unquoted(key_columns))
        if not key.issubset(columns):
            return None
        last = max(map(columns.index, key))
        values = [rb"([^\t\n]*)" if name in key else rb"[^\t\n]*" for name in columns[: last + 1]]
        found = re.findall(rb"\t".join(values) + rb".*\n", self.text)
        return found if len(key) == 1 else map(b"\t".join, found)


class RowSizes:
    """Collects the sizes of a database's tables from the pieces of its dump. Names are as in the dump."""

    def __init__(self) -> None:
        self._rows: dict[bytes, TableRows] = defaultdict(TableRows)
        self._parents: dict[bytes, bytes] = {}
        #: the table of each foreign key, and the table that it refers to
        self._foreign_keys: set[tuple[bytes, bytes]] = set()
        self._small_tables = SmallTables()
        self._held: dict[bytes, _HeldRows] = {}
        self._copy: _Copy | None = None

    def take(self, part: Part, text: bytes) -> None:
        """Note the next piece of the dump."""
        if self._copy:
            if part is Part.ROWS:
                self._copy.meter.add(text)
                self._copy.lines += text.count(b"\n")
                self._small_tables.add(self._copy.table, [text])
                return
            self._end_copy(self._copy)
        if part is not Part.STATEMENT:
            return
        if copy := _COPY.match(text):
            meter = RowMeter(bytes.splitlines, lambda row: row.split(b"\t"))
            self._copy = _Copy(copy[1], copy[2] or b"", meter)
        elif primary_key := _PRIMARY_KEY.match(text):
            self._sample_keys(primary_key[1], primary_key[2])
        elif attach := _ATTACH.match(text):
            self._parents[attach[2]] = attach[1]
        elif key := _FOREIGN_KEY.match(text):
            self._foreign_keys.add((key[1], key[2]))

    def _end_copy(self, copy: _Copy) -> None:
        measured = copy.meter.result(trailer=END_OF_ROWS)
        self._rows[copy.table] += replace(measured, count=copy.lines - 1)
        pieces = self._small_tables.end(copy.table)
        if pieces and measured.size:
            self._held[copy.table] = _HeldRows(copy.columns, b"".join(pieces)[: measured.size])
        self._copy = None

    def _sample_keys(self, table: bytes, key_columns: bytes) -> None:
        held = self._held.pop(table, None)
        if held and (keys := held.keys(key_columns)):
            self._rows[table] = self._rows[table].with_keys(keys)

    def entry(self) -> TablesEntry:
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
