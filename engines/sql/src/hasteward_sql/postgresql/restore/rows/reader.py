"""Reads the tables and rows of one database from a dump. Rows are passed on as COPY writes them, in UTF-8."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Callable, Mapping, Sequence
from typing import Any, cast

from hasteward import TableNote, Unproven
from hasteward_sql.comparison.dialect import KeeperOf, TakeRows, no_keeper
from hasteward_sql.comparison.tables import NULL, SEPARATOR, Table, TableName
from hasteward_sql.long_values import MARK, Spelling, ValueKeeper
from hasteward_sql.postgresql.facts.encoding import encoded, printable
from hasteward_sql.postgresql.facts.long_rows import RowAbridger
from hasteward_sql.postgresql.facts.manifest import Catalog, DatabaseEntry
from hasteward_sql.postgresql.facts.statements import END_OF_ROWS, QUALIFIED, Part, Splitter
from hasteward_sql.postgresql.names import AIDS_SCHEMA, NEW_PREFIX, OLD_PREFIX
from hasteward_sql.postgresql.restore.rows.schema import Relation, Schema, names_of
from hasteward_sql.postgresql.restore.rows.values import Respelling, in_utf8, long_spelling, respelling

_COPY = re.compile(rb"COPY (%s) (.*)FROM stdin;\n" % QUALIFIED, re.DOTALL)
_ENCODING = re.compile(rb"SET client_encoding = '(\w+)';")
_TIMESCALE_SCHEMAS = "_timescaledb_"
_LARGE_OBJECTS = ("pg_catalog", "pg_largeobject")

_EXCLUDED = TableNote(
    "rows.excluded", "the dump lacks its rows: they are excluded, damaged, or hidden by row security"
)
_PARTITION_EXCLUDED = TableNote("rows.excluded", "the dump lacks the rows of some of its partitions")
_UNLOGGED = TableNote(
    "rows.unlogged",
    "it is unlogged, so a standby or a point in time lacks its rows"
    "; compare a backup of the primary with the primary",
)
_UNEVEN = TableNote(
    "rows.partitions",
    "a column is generated in only some of its partitions"
    "; get a copy with `restore --table --as`, and merge by hand",
)
_COMPRESSED = TableNote(
    "rows.compressed", "TimescaleDB has compressed its rows; use restore --as to read them"
)
_NOT_DUMPED = TableNote("rows.extension", "it belongs to an extension, and pg_dump leaves out its rows")
_OF_EXTENSION = TableNote("rows.extension", "it belongs to an extension, so the dump lacks its definition")
_NOT_ROWS = TableNote(
    "rows.large_objects",
    "large objects are not compared; those of the rows that are put back are created if they are missing",
)


class _Copy:
    """Normalises the rows of one COPY, so that equal rows of two dumps have equal bytes."""

    def __init__(
        self,
        root: Relation,
        columns: Sequence[str],
        copied: Sequence[str],
        *,
        encoding: str,
        keeper: ValueKeeper | None,
    ) -> None:
        """Prepare to reorder rows from the column order `copied` into `columns`, and to respell their values.

        `root` is the table, or the topmost parent of a partition. Its column types tell which values, such as
        timestamps with a time zone, can be spelled in several ways. The `keeper` gets the long values.
        """
        self.table = root.name
        self._order = [copied.index(name) for name in columns]
        self._is_in_order = columns == copied
        self._encoding = encoding
        self._types = {position: root.column(name).type for position, name in enumerate(copied)}
        self._respellings: list[Respelling] = []
        for position, column_type in self._types.items():
            if rule := respelling(position, column_type):
                self._respellings.append(rule)
        self._abridger = RowAbridger(self._long_spelling, keeper)

    def feed(self, data: bytes) -> bytes:
        """Return the normalised rows that `data` completes."""
        rows = self._abridger.feed(data)
        if rows == END_OF_ROWS or rows.endswith(b"\n" + END_OF_ROWS):
            rows = rows.removesuffix(END_OF_ROWS)
        return self._normalized(in_utf8(rows, self._encoding)) if rows else b""

    def _long_spelling(self, position: int, beginning: bytes) -> Spelling:
        # A damaged row may have too many values.
        return long_spelling(self._types.get(position, ""), self._encoding, beginning)

    def _normalized(self, rows: bytes) -> bytes:
        """Return complete `rows` in the root table's column order, with one spelling for each value.

        Usually nothing has to change. So the whole block is first searched for each rule's `sign`, a pattern
        that reveals another spelling, and is split into rows only if necessary.
        """
        signs = {rule.sign for rule in self._respellings}
        present = {sign for sign in signs if sign.search(b"\n" + rows)}
        if self._is_in_order and not present:
            return rows
        rules = [rule for rule in self._respellings if rule.sign in present]
        return b"".join(self._normalized_row(row, rules) for row in rows[:-1].split(b"\n"))

    def _normalized_row(self, row: bytes, rules: Sequence[Respelling]) -> bytes:
        """Return one row with its values respelled by `rules`, in the root table's column order."""
        values = row.split(SEPARATOR)
        if len(values) != len(self._order):
            table = printable(".".join(self.table))
            raise Unproven(f"a row of table {table} in the dump lacks values or has too many")
        for rule in rules:
            value = values[rule.position]
            if value != NULL and not value.startswith(MARK):
                values[rule.position] = rule.respell(value)
        return SEPARATOR.join([values[position] for position in self._order]) + b"\n"


