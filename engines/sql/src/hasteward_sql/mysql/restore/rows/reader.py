"""Reads the tables and rows of one schema from a dump. Pure."""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import replace
from typing import Any, cast

from hasteward import TableNote, Unproven
from hasteward_sql.comparison.dialect import KeeperOf, TakeRows, no_keeper
from hasteward_sql.comparison.tables import SEPARATOR, Column, ForeignKey, Table, TableName
from hasteward_sql.counters import CounterPosition
from hasteward_sql.long_values import ValueKeeper
from hasteward_sql.mysql.collect.catalog import BARRIER_PREFIX, INCOMPLETE, MARKER_TABLE, SWAPPED, WAITING
from hasteward_sql.mysql.collect.parked_tables import PARKED_PREFIX
from hasteward_sql.mysql.dump.definitions import trigger_tables
from hasteward_sql.mysql.facts.long_literals import LiteralAbridger
from hasteward_sql.mysql.facts.manifest import Catalog, tables_without_rows
from hasteward_sql.mysql.facts.program_rewrite import statements
from hasteward_sql.mysql.facts.row_digest import six_digits, values_in
from hasteward_sql.mysql.facts.scanner import (
    NAME,
    Scanner,
    Unit,
    UnitKind,
    created_table,
    insert_target,
    unquoted,
)
from hasteward_sql.mysql.restore.counters.number_feeds import feeds_of_programs
from hasteward_sql.mysql.restore.rows.definition import TRANSACTIONAL, DumpedTable, read_definition
from hasteward_sql.mysql.restore.rows.values import NUMBER_PREFIX, STORED_BYTES, as_lines

#: the pieces of a larger block no longer fit into the processor's cache
_BLOCK_BYTES = 64 * 1024
#: the ROW END of a current row: before and since MariaDB 11.5, and in a transaction-precise table
_CURRENT = (b"2038-01-19 03:14:07.999999", b"2106-02-07 06:28:15.999999", b"18446744073709551615")
_SEQUENCE_OPTIONS = re.compile(rb" increment by (?P<step>-?\d+) (?:cache (?P<cache>\d+)|nocache) ")
_SETVAL = re.compile(rb"(?:DO|SELECT) SETVAL\((%b), *(-?\d+)" % NAME)


