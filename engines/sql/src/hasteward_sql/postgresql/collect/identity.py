"""The identity of a PostgreSQL server, and whether it holds user data."""

from __future__ import annotations

from typing import Any

from hasteward import EngineContext, Identity, Restores, attempt, located
from hasteward_sql.postgresql.collect.client import Login, query_each
from hasteward_sql.postgresql.collect.look import parse_look, read_facts
from hasteward_sql.postgresql.facts.marks import OWN_RECORD, RestoreRecord, read_mark
from hasteward_sql.postgresql.facts.table.names import QualifiedName
from hasteward_sql.postgresql.names import BUILTIN_DATABASES, NEW_PREFIX, OLD_PREFIX

_DATABASES_FIELD = """'databases', (SELECT coalesce(json_agg(json_build_object('name', datname,
   'comment', shobj_description(oid, 'pg_database')) ORDER BY datname), '[]')
   FROM pg_database WHERE datallowconn AND datconnlimit <> -2 AND has_database_privilege(oid, 'CONNECT'))"""
#: A table that never had rows has an empty file. Tables of extensions are ignored. A locked table counts as
#: data, because asking for its size would wait for the lock.
_HAS_DATA_SQL = """
SELECT to_json(EXISTS (SELECT FROM pg_largeobject_metadata) OR EXISTS (SELECT FROM pg_class c
 JOIN pg_namespace n ON n.oid = c.relnamespace
 WHERE c.relkind IN ('r', 'm') AND n.nspname !~ '^pg_' AND n.nspname <> 'information_schema'
 AND CASE WHEN c.oid IN (SELECT relation FROM pg_locks WHERE mode = 'AccessExclusiveLock'
   AND database = (SELECT oid FROM pg_database WHERE datname = current_database()))
  THEN true ELSE pg_relation_size(c.oid) > 0 END
 AND NOT EXISTS (SELECT FROM pg_depend e
   WHERE e.classid = 'pg_class'::regclass AND e.objid = c.oid AND e.deptype = 'e')))
"""
#: each table's schema and name, and whether its file may hold rows
_TABLES_SQL = """
SELECT coalesce(json_agg(json_build_array(n.nspname, c.relname,
  CASE WHEN c.oid IN (SELECT relation FROM pg_locks WHERE mode = 'AccessExclusiveLock'
   AND database = (SELECT oid FROM pg_database WHERE datname = current_database()))
  THEN true ELSE pg_relation_size(c.oid) > 0 END)), '[]')
 FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace
 WHERE c.relkind IN ('r', 'p', 'm') AND n.nspname !~ '^pg_' AND n.nspname <> 'information_schema'
 AND NOT EXISTS (SELECT FROM pg_depend e
   WHERE e.classid = 'pg_class'::regclass AND e.objid = c.oid AND e.deptype = 'e')
"""


def read_identity(context: EngineContext, login: Login) -> Identity:
    """Return the server's system identifier, its branch, its data's origins, and whether it has data.

    Raises RunFailed or Unproven if the server does not answer.
    """
    facts = read_facts(context, login, _DATABASES_FIELD, f"'record', {OWN_RECORD}")
    names = _live_databases(facts["databases"])
    has_data = attempt(f"the tables {located(login)}", lambda: _has_user_data(context, login, names))
    look = parse_look(login, facts)
    return Identity(look.identifiers, has_data, look.branch, look.boot, _origins(context, facts["record"]))


def live_tables(context: EngineContext, login: Login) -> dict[str, dict[str, bool]]:
    """Return each database's tables, under both names that a listing may use, and whether they have rows."""
    names = _live_databases(read_facts(context, login, _DATABASES_FIELD)["databases"])
    live: dict[str, dict[str, bool]] = {name: {} for name in names}
    for database, tables in zip(names, query_each(context, login, _TABLES_SQL, names), strict=True):
        for schema, table, has_rows in tables:
            live[database] |= dict.fromkeys((f"{schema}.{table}", QualifiedName(schema, table).sql), has_rows)
    return live


def _live_databases(rows: list[dict[str, Any]]) -> list[str]:
    """Return the names of the databases that are not a restore's. The likeliest to have data come first."""
    names = (str(row["name"]) for row in rows if not _is_left_by_restore(str(row["name"]), row["comment"]))
    return sorted(names, key=lambda name: name in BUILTIN_DATABASES)


def _origins(context: EngineContext, setting: str | None) -> tuple[str, ...]:
    """Return the `Identity.origins`. Any role can write a record, so only that of our login is believed."""
    record = RestoreRecord.of(setting)
    restores = Restores.read(record.restores).with_subjects(record.subjects).with_origins(record.origins)
    own_runs = (run for run in restores.in_effect if context.share.concerns(restores.subjects.get(run)))
    return tuple(filter(None, map(restores.origins.get, own_runs)))


def _has_user_data(context: EngineContext, login: Login, databases: list[str]) -> bool:
    """Return whether any of `databases` holds user data.

    The first is queried alone. It usually has data, which saves a connection to each of the others.
    """
    if any(query_each(context, login, _HAS_DATA_SQL, databases[:1])):
        return True
    return any(query_each(context, login, _HAS_DATA_SQL, databases[1:]))


def _is_left_by_restore(name: str, comment: str | None) -> bool:
    """Return whether a database was kept by a restore, or was still being loaded when a restore died."""
    return name.startswith((NEW_PREFIX, OLD_PREFIX)) or read_mark(comment).get("role") == "new"
