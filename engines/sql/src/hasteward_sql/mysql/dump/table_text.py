# ruff: noqa: S608 - every name and value goes through quoting.py
"""Selects a table, and turns the client's output into the text that the dump program writes for it. Pure.

Rows are rewritten many at a time, and a long row in pieces. The server does not build the text itself,
because it returns NULL for a string that exceeds max_allowed_packet.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from itertools import cycle, islice

from hasteward import RunFailed
from hasteward_sql.mysql.collect.client import Flavour
from hasteward_sql.mysql.dump.columns import Column
from hasteward_sql.mysql.dump.schema_splitter import END_MARKER
from hasteward_sql.mysql.facts.quoting import identifier, use
from hasteward_sql.mysql.facts.scanner import NAME, clauses, unquoted

#: how a session must be set up for `TableQuery.sql`
SESSION = "SET SESSION time_zone = '+00:00';"
HEADER = b"""/*!40101 SET @OLD_CHARACTER_SET_CLIENT=@@CHARACTER_SET_CLIENT */;
/*!40101 SET @OLD_CHARACTER_SET_RESULTS=@@CHARACTER_SET_RESULTS */;
/*!40101 SET @OLD_COLLATION_CONNECTION=@@COLLATION_CONNECTION */;
/*!40101 SET NAMES utf8mb4 */;
/*!40103 SET @OLD_TIME_ZONE=@@TIME_ZONE */;
/*!40103 SET TIME_ZONE='+00:00' */;
/*!40014 SET @OLD_UNIQUE_CHECKS=@@UNIQUE_CHECKS, UNIQUE_CHECKS=0 */;
/*!40014 SET @OLD_FOREIGN_KEY_CHECKS=@@FOREIGN_KEY_CHECKS, FOREIGN_KEY_CHECKS=0 */;
/*!40101 SET @OLD_SQL_MODE=@@SQL_MODE, SQL_MODE='NO_AUTO_VALUE_ON_ZERO' */;
/*!40111 SET @OLD_SQL_NOTES=@@SQL_NOTES, SQL_NOTES=0 */;
"""
#: `SchemaSplitter` reverts the other settings
FOOTER = b"/*!40103 SET TIME_ZONE=@OLD_TIME_ZONE */;\n\n%b\n" % END_MARKER
_DEFINITION = b"""/*!40101 SET @saved_cs_client     = @@character_set_client */;
/*!40101 SET character_set_client = utf8mb4 */;
%b;
/*!40101 SET character_set_client = @saved_cs_client */;
"""
_BEFORE_HISTORY = (
    b"/*M!101100 SET @old_system_versioning_insert_history=@@session.system_versioning_insert_history,"
    b" @@session.system_versioning_insert_history=1 */;\n"
)
_AFTER_HISTORY = (
    b"/*M!101100 SET system_versioning_insert_history=@old_system_versioning_insert_history */;\n"
)
#: The output that makes one INSERT. Escaped, it stays near the dump program's 1 MiB.
_STATEMENT_BYTES = 512 * 1024
#: more than the form of a value, NULL, or the number of a SET
_SHORT_VALUE = 24
_CLIENT_ESCAPE = re.compile(rb"\\(.)", re.DOTALL)
_UNESCAPED = {b"n": b"\n", b"t": b"\t", b"0": b"\0"}
_TYPED_COLUMN = re.compile(rb"(%b) (\w+)" % NAME)
_QUOTED_NUMBER = re.compile(rb"\0n'(\d+)'")


class ColumnsChangedError(RunFailed):
    """A table was altered between the reading of its columns and of its definition."""

    def __init__(self, schema: str, table: str) -> None:
        super().__init__(f"the columns of {schema}.{table} have changed", code="dump.failed")
        self.schema = schema


@dataclass(frozen=True, slots=True, eq=False)
class TableQuery:
    """How a table or sequence is read. Without `columns`, only its definition is."""

    flavour: Flavour
    schema: str
    name: str
    columns: Sequence[Column] = ()
    is_sequence: bool = False
    has_history: bool = False

    @property
    def selected(self) -> list[Column]:
        """The columns that the rows have, in their order."""
        columns = list(self.columns)
        if self.flavour is Flavour.MYSQL:
            # MySQL rejects a value for a generated column, and MariaDB ignores it.
            return [column for column in columns if not column.generation]
        if self.has_history and all(column.generation != "ROW START" for column in columns):
            columns += [Column("row_start", "timestamp"), Column("row_end", "timestamp")]
        return columns

    @property
    def sql(self) -> str:
        """The statements that print the definition on one line, and then the rows."""
        name = identifier(self.name)
        show = f"SHOW CREATE {'SEQUENCE' if self.is_sequence else 'TABLE'} {name}"
        # A default may be binary.
        sql = f"{use(self.schema)}; SET character_set_results = binary; {show};"
        sql += " SET character_set_results = utf8mb4;"
        if self.is_sequence:
            return f"{sql} SELECT next_not_cached_value FROM {name};"
        if not self.columns:
            return sql
        values = ", ".join(column.select(self.flavour) for column in self.selected) or "''"
        history = " FOR SYSTEM_TIME ALL" if self.has_history else ""
        return f"{sql} SELECT SQL_NO_CACHE {values} FROM {name}{history};"

    @property
    def insert(self) -> bytes:
        """The beginning of an INSERT. It names the columns unless they are those of ``SELECT *``."""
        selected = self.selected
        is_implied = selected == list(self.columns) and all("INVISIBLE" not in c.extra for c in selected)
        names = "" if is_implied else f"({', '.join(identifier(column.name) for column in selected)}) "
        return f"INSERT INTO {identifier(self.name)} {names}VALUES\n".encode()


def heading(words: str, name: str) -> bytes:
    """Return the comment that announces a schema, a table or its rows."""
    quoted = identifier(name).replace("\n", "\n-- ")
    return f"\n--\n-- {words} {quoted}\n--\n\n".encode()


class TableText:
    """Receives the output of `TableQuery.sql` in pieces, and passes the table's dump to `write`.

    With `checks_columns`, a definition that has other columns than the query raises ColumnsChangedError.
    """

    def __init__(
        self, query: TableQuery, write: Callable[[bytes], object], *, checks_columns: bool = False
    ) -> None:
        self._query = query
        self._write = write
        self._checks_columns = checks_columns
        self._pending = bytearray()
        self._has_definition = False
        #: what precedes each field of a row; the first also ends the previous row
        self._separators: list[bytes] = []
        #: the field in which a long row was cut; None between statements
        self._cut_field: int | None = None

    def write(self, output: bytes) -> None:
        """Take the next piece of the client's output."""
        self._pending += output
        if not self._has_definition and b"\n" in self._pending:
            line, _, self._pending = self._pending.partition(b"\n")
            self._begin(bytes(line))
        while self._has_definition and len(self._pending) > _STATEMENT_BYTES:
            self._write_rows()

    def end(self) -> None:
        """Write the rest, after the last row has arrived."""
        name = identifier(self._query.name).encode()
        if self._query.is_sequence:
            self._write(b"DO SETVAL(%b, %d, 0);\n" % (name, int(self._pending)))
        elif self._query.columns:
            while self._pending:
                self._write_rows()
            self._write(b"/*!40000 ALTER TABLE %b ENABLE KEYS */;\n" % name)
            if self._query.has_history:
                self._write(_AFTER_HISTORY)
        self._pending = bytearray()
        self._separators = []

    def _begin(self, line: bytes) -> None:
        """Write all that precedes the rows. `line` has the table's name and its definition."""
        query = self._query
        self._has_definition = True
        create = _CLIENT_ESCAPE.sub(lambda match: _UNESCAPED.get(match[1], match[1]), line.split(b"\t")[1])
        if query.is_sequence:
            self._write(heading("Sequence structure for", query.name) + create + b";\n")
            return
        if not create.startswith(b"CREATE TABLE ") or (self._checks_columns and not self._fits(create)):
            raise ColumnsChangedError(query.schema, query.name)
        text = heading("Table structure for table", query.name) + _DEFINITION % create
        if query.columns:
            text += heading("Dumping data for table", query.name)
            text += _BEFORE_HISTORY if query.has_history else b""
            text += b"/*!40000 ALTER TABLE %b DISABLE KEYS */;\n" % identifier(query.name).encode()
            self._separators = _separators(query.selected)
        self._write(text)

    def _fits(self, create: bytes) -> bool:
        """Return whether the definition has the columns that the query reads."""
        matches = filter(None, map(_TYPED_COLUMN.match, clauses(create).body))
        defined = [(unquoted(match[1]), match[2].decode()) for match in matches]
        expected = [(column.name, column.data_type) for column in self._query.columns]
        return defined == expected or not expected

    def _write_rows(self) -> None:
        """Write the next whole rows as one INSERT, or the next piece of a long row, which gets its own."""
        pending = self._pending
        separators = self._separators
        find = pending.rfind if self._cut_field is None else pending.find
        row_end = find(b"\n", 0, _STATEMENT_BYTES)
        is_last = row_end >= 0
        cut = row_end if is_last else _cut_in_long_row(pending)
        fields = _escaped(bytes(pending[:cut])).replace(b"\n", b"\t").split(b"\t")
        del pending[: cut + is_last]
        first = self._cut_field or 0
        last = (first + len(fields) - 1) % len(separators)
        if is_last and last != len(separators) - 1:
            raise ColumnsChangedError(self._query.schema, self._query.name)
        pieces = [b""] * (2 * len(fields))
        pieces[::2] = islice(cycle(separators), first, first + len(fields))
        pieces[1::2] = fields
        closing, opening = separators[0].split(b",\n")
        pieces[0] = opening if self._cut_field is None else b""
        if is_last:
            pieces.append(closing + b";\n")
        if self._cut_field is None:
            self._write(self._query.insert)
        self._cut_field = None if is_last else last
        self._write(_with_forms(b"".join(pieces)))


