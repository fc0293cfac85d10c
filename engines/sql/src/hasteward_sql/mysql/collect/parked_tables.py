# ruff: noqa: S608 - every name and value goes through quoting.py
"""The temporary names of parked tables, and the foreign keys that tie a table to other tables.

A table is parked in a live schema while its triggers and keys are added or dropped, because a table with
triggers cannot be renamed into another schema, and a foreign key follows its table through a rename. The
temporary name identifies the table's "home": the hasteward schema that it comes from or goes to.
"""

from __future__ import annotations

import hashlib
from collections.abc import Collection
from dataclasses import dataclass, replace
from itertools import groupby

from hasteward import EngineContext
from hasteward_sql.mysql.collect.catalog import CrossSchemaKey, Schema, not_system_schema
from hasteward_sql.mysql.collect.client import Server, as_hex
from hasteward_sql.mysql.facts.quoting import encoded, literal

PARKED_PREFIX = "hasteward_parked_"
#: The name of a schema, and the name of a table in it.
TableName = tuple[str, str]
#: The source and the destination of a RENAME TABLE.
TableMove = tuple[TableName, TableName]
_COLUMNS = (
    "TABLE_SCHEMA",
    "TABLE_NAME",
    "CONSTRAINT_NAME",
    "REFERENCED_TABLE_SCHEMA",
    "REFERENCED_TABLE_NAME",
    "COLUMN_NAME",
    "REFERENCED_COLUMN_NAME",
)


@dataclass(frozen=True, slots=True)
class ForeignKeyLink(CrossSchemaKey):
    """A foreign key to the table `parent`. `columns` pairs each child column with its parent column."""

    parent: str
    columns: tuple[tuple[str, str], ...]


def read_links(context: EngineContext, server: Server, table: TableName) -> list[ForeignKeyLink]:
    """Return the foreign keys in which `table` is the child or the parent."""
    rows = server.rows(
        context,
        f"SELECT {', '.join(map(as_hex, _COLUMNS))} FROM information_schema.KEY_COLUMN_USAGE"
        f" WHERE {not_system_schema('TABLE_SCHEMA')} AND REFERENCED_TABLE_NAME IS NOT NULL AND"
        f" {literal(table[1])}"
        " IN (CAST(TABLE_NAME AS BINARY), CAST(REFERENCED_TABLE_NAME AS BINARY)) ORDER BY 1, 2, 3",
    )
    text_rows = [list(map(str, row)) for row in rows]
    links = []
    # A key has one row for each of its columns. The first five values identify the key.
    for (schema, child, key, parent_schema, parent), key_rows in groupby(text_rows, lambda row: row[:5]):
        if table in {(schema, child), (parent_schema, parent)}:
            columns = tuple((column, parent_column) for *_, column, parent_column in key_rows)
            links.append(ForeignKeyLink(schema, child, key, parent_schema, parent, columns))
    return links


def parked_name(home: str) -> str:
    """Return the temporary name of a table while it is "parked" in a live schema.

    A table with triggers cannot be renamed into another schema, so its triggers are added or dropped while it
    is parked. The name identifies `home`, the hasteward schema that the table comes from or goes to. It is a
    short hash, because the server derives the names of constraints from it.
    """
    return f"{PARKED_PREFIX}{hashlib.sha256(encoded(home)).hexdigest()[:8]}"


def without_parked(schema: Schema, parked: Collection[str]) -> Schema:
    """Return `schema` without the `parked` tables and their triggers, as a dump should contain it.

    A table that a killed restore has left under a temporary name is not user data. It is listed among the
    `standins`, which the dump program must skip.
    """
    triggers = {name: table for name, table in schema.trigger_tables.items() if table not in parked}
    return replace(
        schema,
        tables={name: engine for name, engine in schema.tables.items() if name not in parked},
        sizes={name: size for name, size in schema.sizes.items() if name not in parked},
        versioned=tuple(name for name in schema.versioned if name not in parked),
        standins=(*schema.standins, *(name for name in parked if name in schema.tables)),
        triggers=tuple(triggers),
        trigger_tables=triggers,
    )
