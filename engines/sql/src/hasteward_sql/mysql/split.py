"""Cuts one dump of several schemas into a dump of each. Pure.

Each gets the settings with which the dump begins, and statements that take them back. So it loads by itself,
into any schema, and earlier versions read it as they read their own.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field, replace

from hasteward import Unproven
from hasteward_sql.mysql.catalog import Schema
from hasteward_sql.mysql.parts import OF_TABLE
from hasteward_sql.mysql.scanner import (
    Kind,
    Unit,
    clauses,
    created,
    heading,
    inserted,
    scan,
    tokens,
    unquoted,
)
from hasteward_sql.mysql.spans import SpanRecorder

END_MARKER = b"-- Dump completed"
_FIRST_SCHEMA = re.compile(rb"    Database: .*(?=\n-- -{20})", re.DOTALL)
_SAVED = re.compile(rb"(/\*M?!\d+) SET @OLD_(\w+)=@@")
#: readers find the end of the last table by these
_FIRST_IN_FOOT = (b"TIME_ZONE", b"SQL_MODE")
_FOOT = re.compile(rb"/\*!\d+ SET (?:%b)=@OLD_" % b"|".join(_FIRST_IN_FOOT))
_ENGINE = re.compile(rb" ENGINE=(\w+)")
#: columns of a system-versioned table that its definition need not show
_IMPLICIT = ("row_start", "row_end")


class Splitter:
    """Is shown the units of a dump with ``--databases``. Views are left out: they have their own section."""

    def __init__(self) -> None:
        #: the comments that belong to no table, in which the dump program reports the binary log
        self.remarks = bytearray()
        self._head: list[Unit] = []
        self._seen: set[str] = set()
        self._schema = ""
        self._in_table = self._ended = False

    def split(self, units: Iterable[Unit]) -> Iterator[tuple[str, Unit]]:
        """What to store for these units, each with its schema."""
        for unit in units:
            words, name = heading(unit) or ("", "")
            if words == "Current Database:" or (unit.kind is Kind.STATEMENT and _FOOT.match(unit.data)):
                yield from self._enter(name)
            elif words:
                self._in_table = words in OF_TABLE
            self._ended = unit.kind is Kind.COMMENT and END_MARKER in unit.data
            if not self._seen and (unit.kind is not Kind.COMMENT or b"\n-- Server version" in unit.data):
                self._head.append(unit._replace(data=_FIRST_SCHEMA.sub(b"", unit.data)))
            elif unit.kind is Kind.COMMENT and not words and unit.data.strip():
                self.remarks += unit.data
            elif self._in_table:
                yield self._schema, unit

    def require_end(self, what: str) -> None:
        """Raise Unproven unless the dump program has written its last line."""
        if self._schema or not self._ended:
            raise Unproven(f"{what} does not end with {END_MARKER.decode()!r}", code="proof.end_marker")

    def _enter(self, name: str) -> Iterator[tuple[str, Unit]]:
        if self._schema:
            yield from ((self._schema, unit) for unit in scan([self._foot()]))
        # after a view, the dump program goes through all schemas a second time
        self._schema, self._in_table = "" if name in self._seen else name, False
        self._seen.add(name)
        if self._schema:
            yield from ((name, unit) for unit in self._head)

    def _foot(self) -> bytes:
        saved = [found.groups() for unit in self._head if (found := _SAVED.match(unit.data))]
        saved.sort(key=lambda setting: setting[1] not in _FIRST_IN_FOOT)
        settings = b"".join(b"%b SET %b=@OLD_%b */;\n" % (since, name, name) for since, name in saved)
        return b"%b\n%b\n" % (settings, END_MARKER)


@dataclass(slots=True)
class Dumped:
    """What the dump of one schema holds. The fields are as in `Schema`."""

    spans: SpanRecorder = field(default_factory=SpanRecorder)
    tables: dict[str, str] = field(default_factory=dict)
    sequences: list[str] = field(default_factory=list)
    versioned: list[str] = field(default_factory=list)
    #: tables that were altered between their definition and their rows, if the rows name their columns
    torn: list[str] = field(default_factory=list)
    _clauses: list[bytes] = field(default_factory=list)

    def take(self, unit: Unit) -> None:
        """Follow the next unit."""
        self.spans.take(unit)
        if found := created(unit):
            (kind, name), (_, self._clauses, options) = found, clauses(unit.data)
            engine = _ENGINE.search(options or unit.data)
            self.tables[name] = engine[1].decode() if engine else ""
            self.sequences += [name] if kind == "SEQUENCE" else []
            self.versioned += [name] if b"VERSIONING" in tokens(options) else []
        elif unit.kind is Kind.INSERT and self._clauses:
            table, columns = inserted(unit)
            defined = (unquoted(tokens(clause)[0]) for clause in self._clauses)
            if columns and set(columns).difference(defined, _IMPLICIT):
                self.torn.append(table)
            self._clauses = []

    def described(self, schema: Schema) -> Schema:
        """`schema` with the tables of the dump. Where their files lie is not known then."""
        return replace(
            schema,
            tables=self.tables,
            sizes={name: size for name, size in schema.sizes.items() if name in self.tables},
            sequences=tuple(self.sequences),
            versioned=tuple(self.versioned),
            placed=tuple(self.tables),
        )