def _separators(columns: Sequence[Column]) -> list[bytes]:
    """Return the text before each field of a row. A NUL, which the client never prints, marks a form."""
    separators = []
    closing = b""
    for column in columns:
        if column.is_number:
            separators.append(closing + b",")
            closing = b""
        else:
            separators += [closing + b",\0", b"'"]
            closing = b"'"
    first = separators[0].removeprefix(b",") if separators else b""
    return [closing + b"),\n(" + first, *separators[1:]]


def _cut_in_long_row(output: bytearray) -> int:
    """Return where to cut a row that is longer than a statement: inside a long value, between two escapes."""
    cut = _STATEMENT_BYTES
    while (tab := output.rfind(b"\t", cut - _SHORT_VALUE, cut)) >= 0:
        cut = tab
    backslashes = cut - len(output[:cut].rstrip(b"\\"))
    return cut - backslashes % 2


def _escaped(output: bytes) -> bytes:
    """Add the escapes that the dump program has and the client lacks."""
    return output.replace(b"'", b"\\'").replace(b'"', b'\\"').replace(b"\r", b"\\r").replace(b"\x1a", b"\\Z")


def _with_forms(rows: bytes) -> bytes:
    """Write each value in its form, and tabs as they are, like the dump program."""
    if b"\\t" in rows:
        # Every carriage return is escaped by now, so one can stand in for an escaped backslash.
        rows = rows.replace(b"\\\\", b"\r").replace(b"\\t", b"\t").replace(b"\r", b"\\\\")
    rows = rows.replace(b"\0t", b"")
    if b"\0" in rows:
        rows = rows.replace(b"\0n'NULL'", b"NULL").replace(b"\0b", b"_binary ")
    return _QUOTED_NUMBER.sub(rb"\1", rows) if b"\0" in rows else rows
