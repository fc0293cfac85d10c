"""Finds the tables that a restore brings back without their rows, and whether those would replace live rows.

Unlogged tables have no WAL, so neither a standby nor a point-in-time recovery has their rows. And pg_dump
skips the rows of an extension's table, unless the extension marks it as configuration.
"""

# ruff: noqa: S608 - every name and value is quoted

from __future__ import annotations

from collections.abc import Collection, Sequence

from hasteward import EngineContext, Lack, LackKind, RestoreSource
from hasteward_sql.postgresql.collect.catalog import USER_SCHEMA
from hasteward_sql.postgresql.collect.client import Login, query
from hasteward_sql.postgresql.collect.extension_tables import MEMBERS, rows_left_out
from hasteward_sql.postgresql.collect.replica import IS_UNLOGGED
from hasteward_sql.postgresql.dump.catalog import is_from_standby
from hasteward_sql.postgresql.facts.encoding import printable
from hasteward_sql.postgresql.facts.excluded_rows import shown
from hasteward_sql.postgresql.facts.quoting import literal
from hasteward_sql.postgresql.facts.table.definition import table_names
from hasteward_sql.postgresql.facts.table.names import QualifiedName
from hasteward_sql.postgresql.names import EXTENSIONS_WITHOUT_USER_DATA
from hasteward_sql.postgresql.restore.model import DatabaseRestore, LiveDatabase
from hasteward_sql.postgresql.stored import read_section

#: Whether each table that is unlogged now, or has one of the given names, holds data. Since the backup, an
#: unlogged table may have been renamed or set to logged.
_IN_USE = f"""
SELECT coalesce(json_object_agg(nspname || '.' || relname, pg_relation_size(c.oid) > 0), '{{{{}}}}')
FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace WHERE relkind = 'r' AND {USER_SCHEMA}
 AND ({IS_UNLOGGED} OR nspname || '.' || relname IN ({{}}))
"""
_UNLOGGED = "it is unlogged, so only a backup of the primary has its rows"
_OF_EXTENSION = "it belongs to an extension that does not mark it as configuration, so no dump has its rows"


def missing_rows(
    context: EngineContext, login: Login, source: RestoreSource, item: DatabaseRestore
) -> list[Lack]:
    """Return a lack for each table of `item` that comes back without its rows, unless they were excluded."""
    emptied = {shown((schema, table)) for schema, table in item.entry.get("emptied", ())}
    unlogged = [table for table in _unlogged_tables(source, item) if table not in emptied]
    of_extensions = [str(QualifiedName.of(quoted)) for quoted in item.entry.get("left_out", ())]
    internal = tuple(schema for name, schema in EXTENSIONS_WITHOUT_USER_DATA.items() if item.uses(name))
    of_users = [table for table in of_extensions if table not in emptied and not table.startswith(internal)]
    return [
        *unlogged_lacks(context, login, item.dumped_as, unlogged, item.live),
        *_extension_lacks(context, login, item.dumped_as, of_users, item.live),
    ]


def _unlogged_tables(source: RestoreSource, item: DatabaseRestore) -> Sequence[str]:
    """Return the unlogged tables whose rows the dump lacks. Older manifests of a standby do not list them."""
    if "unlogged" in item.entry or not is_from_standby(source.manifest) or not item.may_have("tables"):
        return list(item.entry.get("unlogged", ()))
    dump = read_section(source, item.section.key)
    return [str(table) for table in table_names(dump, item.entry["encoding"], unlogged=True)]


def unlogged_lacks(
    context: EngineContext, login: Login, database: str, tables: Sequence[str], live: LiveDatabase | None
) -> list[Lack]:
    """Return a lack for each of the unlogged `tables` of `database`, whose restore replaces `live`."""
    filled: Collection[str] = tables if live and not live.invalid else ()
    if live and live.connectable and tables:
        sql = _IN_USE.format(", ".join(map(literal, tables)))
        in_use = printable(query(context, login, sql, database=live.name))
        may_be_renamed = any(has_data for table, has_data in in_use.items() if table not in tables)
        filled = [table for table in tables if in_use.get(table, may_be_renamed)]
    return _lacks(database, tables, _UNLOGGED, filled)


def _extension_lacks(
    context: EngineContext, login: Login, database: str, tables: Sequence[str], live: LiveDatabase | None
) -> list[Lack]:
    """Return a lack for each of these `tables` of extensions, whose restore replaces `live`."""
    filled: Collection[str] = tables if live and not live.invalid else ()
    if live and live.connectable and tables:
        members = query(context, login, f"SELECT {MEMBERS}", database=live.name)
        with_rows = rows_left_out(context, login, live.name, members) if members else []
        filled = [str(QualifiedName.of(quoted)) for quoted, _ in with_rows]
    return _lacks(database, tables, _OF_EXTENSION, filled)


def _lacks(database: str, tables: Sequence[str], reason: str, filled: Collection[str]) -> list[Lack]:
    """Return the lacks of `tables`. The live rows of the `filled` ones would be replaced by none."""
    return [Lack(LackKind.ROWS, f"{database}.{table}", reason, empties=table in filled) for table in tables]