class _RowConverter:
    """Passes on the stored columns of a table's current rows. `listed` are the columns that INSERT names."""

    def __init__(
        self, table: DumpedTable, listed: Sequence[str], take_rows: TakeRows, keeper: ValueKeeper | None
    ) -> None:
        """Prepare to pass the rows of `table` to `take_rows`, as tab-separated lines.

        `listed` are the columns that the dump's INSERT names; if it names none, the rows have all columns.
        The lines have stand-ins for long values, which go to the `keeper`.
        """
        names = list(listed or table.all_columns.names)
        self.table = table
        #: False if a migration has changed the table between its definition and its rows
        self.fits = table.stored.keys() <= set(names)
        self._take_rows = take_rows
        self._width = len(names)
        self._positions = [names.index(name) for name in table.stored if name in names]
        self._row_end = names.index(table.row_end) if table.row_end in names else None
        rounded = [column.name for column in table.stored.values() if column.is_rounded]
        self._rounded = [position for position, name in enumerate(names) if name in rounded]
        self._ambiguous = [position for position, name in enumerate(names) if name in table.ambiguous]
        self._abridger = LiteralAbridger(keeper)
        self._held = bytearray()

    def add(self, piece: bytes) -> None:
        """Buffer the next piece of an INSERT's rows, and pass them on in blocks that fit the CPU's cache."""
        for start in range(0, len(piece), _BLOCK_BYTES):
            block = self._abridger.feed(piece[start : start + _BLOCK_BYTES])
            self._held += block
            if len(self._held) >= _BLOCK_BYTES and b"\n" in block:
                self.flush()

    def flush(self) -> None:
        """Pass on the buffered whole rows as tab-separated lines, unless their number of columns is wrong.

        That happens if the table was altered during the dump. `fits` is then false for good.
        """
        # A line break is always between rows, because those in values are escaped.
        end = self._held.rfind(b"\n") + 1
        rows = bytes(self._held[:end])
        lines = as_lines(rows)
        del self._held[:end]
        if lines.count(SEPARATOR) != lines.count(b"\n") * (self._width - 1):
            self.fits = False
        if self.fits and self._ambiguous:
            lines = b"".join(self._with_forms(lines, rows))
        if self.fits and (self._rounded or self._positions != list(range(self._width))):
            lines = b"".join(self._stored_values(lines))
        if self.fits and lines:
            self._take_rows((self.table.name,), lines)

    def _with_forms(self, lines: bytes, rows: bytes) -> Iterator[bytes]:
        """Yield the `lines` of `rows` with a mark on each text that the dump has not written as a string."""
        for line, literals in zip(lines.split(b"\n")[:-1], values_in(rows), strict=True):
            values = line.split(SEPARATOR)
            for position in self._ambiguous:
                if literals[position].startswith(b"_binary"):
                    values[position] = STORED_BYTES + values[position]
                elif literals[position].isdigit():
                    values[position] = NUMBER_PREFIX + values[position]
            yield SEPARATOR.join(values) + b"\n"

    def _stored_values(self, lines: bytes) -> Iterator[bytes]:
        """Yield the lines with rounded values, without generated columns, and without history rows."""
        for line in lines.split(b"\n")[:-1]:
            values = line.split(SEPARATOR)
            for position in self._rounded:
                values[position] = six_digits(values[position])
            if self._row_end is None or values[self._row_end] in _CURRENT:
                yield SEPARATOR.join([values[position] for position in self._positions]) + b"\n"


