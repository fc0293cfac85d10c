"""Reads the columns, triggers and foreign keys of the table whose rows are replaced."""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from hasteward import EngineContext, Refused
from hasteward_sql.mysql.collect.catalog import BARRIER_PREFIX, Schema, read_schemas
from hasteward_sql.mysql.collect.client import Server, as_hex, plain_each
from hasteward_sql.mysql.collect.parked_tables import ForeignKeyLink, TableName, read_links
from hasteward_sql.mysql.dump.definition_reader import read_programs
from hasteward_sql.mysql.dump.definitions import only_triggers
from hasteward_sql.mysql.facts.quoting import literal, quoted
from hasteward_sql.mysql.restore.server.blockers import session_sql

_COLUMN_FACTS = ("COLUMN_NAME", "COLUMN_TYPE", "COLLATION_NAME", "IS_NULLABLE", "GENERATION_EXPRESSION <> ''")
#: MySQL 8 shows it only for tables that were created before an upgrade
_DISPLAY_WIDTH = re.compile(r"\A(\w*int|year)\(\d+\)")


@dataclass(frozen=True, slots=True)
class ColumnShape:
    """What two columns must have in common, so that a copy changes no value."""

    sql_type: str
    collation: str | None
    is_nullable: bool
    is_generated: bool


@dataclass(frozen=True, slots=True)
class ReplacedTable:
    """A live table. `triggers` creates its triggers for INSERT and DELETE; the others never fire here.

    `fingerprint` is the value of `fingerprint_sql` before the other facts were read.
    """

    schema: Schema
    name: str
    columns: Mapping[str, ColumnShape]
    triggers: bytes
    links: Sequence[ForeignKeyLink]
    uses_sequences: bool
    fingerprint: int

    def __str__(self) -> str:
        return f"{self.schema.name}.{self.name}"

    @property
    def place(self) -> TableName:
        """The table as (schema name, table name)."""
        return self.schema.name, self.name

    @property
    def engine(self) -> str:
        """The table's storage engine."""
        return self.schema.tables[self.name]

    @property
    def is_transactional(self) -> bool:
        """Whether the server rolls back changes to the table's rows after a failure."""
        return self.engine == "InnoDB"

    @property
    def refers_to_itself(self) -> bool:
        """Whether the table has a foreign key to itself."""
        return any((link.schema, link.table) == (link.target, link.parent) for link in self.links)

    @property
    def relatives(self) -> list[TableName]:
        """The other tables that have a foreign key to this table, or that its foreign keys refer to."""
        tables = set()
        for link in self.links:
            tables.add((link.schema, link.table))
            tables.add((link.target, link.parent))
        return sorted(tables - {self.place})

    def tables_to_close(self, server: Server) -> list[TableName]:
        """Return the tables that need triggers to block writes while the rows are replaced.

        A lock is not always enough. It holds on one Galera member only. It also ends with a killed client,
        which may leave the table without its triggers, or with half of its rows.
        """
        if server.galera:
            return [self.place, *self.relatives]
        if self.triggers or not self.is_transactional:
            return [self.place]
        return []


def read_table(context: EngineContext, server: Server, place: TableName) -> ReplacedTable:
    """Read a live table's columns, triggers and foreign keys. Raise Refused if the table is gone."""
    schema_name, name = place
    fingerprint = int(server.plain(context, f"SELECT {fingerprint_sql(place)}"))
    schema = read_schemas(context, server, schema_name).get(schema_name)
    if schema is None or name not in schema.tables:
        raise Refused(
            f"table {schema_name}.{name} was dropped or renamed, so its rows cannot be replaced",
            hint="rename it back, or bring it back with hasteward restore --table; then run this again",
            code="restore.table_gone",
        )
    return ReplacedTable(
        schema=schema,
        name=name,
        columns=read_columns(context, server, place),
        triggers=_read_triggers(context, server, schema, name),
        links=read_links(context, server, place),
        uses_sequences=_uses_sequences(context, server, place),
        fingerprint=fingerprint,
    )


