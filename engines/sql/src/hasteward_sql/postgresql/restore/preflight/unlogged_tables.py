"""Unlogged tables have no WAL, so a point-in-time recovery brings them back empty."""

from __future__ import annotations

from collections.abc import Sequence

from hasteward import EngineContext, Refused
from hasteward_sql.formatting import some
from hasteward_sql.postgresql.collect.catalog import USER_SCHEMA
from hasteward_sql.postgresql.collect.client import Login, query
from hasteward_sql.postgresql.facts.quoting import literal
from hasteward_sql.postgresql.restore.model import LiveDatabase

#: Whether a table that is unlogged now, or has one of the given names, holds data. Since the recovery target,
#: an unlogged table may have been renamed or set to logged.
_IN_USE = f"""
SELECT to_json(EXISTS (SELECT FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace
 WHERE CASE WHEN relkind = 'r' AND {USER_SCHEMA}
  AND (relpersistence = 'u' OR nspname || '.' || relname IN ({{}})) THEN pg_relation_size(c.oid) > 0 END))
"""  # noqa: S608  constants


def unlogged_notes(database: str, tables: Sequence[str]) -> list[str]:
    """Return the plan's warning that these unlogged `tables` come back empty; none if there are no tables."""
    return [f"unlogged tables of {database} come back EMPTY: {some(tables)}"] if tables else []


def check_unlogged(
    context: EngineContext, login: Login, live: LiveDatabase | None, tables: Sequence[str], *, force: bool
) -> None:
    """Without `force`, refuse to replace `live` if rows in its unlogged tables would be lost.

    A point-in-time recovery brings these `tables` back empty. A database that cannot be checked is refused
    too.
    """
    if force or not live or not tables or live.invalid:
        return
    sql = _IN_USE.format(", ".join(map(literal, tables)))
    if not live.connectable or query(context, login, sql, database=live.name):
        raise Refused(
            f"unlogged tables come back empty, and would replace rows in {live.name}: {some(tables)}",
            hint="--force replaces them; --as NAME restores the database beside the live one",
            code="recovery.unlogged",
        )