class TableReader:
    """Collects the tables of a schema from its dump, and passes on their rows."""

    def __init__(
        self,
        schema: str,
        take_rows: TakeRows,
        wants_rows: Callable[[TableName], bool],
        fold_name: Callable[[str], str],
        *,
        rounds_floats: bool = False,
        keeper_of: KeeperOf = no_keeper,
    ) -> None:
        """Prepare to pass the rows of `schema` to `take_rows`, for the tables that `wants_rows` accepts.

        `fold_name` puts a name in lower case if the server of the newer dump ignores case. `rounds_floats`
        is for a comparison in which one side is an old backup, which has only six digits of a FLOAT.
        """
        self.tables: dict[str, DumpedTable] = {}
        self._schema = schema
        self._take_rows = take_rows
        self._wants_rows = wants_rows
        self._keeper_of = keeper_of
        self._fold_name = fold_name
        self._rounds_floats = rounds_floats
        self._section = ""
        self._scanner = Scanner()
        self._programs = bytearray()
        #: the head of the last INSERT; the next statements of its table have the same
        self._head = b""
        self._converter: _RowConverter | None = None
        #: the tables that were altered during the dump, so that their rows do not fit their definition
        self._torn: set[str] = set()
        #: for each sequence, the first value that the server had not cached
        self._sequences: dict[str, int] = {}
        self._caches_and_steps: dict[str, tuple[int, int]] = {}

    def begin(self, kind: str, name: str) -> None:
        """Start a section of the dump. All sections except this schema's tables and programs are ignored."""
        self._section = ""
        if kind in {"tables", "programs"} and self._fold_name(name) == self._fold_name(self._schema):
            self._section, self._schema = kind, name

    def write(self, data: bytes | memoryview) -> None:
        """Read the next bytes of the section."""
        if self._section == "programs":
            self._programs += data
        elif self._section == "tables":
            for unit in self._scanner.feed(data):
                self._follow(unit)

    def finish(self, catalog: Mapping[str, Any]) -> Mapping[TableName, Table]:
        """Pass on the last rows, and return the tables."""
        for unit in self._scanner.end():
            self._follow(unit)
        self._end_rows()
        self._add_trigger_feeds()
        triggers = self._triggers()
        unread = self._unread(cast("Catalog", catalog))
        tables: dict[TableName, Table] = {}
        for name, table in self.tables.items():
            keys = _exact_keys(table)
            tables[name,] = Table(
                (name,),
                tuple(self._with_counter(table, column) for column in table.stored.values()),
                keys=tuple(key for key in keys if table.nullable.isdisjoint(key)),
                nullable_keys=tuple(key for key in keys if table.nullable.intersection(key)),
                foreign_keys=tuple(self._foreign_keys(table)),
                insert_triggers=tuple(triggers[name, b"INSERT"]),
                update_triggers=tuple(triggers[name, b"UPDATE"]),
                unread=unread.get(name),
                unwritable=_why_unwritable(table),
            )
        return tables

    def _with_counter(self, table: DumpedTable, column: Column) -> Column:
        """Return `column` with the next value of the AUTO_INCREMENT or the sequence that fills it."""
        if column.name == table.auto_column:
            counter = CounterPosition(f"AUTO_INCREMENT of {table.name}.{column.name}", table.auto_increment)
            return replace(column, next_number=table.auto_increment, counter=counter)
        for feed in table.feeds:
            if feed.holder.column != column.name.lower():
                continue
            schema, name = feed.origin.table
            label = f"sequence {feed.origin}"
            uncached = self._sequences.get(self._fold_name(name)) if schema == self._schema else None
            if uncached is None:
                return replace(column, counter=CounterPosition(label, None))
            cache, step = self._caches_and_steps.get(self._fold_name(name), (0, 1))
            # The server may still have a whole cache of numbers to give out.
            counter = CounterPosition(label, uncached - cache * step, step)
            return replace(column, next_number=uncached, counter=counter)
        return column

    def _follow(self, unit: Unit) -> None:
        """Handle one unit of the dump: a table's definition, the head of an INSERT, or its rows."""
        if unit.kind is UnitKind.ROWS and self._converter:
            self._converter.add(unit.data)
        elif unit.kind is UnitKind.INSERT and unit.data != self._head:
            self._end_rows()
            self._head = unit.data
            name, listed = insert_target(unit)
            table = self.tables.get(self._fold_name(name))
            if table and table.stored and self._wants_rows((table.name,)):
                keeper = self._keeper_of((table.name,))
                self._converter = _RowConverter(table, listed, self._take_rows, keeper)
        elif unit.kind is UnitKind.UNFINISHED:
            raise Unproven(f"the dump of {self._schema} ends within a statement")
        elif (title := created_table(unit)) and title[0] == "TABLE" and not _is_our_table(title[1]):
            self._define(self._fold_name(title[1]), unit.data)
        elif title and title[0] == "SEQUENCE" and (options := _SEQUENCE_OPTIONS.search(unit.data)):
            # A step of 0 is left to auto_increment_increment.
            step = int(options["step"]) or 1
            self._caches_and_steps[self._fold_name(title[1])] = (int(options["cache"] or 0), step)
        elif unit.kind is UnitKind.STATEMENT and (setval := _SETVAL.match(unit.data)):
            self._sequences[self._fold_name(unquoted(setval[1]))] = int(setval[2])

    def _define(self, name: str, create: bytes) -> None:
        """Record a table from its CREATE TABLE, with its parents' names in the same case as `tables` has."""
        table = read_definition(self._schema, name, create)
        table.references = [replace(key, parent=self._fold_name(key.parent)) for key in table.references]
        if self._rounds_floats:
            for column in table.all_columns.floats & table.stored.keys():
                table.stored[column] = replace(table.stored[column], is_rounded=True)
        self.tables[name] = table

    def _end_rows(self) -> None:
        """Flush the current table's rows, and mark the table as torn if they did not fit its definition."""
        if self._converter:
            self._converter.flush()
            if not self._converter.fits:
                self._torn.add(self._converter.table.name)
        self._converter = None

    def _add_trigger_feeds(self) -> None:
        """Record which columns get their numbers from a sequence through a trigger.

        The script must advance these sequences past the numbers that it puts back.
        """
        for feed in feeds_of_programs(self._schema, bytes(self._programs)):
            schema, name = feed.holder.table
            table = self.tables.get(self._fold_name(name))
            if table and schema == self._schema and not feed.copied:
                table.feeds.append(feed)

    def _triggers(self) -> defaultdict[tuple[str, bytes], list[str]]:
        """Return the names of the INSERT and UPDATE triggers, by table and event.

        The triggers with which a restore blocks writes (barriers) are left out.
        """
        programs = bytes(self._programs)
        tables = trigger_tables(programs)
        triggers = defaultdict(list)
        for statement in list(statements(programs))[1:]:
            kind, name = statement.title()
            if kind != "trigger" or name not in tables or name.startswith(BARRIER_PREFIX):
                continue
            words = [statement.tokens[position].upper() for position in statement.code()]
            for event in {b"INSERT", b"UPDATE"}.intersection(words[: words.index(b"EACH")]):
                triggers[self._fold_name(tables[name]), event].append(name)
        return triggers

    def _unread(self, catalog: Catalog) -> dict[str, TableNote]:
        """Return, by table, why the dump lacks its rows or may have wrong ones."""
        notes = {}
        for name in self._torn:
            notes[name] = TableNote("rows.in_doubt", "its columns were changed while it was dumped")
        for doubt in catalog.get("doubts", ()):
            doubted = (doubt["schema"].lower(), doubt["table"].lower())
            for name in self.tables:
                if (self._schema.lower(), name.lower()) == doubted:
                    notes[name] = TableNote("rows.in_doubt", f"its recovery is not exact: {doubt['reason']}")
        for name in tables_without_rows(catalog, self._schema):
            text = "its rows were left out of the dump (--exclude-table-data, an option file, or damage)"
            notes[self._fold_name(name)] = TableNote("rows.excluded", text)
        return notes

    def _foreign_keys(self, table: DumpedTable) -> Iterator[ForeignKey]:
        """Yield the keys between stored columns of this schema. Only the script checks the other keys."""
        for key in table.references:
            parent = self.tables.get(key.parent)
            if key.schema or parent is None:
                continue
            columns = _stored_names(table, key.columns)
            parent_columns = _stored_names(parent, key.parent_columns)
            if len(columns) == len(parent_columns) == len(key.columns):
                yield ForeignKey(columns, (parent.name,), parent_columns, key.sets_null)


