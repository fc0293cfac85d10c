"""Reads what is needed to judge the keys of a restored table, and those of its parents."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import partial
from typing import Final

from hasteward import EngineContext, RestoreSource, RunFailed, download
from hasteward_sql.comparison.replaced_keys import (
    KeyDoubts,
    Referrer,
    RowSetFacts,
    TakeLines,
    dropped_table_notes,
    find_key_doubts,
    find_parent_doubts,
    not_checked,
)
from hasteward_sql.comparison.tables import Table
from hasteward_sql.comparison.tables import TableName as ComparedName
from hasteward_sql.mysql.collect.catalog import Schema
from hasteward_sql.mysql.collect.client import Server
from hasteward_sql.mysql.collect.parked_tables import ForeignKeyLink, TableName, read_links
from hasteward_sql.mysql.dump.dump_program import definitions_options, dump_command
from hasteward_sql.mysql.dump.table_reader import read_tables
from hasteward_sql.mysql.facts.manifest import has_exact_floats
from hasteward_sql.mysql.facts.quoting import qualified
from hasteward_sql.mysql.restore.rows.reader import TableReader
from hasteward_sql.mysql.restore.server.blockers import session_sql

#: the row of a kept schema's marker table that tells an undo what the restore has found
_REUSED: Final = "reused_keys"
#: a locked table is not waited for, because this only makes a note
_LOCK_SECONDS = 2

_Write = Callable[[bytes | memoryview], None]


def doubts_of_restore(
    context: EngineContext,
    server: Server,
    live: Schema,
    table: str,
    *,
    source: RestoreSource,
    dumped_schema: str,
) -> KeyDoubts:
    """Return the doubts about the keys of a `table` of `live`, if it gets its rows from `source`."""
    sides = _Sides(context, server, live, table, rounds_floats=not has_exact_floats(source.manifest))
    incoming = partial(sides.read_backup, source, dumped_schema)
    return find_key_doubts(f"{live.name}.{table}", sides.describe, incoming=incoming, live=sides.read_live)


def doubts_of_parents(
    context: EngineContext,
    server: Server,
    live: Schema,
    table: str,
    *,
    source: RestoreSource,
    dumped_schema: str,
) -> KeyDoubts:
    """Return the doubts about the parents of `table`: the other tables to which its foreign keys refer.

    The restore takes the rows of `table` from `source`, but leaves its parents in the schema `live` as they
    are. If a parent's key stands for another row by now, the restored rows get the wrong parent.
    """
    child_name = f"{live.name}.{table}"
    child_sides = _Sides(context, server, live, table, rounds_floats=not has_exact_floats(source.manifest))
    read_child = partial(child_sides.read_dumped, source, dumped_schema)
    try:
        child, _ = read_child(_ignore_rows)
    except RunFailed as error:
        return not_checked(f"the parents of {child_name}", error)
    keys_by_parent: dict[str, list[Referrer]] = defaultdict(list)
    for key in child.foreign_keys:
        (parent,) = key.parent
        is_other_table = key.parent != child.name
        if is_other_table and parent in live.tables:
            keys_by_parent[parent].append(Referrer(child_name, key.columns, key.parent_columns, read_child))
    doubts = []
    for parent, foreign_keys in keys_by_parent.items():
        parent_sides = replace(child_sides, table=parent)
        parent_doubts = find_parent_doubts(
            f"{live.name}.{parent}",
            parent_sides.describe,
            dumped=partial(parent_sides.read_backup, source, dumped_schema),
            live=parent_sides.read_live,
            children=foreign_keys,
        )
        doubts.append(parent_doubts)
    return KeyDoubts().including(doubts)


def doubts_of_undo(
    context: EngineContext, server: Server, live: Schema, table: str, *, kept: str, marks: Mapping[str, bytes]
) -> KeyDoubts:
    """Return the doubts about the keys of a `table` of `live`, if it gets the rows in the schema `kept`.

    `marks` are the rows of that schema's marker table.
    """
    sides = _Sides(context, server, live, table)
    return find_key_doubts(
        f"{live.name}.{table}",
        sides.describe,
        incoming=partial(sides.read_kept, kept),
        live=sides.read_live,
        was_reused=_REUSED in marks,
    )


def marker_rows(doubts: KeyDoubts) -> dict[str, str]:
    """Return the rows for the marker table of the replaced rows that `doubts_of_undo` looks for."""
    return {_REUSED: "1"} if doubts.is_reused else {}


def notes_on_dropped_table(context: EngineContext, server: Server, place: TableName) -> list[str]:
    """Return the plan's note on the tables that still have a foreign key into the dropped table `place`."""
    return dropped_table_notes(f"{link.schema}.{link.table}" for link in _links_into(context, server, place))


def _links_into(context: EngineContext, server: Server, place: TableName) -> list[ForeignKeyLink]:
    """Return the foreign keys of other tables into the table `place`."""
    return [link for link in read_links(context, server, place) if (link.schema, link.table) != place]