def read_columns(context: EngineContext, server: Server, place: TableName) -> dict[str, ColumnShape]:
    """Return the columns by name, invisible ones included; none if the table is missing."""
    query = f"SELECT {', '.join(map(as_hex, _COLUMN_FACTS))} {_from_columns(place)} ORDER BY ORDINAL_POSITION"
    columns = {}
    for name, sql_type, collation, nullable, generated in server.rows(context, query):
        columns[str(name)] = ColumnShape(
            sql_type=_DISPLAY_WIDTH.sub(r"\1", str(sql_type)),
            collation=collation,
            is_nullable=nullable == "YES",
            is_generated=generated == "1",
        )
    return columns


def _uses_sequences(context: EngineContext, server: Server, place: TableName) -> bool:
    """Return whether a column default of the table `place` calls nextval, lastval or setval."""
    return bool(server.plain(context, f"SELECT 1 {_from_columns(place)} AND COLUMN_DEFAULT LIKE '%val(`%'"))


def _read_triggers(context: EngineContext, server: Server, schema: Schema, table: str) -> bytes:
    """Return the SQL that creates the table's INSERT and DELETE triggers, which a replacement would fire."""
    if table not in schema.trigger_tables.values():
        return b""
    rows = server.rows(context, f"SELECT {as_hex('TRIGGER_NAME')} {_from_triggers((schema.name, table))}")
    return only_triggers(read_programs(context, server, schema), [str(name) for (name,) in rows])


def read_count(context: EngineContext, server: Server, query: str) -> int:
    """Return the number that a COUNT query gives. It may scan for long, but waits only briefly for locks."""
    (output,) = plain_each(context, [server], f"{session_sql(context)}; {query}")
    return int(output)


def fingerprint_sql(place: TableName) -> str:
    """Return an SQL expression for a checksum of the table's columns, triggers and foreign keys.

    Comparing two of its values shows whether a migration has altered the table in between.
    """
    schema, name = place
    from_keys = (
        f"FROM information_schema.REFERENTIAL_CONSTRAINTS WHERE CONSTRAINT_SCHEMA = {quoted(schema)}"
        f" AND {quoted(name)} IN (TABLE_NAME, REFERENCED_TABLE_NAME)"
    )
    facts_by_source = {
        _from_columns(place): _COLUMN_FACTS,
        _from_triggers(place): ("TRIGGER_NAME", "CREATED"),
        from_keys: ("CONSTRAINT_NAME",),
    }
    sums = []
    for source, facts in facts_by_source.items():
        joined = ", ".join(map(as_hex, facts))
        sums.append(f"(SELECT IFNULL(SUM(CRC32(CONCAT_WS(' ', {joined}))), 0) {source})")
    return " + ".join(sums)


def _from_columns(place: TableName) -> str:
    return f"FROM information_schema.COLUMNS WHERE {_is_table('TABLE_SCHEMA', 'TABLE_NAME', place)}"


def _from_triggers(place: TableName) -> str:
    """Return FROM and WHERE for the table's INSERT and DELETE triggers, without our write barriers."""
    is_table = _is_table("EVENT_OBJECT_SCHEMA", "EVENT_OBJECT_TABLE", place)
    return (
        f"FROM information_schema.TRIGGERS WHERE {is_table} AND EVENT_MANIPULATION <> 'UPDATE'"
        f" AND TRIGGER_NAME NOT LIKE '{BARRIER_PREFIX}%'"
    )


def _is_table(schema_column: str, table_column: str, place: TableName) -> str:
    """Return the condition that selects exactly this table in a view of information_schema.

    Plain constants let MariaDB open only this table. The binary comparison tells ``Orders`` from ``orders``.
    """
    schema, name = place
    return (
        f"{schema_column} = {quoted(schema)} AND {table_column} = {quoted(name)}"
        f" AND CAST({table_column} AS BINARY) = {literal(name)}"
    )