class RowReader:
    """The `DumpReader` for PostgreSQL: collects the schema of a database, and passes on its rows."""

    def __init__(
        self,
        database: str,
        take_rows: TakeRows,
        wants_rows: Callable[[TableName], bool],
        standalone: TableName = (),
        keeper_of: KeeperOf = no_keeper,
    ) -> None:
        """Prepare to read `database`. `take_rows` gets the rows of each table that `wants_rows` accepts.

        The table `standalone` counts as a table of its own, even if it is a partition.
        """
        self.schema = Schema(standalone)
        self.encoding = "UTF8"
        self._database = database
        self._take_rows = take_rows
        self._wants_rows = wants_rows
        self._keeper_of = keeper_of
        self._splitter = Splitter(joins_comments=True)
        self._is_in_database = False
        self._copy: _Copy | None = None
        #: by root: the order of the values that are passed on, and the number of COPY statements
        self._columns: dict[TableName, tuple[str, ...]] = {}
        self._copies = Counter[TableName]()
        self._unread: dict[TableName, TableNote] = {}
        self._of_extensions: set[TableName] = set()

    def begin(self, kind: str, name: str) -> None:
        """Start a section of the dump. Only the section with our database's content is read."""
        self._is_in_database = (kind, name) == ("database", self._database)

    def write(self, data: bytes | memoryview) -> None:
        """Parse the next bytes of the dump: record what statements define, and pass rows on."""
        if not self._is_in_database:
            return
        for part, text in self._splitter.feed(data):
            if part is Part.STATEMENT:
                self._read_statement(in_utf8(text, self.encoding))
            elif part is Part.ROWS and self._copy and (rows := self._copy.feed(text)):
                self._take_rows(self._copy.table, rows)

    def finish(self, catalog: Mapping[str, Any]) -> Mapping[TableName, Table]:
        """End the dump and return its tables. Partitions count as part of their root table.

        A table whose rows the dump lacks has an `unread` note; the manifest's `catalog` helps to tell why.
        Raises Unproven if the dump ends within rows.
        """
        list(self._splitter.end())
        entry = cast("Catalog", catalog).get("databases", {}).get(self._database)
        for quoted in entry.get("left_out", ()) if entry else ():
            self._unread[names_of(encoded(quoted))] = _NOT_DUMPED
        tables = {name: Table(name, (), unread=note) for name, note in self._unread.items()}
        for name, relation in self.schema.relations.items():
            if relation.is_table and relation.partition_of is None:
                tables[name] = self._table(relation, self._why_unread(relation, entry))
        return {name: table for name, table in tables.items() if not _is_internal(name)}

    def columns_of(self, table: TableName) -> Sequence[str]:
        """Return the columns of the rows that are being passed on for `table`."""
        return self._columns[table]

    def _read_statement(self, statement: bytes) -> None:
        """Handle one statement: a COPY, the dump's encoding, a large object (only noted), or a definition."""
        if copy := _COPY.fullmatch(statement):
            self._copy = self._begin_copy(names_of(copy[1]), names_of(copy[2]))
        elif setting := _ENCODING.match(statement):
            self.encoding = setting[1].decode()
        elif statement.startswith(b"SELECT pg_catalog.lo_create("):
            self._unread[_LARGE_OBJECTS] = _NOT_ROWS
        else:
            self.schema.read(statement)

    def _begin_copy(self, table: TableName, copied: tuple[str, ...]) -> _Copy | None:
        """Count a COPY of the columns `copied`, and return the normaliser for its rows; None to skip them.

        A partition's rows belong to its root table. A table that the dump has not defined belongs to an
        extension.
        """
        name = self.schema.root_of(table)
        if name not in self.schema.relations:
            self._of_extensions.add(name)
            self.schema.relations[name] = Relation(name)
        root = self.schema.relations[name]
        self._copies[name] += 1
        # The first COPY fixes the column order for all partitions: the declared order, if the columns match.
        is_as_declared = set(root.stored_columns) == set(copied)
        columns = self._columns.setdefault(name, root.stored_columns if is_as_declared else copied)
        if set(columns) != set(copied):
            self._unread[name] = _UNEVEN
            return None
        if _is_internal(name) or not self._wants_rows(name):
            return None
        return _Copy(root, columns, copied, encoding=self.encoding, keeper=self._keeper_of(name))

    def _why_unread(self, root: Relation, entry: DatabaseEntry | None) -> TableNote | None:
        """Return why the dump does not give all rows of a table, or None if it does.

        `entry` is the database's entry in the manifest, if it has one.
        """
        with_rows = [member for member in root.family() if member.is_table and not member.is_partitioned]
        is_unlogged = any(member.is_unlogged for member in with_rows)
        if is_unlogged and entry and entry.get("unlogged"):
            return _UNLOGGED
        # Each partition needs a COPY. They are counted, not matched by name, because a COPY may name the root
        # instead of its partition. "emptied" lists the tables whose rows the user has excluded.
        if self._copies[root.name] < len(with_rows):
            emptied = entry.get("emptied", []) if entry else []
            if is_unlogged and list(root.name) not in emptied:
                return _UNLOGGED
            return _PARTITION_EXCLUDED if self._copies[root.name] else _EXCLUDED
        is_hypertable = bool(root.partitions) and not root.is_partitioned
        if is_hypertable and self._has_compressed_chunk(root):
            return _COMPRESSED
        return self._unread.get(root.name)

    def _has_compressed_chunk(self, hypertable: Relation) -> bool:
        """Return whether TimescaleDB has a table with compressed rows of `hypertable`.

        Such a table has the columns of its hypertable, and a count of the rows in each batch.
        """
        columns = {*hypertable.stored_columns, "_ts_meta_count"}
        return any(columns <= relation.columns.keys() for relation in self.schema.relations.values())

    def _table(self, root: Relation, unread: TableNote | None) -> Table:
        """Describe a table for the comparison, including the foreign keys and triggers of its partitions.

        `unread` says why the dump lacks rows of the table, or is None if it has them all.
        """
        columns = self._columns.get(root.name, root.stored_columns)
        # The dump has no values for a key on a generated column.
        unique_keys = [key for key in root.unique_keys() if set(key) <= set(columns)]
        keys = tuple(key for key in unique_keys if all(map(root.is_not_null, key)))
        foreign_keys = []
        triggers: dict[str, bytes] = {}
        for member in root.family():
            foreign_keys += member.foreign_keys
            triggers |= member.triggers
        partitions = tuple(member.name for member in root.family() if member is not root)
        return Table(
            root.name,
            tuple(self.schema.column(root, name) for name in columns),
            keys=keys,
            nullable_keys=tuple(key for key in unique_keys if key not in keys),
            foreign_keys=tuple(dict.fromkeys(foreign_keys)),
            insert_triggers=tuple(name for name, events in triggers.items() if b"INSERT" in events),
            update_triggers=tuple(name for name, events in triggers.items() if b"UPDATE" in events),
            partitions=partitions if root.is_partitioned else (),
            heirs=tuple(name for name in root.heirs if not _is_internal(name)),
            unread=unread,
            unwritable=_OF_EXTENSION if root.name in self._of_extensions else None,
        )


def _is_internal(table: TableName) -> bool:
    """Return whether the table is a working table of a restore or of TimescaleDB, and so not compared."""
    if table[0] == AIDS_SCHEMA or table[0].startswith(_TIMESCALE_SCHEMAS):
        return True
    return any(part.startswith((NEW_PREFIX, OLD_PREFIX)) for part in table)
