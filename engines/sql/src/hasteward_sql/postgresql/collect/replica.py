"""What a replica cannot tell reliably.

Unlogged tables are not replicated, so pg_dump on a standby silently omits their rows. And a sequence is
logged up to 32 values ahead (SEQ_LOG_VALS), so a standby shows values that the primary has not reached.
"""

from __future__ import annotations

from collections.abc import Sequence

from hasteward import EngineContext, RunFailed
from hasteward_sql.postgresql.collect.client import Login, query, query_each
from hasteward_sql.postgresql.facts.encoding import printable

_UNLOGGED = """
SELECT coalesce(json_agg(format('%I.%I', n.nspname, c.relname) ORDER BY 1), '[]')
  FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace
 WHERE c.relpersistence = 'u' AND c.relkind = 'r'
"""

#: only used sequences: setval(..., false) is logged exactly and therefore right on a replica
_SEQUENCES = """
SELECT coalesce(json_agg(json_build_array(schemaname, sequencename, last_value)
                ORDER BY schemaname, sequencename), '[]')
  FROM pg_sequences WHERE last_value IS NOT NULL
"""

Position = tuple[str, str, int]


def unlogged_tables(context: EngineContext, login: Login, databases: Sequence[str]) -> list[str]:
    """``database: schema.table`` of every unlogged table."""
    try:
        found = query_each(context, login, _UNLOGGED, databases)
    except RunFailed:
        # a database may have been dropped meanwhile; the dump itself reports that
        found = [_of_one(context, login, database) for database in databases]
    pairs = zip(databases, found, strict=True)
    return [f"{database}: {printable(table)}" for database, tables in pairs for table in tables]


def _of_one(context: EngineContext, login: Login, database: str) -> list[str]:
    try:
        return list(query(context, login, _UNLOGGED, database=database))
    except RunFailed:
        return []


def read_positions(context: EngineContext, primary: Login, database: str) -> list[Position]:
    """Schema, name and last value of every used sequence, from the primary."""
    rows = query(context, primary, _SEQUENCES, database=database)
    return [(str(schema), str(name), int(value)) for schema, name, value in rows]