@dataclass(frozen=True, slots=True)
class _Sides:
    """Reads the live rows of `table`, and those that replace them. Dumps spell both alike."""

    context: EngineContext
    server: Server
    schema: Schema
    table: str
    #: whether the backup has only six digits of a FLOAT, to which the live values are then rounded too
    rounds_floats: bool = False

    def describe(self) -> Table:
        """Return the definition of the live table."""
        place = (self.schema.name, self.table)
        context, server = self.context, self.server
        argv, feed = dump_command(server, definitions_options(server, self.schema.name, [self.table]))
        what = f"the dump of {'.'.join(place)}"

        def dump(write: _Write) -> None:
            download(context, server.place, argv, write, what=what, algorithm=server.algorithm, feed=feed)

        return self._dump(place, dump, _ignore_rows)

    def read_live(self, take: TakeLines) -> RowSetFacts:
        """Pass on the live rows, and return the table's counters and the foreign keys into it."""
        place = (self.schema.name, self.table)
        table = self._read(place, take, sequences=self.schema.sequences)
        referrers = []
        for link in _links_into(self.context, self.server, place):
            own, referred = zip(*link.columns, strict=True)
            referrers.append(self._referrer((link.schema, link.table), own, referred))
        return RowSetFacts(_next_numbers(table), referrers)

    def read_kept(self, kept: str, take: TakeLines) -> RowSetFacts:
        """Pass on the rows that an earlier run has replaced."""
        self._read((kept, self.table), take)
        return RowSetFacts()

    def read_dumped(
        self, source: RestoreSource, dumped_schema: str, take: TakeLines
    ) -> tuple[Table, Mapping[ComparedName, Table]]:
        """Pass on the table's rows in the backup. Return its definition there, and the schema's tables."""
        reader = self._reader((dumped_schema, self.table), take)
        for _, chunks in source.read([f"tables:{dumped_schema}"]):
            for chunk in chunks:
                reader.write(chunk)
        tables = reader.finish(_blank_catalog(dumped_schema))
        return self._table_in(tables, self.table), tables

    def read_backup(self, source: RestoreSource, dumped_schema: str, take: TakeLines) -> RowSetFacts:
        """Pass on the table's rows in the backup, and return the counters and foreign keys that it had."""
        table, tables = self.read_dumped(source, dumped_schema, take)
        referrers = []
        for child in tables.values():
            (name,) = child.name
            for key in child.foreign_keys:
                if key.parent == table.name and child is not table and name in self.schema.tables:
                    referrers.append(
                        self._referrer((self.schema.name, name), key.columns, key.parent_columns)
                    )
        return RowSetFacts(_next_numbers(table), referrers)

    def _referrer(self, child: TableName, columns: tuple[str, ...], referred: tuple[str, ...]) -> Referrer:
        return Referrer(".".join(child), columns, referred, partial(self._read, child))

    def _read(self, place: TableName, take: TakeLines, sequences: Sequence[str] = ()) -> Table:
        """Pass on the rows of a table, and return its definition. One of the `sequences` may fill its key."""
        schema = Schema(place[0], charset="", collation="", sequences=tuple(sequences))
        dump = partial(read_tables, self.context, self.server, schema, [place[1], *sequences])
        return self._dump(place, dump, take)

    def _dump(self, place: TableName, dump: Callable[[_Write], None], take: TakeLines) -> Table:
        """Let `dump` write the table `place`, pass on its rows, and describe it."""
        context, server = self.context, self.server
        # The dump would wait for a lock until the run is taken for stalled.
        probe = f"SELECT 1 FROM {qualified(*place)} LIMIT 1"  # noqa: S608 - a quoted name
        server.plain(context, f"{session_sql(context, _LOCK_SECONDS)}; {probe}")
        reader = self._reader(place, take)
        with server.naming_option_files():
            dump(reader.write)
        return self._table_in(reader.finish(_blank_catalog(place[0])), place[1])

    def _reader(self, place: TableName, take: TakeLines) -> TableReader:
        """Return a reader of the tables of a schema that passes on only the rows of the table `place`."""
        schema, name = place
        folded = self._folded(name)

        def take_rows(_table: ComparedName, lines: bytes) -> None:
            take(list(reader.tables[folded].stored), lines)

        reader = TableReader(
            schema,
            take_rows,
            lambda table: table == (folded,),
            self._folded,
            rounds_floats=self.rounds_floats,
        )
        reader.begin("tables", schema)
        return reader

    def _table_in(self, tables: Mapping[ComparedName, Table], name: str) -> Table:
        """Return a table of a dump. Raises RunFailed if the dump lacks it, or if its rows are incomplete."""
        table = tables.get((self._folded(name),))
        if table is None or table.unread:
            raise RunFailed(f"the dump of {name} is incomplete")
        return table

    def _folded(self, name: str) -> str:
        return name.lower() if self.server.lower_case else name


def _ignore_rows(_columns: Sequence[str], _lines: bytes) -> None:
    """Take the rows of a table of which only the definition is needed."""


def _blank_catalog(schema: str) -> dict[str, object]:
    """Return a manifest's catalog that casts no doubt on any table of `schema`."""
    return {"schemas": {schema: {}}}


def _next_numbers(table: Table) -> dict[str, int | None]:
    return {column.name: column.next_number for column in table.columns}
