# ruff: noqa: S608 - every name and value goes through quoting.py
"""Finds the definitions that have changed between two readings. A transaction has no snapshot of them."""

from __future__ import annotations

from collections.abc import Mapping

from hasteward import EngineContext
from hasteward_sql.mysql.collect.catalog import not_system_schema
from hasteward_sql.mysql.collect.client import Server, as_hex
from hasteward_sql.mysql.facts.quoting import batches, literal

#: a checksum of the definition of each object in one schema, by kind and name
Stamps = Mapping[tuple[str, str], int]

#: Each entry: kind of object, table in information_schema, schema column, name column, compared columns.
#: MariaDB sets CREATE_TIME with each ALTER and RENAME; some other engines than InnoDB also with each write.
_SOURCES = (
    ("schema", "SCHEMATA", "SCHEMA_NAME", "SCHEMA_NAME", ["DEFAULT_COLLATION_NAME"]),
    ("table", "TABLES", "TABLE_SCHEMA", "TABLE_NAME", ["ENGINE", "IF(ENGINE = 'InnoDB', CREATE_TIME, NULL)"]),
    ("table", "COLUMNS", "TABLE_SCHEMA", "TABLE_NAME", ["ORDINAL_POSITION", "COLUMN_NAME", "COLUMN_TYPE"]),
    ("view", "VIEWS", "TABLE_SCHEMA", "TABLE_NAME", ["DEFINER", "VIEW_DEFINITION"]),
    ("trigger", "TRIGGERS", "EVENT_OBJECT_SCHEMA", "TRIGGER_NAME", ["CREATED", "EVENT_OBJECT_TABLE"]),
    ("routine", "ROUTINES", "ROUTINE_SCHEMA", "ROUTINE_NAME", ["LAST_ALTERED", "ROUTINE_DEFINITION"]),
    ("event", "EVENTS", "EVENT_SCHEMA", "EVENT_NAME", ["LAST_ALTERED", "EVENT_DEFINITION"]),
)


def read_stamps(context: EngineContext, server: Server, only: str = "") -> Mapping[str, Stamps]:
    """Return a checksum of each object's definition by schema, to detect migrations during a dump.

    `only` limits the query to one schema. A scratch server is not asked, because nobody else changes it.
    """
    if server.scratch:
        return {}
    queries = []
    for kind, table, schema, name, compared in _SOURCES:
        checksums = ", ".join(f"CRC32({column})" for column in compared)
        stamp = f"SUM(CRC32(CONCAT_WS('-', {checksums})))"
        where = f"CAST({schema} AS BINARY) = {literal(only)}" if only else not_system_schema(schema)
        queries.append(
            f"SELECT '{kind}', {as_hex(schema)} s, {as_hex(name)} n, {stamp} stamp"
            f" FROM information_schema.{table} WHERE {where} GROUP BY s, n"
        )
    by_schema: dict[str, dict[tuple[str, str], int]] = {}
    for batch in batches(queries):
        for kind, schema, name, stamp in server.table(context, "; ".join(batch)):
            stamps = by_schema.setdefault(bytes.fromhex(schema).decode(), {})
            key = kind, bytes.fromhex(name).decode()
            stamps[key] = stamps.get(key, 0) + int(stamp)
    return by_schema


def changed(before: Stamps, after: Stamps) -> list[str]:
    """Return the names of the objects that were created, altered or dropped between two readings."""
    return sorted({name for (_, name), _ in before.items() ^ after.items()})


def altered(before: Stamps, after: Stamps) -> list[str]:
    """Return the objects of any kind that exist in both readings, with different definitions."""
    return sorted({name for (kind, name), stamp in before.items() if after.get((kind, name), stamp) != stamp})


def altered_tables(before: Stamps, after: Stamps) -> list[str]:
    """Return the tables that were altered, or replaced by another table of the same name."""
    return [
        name
        for (kind, name), stamp in before.items()
        if kind == "table" and after.get((kind, name), stamp) != stamp
    ]
