# ruff: noqa: S608 - every name and value goes through quoting.py
"""One table that waits in a live schema under a name of ours, to get or to lose its triggers and keys.

A table with triggers cannot be renamed into another schema, and a foreign key follows its table. Its name
there tells which schema of ours it belongs to: its home.
"""

from __future__ import annotations

import hashlib
from collections.abc import Collection, Mapping
from dataclasses import dataclass, replace
from itertools import groupby

from hasteward import EngineContext
from hasteward_sql.mysql.blockers import LockPatience
from hasteward_sql.mysql.catalog import MARK, Crossing, Schema, of_users, read_schemas
from hasteward_sql.mysql.client import Server, shown
from hasteward_sql.mysql.keys import INCOMING, Key, add_keys
from hasteward_sql.mysql.quoting import encoded, literal, qualified
from hasteward_sql.mysql.state import MOVING, text_of

PARKED_PREFIX = "hasteward_parked_"
#: a schema and a table
Table = tuple[str, str]
_COLUMNS = (
    *("TABLE_SCHEMA", "TABLE_NAME", "CONSTRAINT_NAME", "REFERENCED_TABLE_SCHEMA", "REFERENCED_TABLE_NAME"),
    *("COLUMN_NAME", "REFERENCED_COLUMN_NAME"),
)


@dataclass(frozen=True, slots=True)
class Link(Crossing):
    """A foreign key to the table `parent`, with its pairs of columns."""

    parent: str
    columns: tuple[tuple[str, str], ...]


def read_links(context: EngineContext, server: Server, table: Table) -> list[Link]:
    """The foreign keys that start or end at this table."""
    rows = server.rows(
        context,
        f"SELECT {', '.join(map(shown, _COLUMNS))} FROM information_schema.KEY_COLUMN_USAGE"
        f" WHERE {of_users('TABLE_SCHEMA')} AND REFERENCED_TABLE_NAME IS NOT NULL AND {literal(table[1])}"
        " IN (CAST(TABLE_NAME AS BINARY), CAST(REFERENCED_TABLE_NAME AS BINARY)) ORDER BY 1, 2, 3",
    )
    keys = groupby(([*map(str, row)] for row in rows), lambda row: row[:5])
    return [
        Link(schema, child, key, target, parent, tuple((own, other) for *_, own, other in columns))
        for (schema, child, key, target, parent), columns in keys
        if table in {(schema, child), (target, parent)}
    ]


def parked_name(home: str) -> str:
    """Short, because the server derives the names of constraints from it."""
    return f"{PARKED_PREFIX}{hashlib.sha256(encoded(home)).hexdigest()[:8]}"


def without_parked(schema: Schema, parked: Collection[str]) -> Schema:
    """The schema as a dump has it: a table that a killed restore has `parked` is no data of the user."""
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


def send_home(context: EngineContext, server: Server, home: str, marks: Mapping[str, bytes]) -> None:
    """Move the parked table of the kept schema `home` there, tied to nothing. Safe to repeat.

    Keys of other tables then refer to its name in the live schema again, as they do after DROP TABLE.
    """
    live, name = text_of(marks, "live"), parked_name(home)
    schema = read_schemas(context, server, live).get(live)
    context.check_lease()
    if schema is not None and name in {*schema.tables, *schema.unread}:
        triggers = [trigger for trigger, table in schema.trigger_tables.items() if table == name]
        links = read_links(context, server, (live, name))
        patience = LockPatience(context, server, [live, *(link.schema for link in links)])
        for statement in (
            *(f"DROP TRIGGER {qualified(live, trigger)}" for trigger in triggers),
            *(Key(link.schema, link.table, link.key, "").drop for link in links),
            f"RENAME TABLE {qualified(live, name)} TO {qualified(home, text_of(marks, 'table'))}",
        ):
            patience.run(statement, what=f"moving the table to {home}")
    add_keys(context, server, [(marks, INCOMING)])
    done = f"DELETE FROM {qualified(home, MARK)} WHERE part IN ('{MOVING}', '{INCOMING}')"
    server.run(context, done, what="ending the move of the table")
