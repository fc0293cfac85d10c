"""Splits one dump of several schemas into a separate dump for each schema. Pure.

Each part gets the SET statements with which the dump begins, and a footer that reverts them. So it can be
loaded alone into any schema, and older releases of hasteward read it like their own dumps.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, field, replace

from hasteward import Unproven
from hasteward_sql.mysql.collect.catalog import Schema
from hasteward_sql.mysql.facts.preamble import allowing_invalid_dates
from hasteward_sql.mysql.facts.quoting import encoded, identifier
from hasteward_sql.mysql.facts.row_sizes import RowSizes
from hasteward_sql.mysql.facts.scanner import (
    CreatedTable,
    Unit,
    UnitKind,
    clauses,
    created_table,
    heading,
    insert_target,
    scan,
    tokens,
    unquoted,
)
from hasteward_sql.mysql.facts.table_filter import TABLE_HEADINGS
from hasteward_sql.mysql.facts.table_offsets import SpanRecorder

END_MARKER = b"-- Dump completed"
_FIRST_SCHEMA = re.compile(rb"    Database: .*(?=\n-- -{20})", re.DOTALL)
_SAVED_VARIABLE = re.compile(rb"(/\*M?!\d+) SET @OLD_(\w+)=@@")
#: readers find the end of the last table by these
_FIRST_IN_FOOTER = (b"TIME_ZONE", b"SQL_MODE")
_FOOTER_START = re.compile(rb"/\*!\d+ SET (?:%b)=@OLD_" % b"|".join(_FIRST_IN_FOOTER))
_SCHEMA_HEADING = b"\n--\n-- Current Database: "
_FOOTER = b"/*!40103 SET TIME_ZONE=@OLD_TIME_ZONE */;\n"
_ENGINE = re.compile(rb" ENGINE=(\w+)")
#: columns of a system-versioned table that its definition need not show
_IMPLICIT_COLUMNS = ("row_start", "row_end")


class SchemaSplitter:
    """Assigns the units of a dump with ``--databases`` to their schemas.

    Views are left out, because they have their own section.
    """

    def __init__(self) -> None:
        #: the comments that belong to no table, in which the dump program reports the binary log
        self.remarks = bytearray()
        #: the table whose definition or rows came last; "" outside of the tables of a schema
        self.last_table = ""
        #: what precedes the first schema, mostly SET statements; it is repeated for each schema
        self._header: list[Unit] = []
        self._seen_schemas: set[str] = set()
        #: the schema that is being read; "" before the first and after the last
        self._schema = ""
        #: whether the last heading announced a table or its rows, rather than a view
        self._in_table = False
        #: whether the last unit was the comment "Dump completed"
        self._at_end_marker = False

    def split(self, units: Iterable[Unit]) -> Iterator[tuple[str, Unit]]:
        """Yield the pieces (units) of the dump to store, each with the name of its schema.

        Each schema gets its tables, a footer, and a copy of the header that precedes the first schema.
        Comments that are no headings go to `remarks`, because they may hold the binary log position. Views
        are dropped, because they have their own section.
        """
        for unit in units:
            heading_text, name = heading(unit) or ("", "")
            is_comment = unit.kind is UnitKind.COMMENT
            is_footer = unit.kind is UnitKind.STATEMENT and _FOOTER_START.match(unit.data)
            if heading_text == "Current Database:" or is_footer:
                yield from self._switch_schema(name)
            elif heading_text:
                self._in_table = heading_text in TABLE_HEADINGS
                self.last_table = name if self._in_table else ""
            self._at_end_marker = is_comment and END_MARKER in unit.data
            if not self._seen_schemas and (not is_comment or b"\n-- Server version" in unit.data):
                # Every schema gets this header, so it must not name the first schema.
                data = allowing_invalid_dates(_FIRST_SCHEMA.sub(b"", unit.data))
                self._header.append(unit._replace(data=data))
            elif is_comment and not heading_text and unit.data.strip():
                self.remarks += unit.data
            elif self._in_table:
                yield self._schema, unit

    def require_end(self, what: str) -> None:
        """Raise Unproven unless the dump program has written its last line."""
        if self._schema or not self._at_end_marker:
            raise Unproven(f"{what} does not end with {END_MARKER.decode()!r}", code="proof.end_marker")

    def _switch_schema(self, name: str) -> Iterator[tuple[str, Unit]]:
        """Yield the current schema's footer, and then the header for schema `name` ("" at the dump's end).

        With its own header and footer, each schema's part can be loaded alone.
        """
        if self._schema:
            yield from ((self._schema, unit) for unit in scan([self._footer()]))
        # after a view, the dump program goes through all schemas a second time
        self._schema = "" if name in self._seen_schemas else name
        self._in_table = False
        self.last_table = ""
        self._seen_schemas.add(name)
        if self._schema:
            yield from ((name, unit) for unit in self._header)

    def _footer(self) -> bytes:
        """Return a footer that restores each variable saved in the header, and ends with the end marker."""
        matches = [_SAVED_VARIABLE.match(unit.data) for unit in self._header]
        saved = [match.groups() for match in matches if match]
        # TIME_ZONE and SQL_MODE come first, because readers find the end of the last table by them.
        saved.sort(key=lambda setting: setting[1] not in _FIRST_IN_FOOTER)
        settings = b"".join(b"%b SET %b=@OLD_%b */;\n" % (version, name, name) for version, name in saved)
        return b"%b\n%b\n" % (settings, END_MARKER)


def split_programs(dump: bytes, names: Sequence[str]) -> dict[str, bytes]:
    """Turn one dump of the programs of the schemas `names` into the dump that each would have had alone.

    Raise Unproven unless it has exactly their headings: a program's body may look like one.
    """
    body, footer_start, footer = dump.rpartition(_FOOTER)
    header, *parts = body.split(_SCHEMA_HEADING)
    if len(parts) != len(names):
        raise Unproven("a dump of programs does not have one heading for each schema")
    dumps = {}
    for name, part in zip(names, parts, strict=True):
        selection = encoded(f"{identifier(name)}\n--\n\nUSE {identifier(name)};\n")
        if not part.startswith(selection):
            raise Unproven(f"a dump of programs lacks the heading of {name}")
        own_header = encoded(f"    Database: {name}").join(_FIRST_SCHEMA.split(header, maxsplit=1))
        dumps[name] = own_header + part.removeprefix(selection) + footer_start + footer
    return dumps


@dataclass(slots=True)
class DumpedTables:
    """The tables that the dump of one schema contains. The fields mean the same as in `Schema`."""

    spans: SpanRecorder = field(default_factory=SpanRecorder)
    row_sizes: RowSizes = field(default_factory=RowSizes)
    tables: dict[str, str] = field(default_factory=dict)
    sequences: list[str] = field(default_factory=list)
    versioned: list[str] = field(default_factory=list)
    #: tables that were altered between their definition and their rows, if the rows name their columns
    torn: list[str] = field(default_factory=list)
    #: the column and key clauses of the last CREATE TABLE, until its first INSERT is checked
    _clauses: list[bytes] = field(default_factory=list)

    def take(self, unit: Unit) -> None:
        """Record the table that the next piece of the dump creates, or check a table's first INSERT.

        An INSERT that names a column which the CREATE TABLE lacks marks the table as `torn`.
        """
        self.spans.take(unit)
        self.row_sizes.take(unit)
        if table := created_table(unit):
            self._add_table(table, unit.data)
        elif unit.kind is UnitKind.INSERT and self._clauses:
            name, columns = insert_target(unit)
            defined = (unquoted(tokens(clause)[0]) for clause in self._clauses)
            if columns and set(columns).difference(defined, _IMPLICIT_COLUMNS):
                self.torn.append(name)  # The table was altered after its definition was dumped.
            self._clauses = []

    def _add_table(self, table: CreatedTable, create: bytes) -> None:
        """Record a table's storage engine and columns, and whether it is a sequence or system-versioned."""
        definition = clauses(create)
        self._clauses = definition.body
        self.row_sizes.begin_table(table.name, definition.body)
        engine = _ENGINE.search(definition.options or create)
        self.tables[table.name] = engine[1].decode() if engine else ""
        if table.kind == "SEQUENCE":
            self.sequences.append(table.name)
        if b"VERSIONING" in tokens(definition.options):
            self.versioned.append(table.name)

    def described(self, schema: Schema) -> Schema:
        """Return `schema` with its tables replaced by the tables that the dump really contains.

        Where their files lie is not known, so all count as `placed`: possibly outside the data directory.
        """
        return replace(
            schema,
            tables=self.tables,
            sizes={name: size for name, size in schema.sizes.items() if name in self.tables},
            sequences=tuple(self.sequences),
            versioned=tuple(self.versioned),
            placed=tuple(self.tables),
        )