def _is_our_table(name: str) -> bool:
    return name in {MARKER_TABLE, INCOMPLETE, WAITING, SWAPPED} or name.startswith(PARKED_PREFIX)


def _stored_names(table: DumpedTable, names: Sequence[str]) -> tuple[str, ...]:
    """Return the stored columns among `names` in the table's spelling; a foreign key's case may differ."""
    spellings = {name.lower(): name for name in table.stored}
    return tuple(spellings[name.lower()] for name in names if name.lower() in spellings)


def _exact_keys(table: DumpedTable) -> list[tuple[str, ...]]:
    """Return the unique keys without rounded columns, whose values find no row or the wrong one."""
    rounded = {column.name for column in table.stored.values() if column.is_rounded}
    return [key for key in table.unique_keys if rounded.isdisjoint(key)]


def _why_unwritable(table: DumpedTable) -> TableNote | None:
    """Return why a script cannot safely put rows back into this table, or None if it can."""
    if table.engine.upper() not in TRANSACTIONAL:
        text = (
            f"it is not transactional ({table.engine}), so a script that stops could not undo its writes;"
            " convert it with ALTER TABLE ... ENGINE=InnoDB"
        )
        return TableNote("rows.not_transactional", text)
    if table.unique_keys and not _exact_keys(table):
        return TableNote(
            "rows.rounded_key",
            "its key has a FLOAT column, of which the snapshot has only six digits"
            "; get a copy with `restore --table --as`, and merge by hand",
        )
    return None
