"""The identity of a PostgreSQL server, and whether it holds user data."""

from __future__ import annotations

from hasteward import EngineContext, Identity, attempt
from hasteward_sql.postgresql.collect.client import Login, query, query_each
from hasteward_sql.postgresql.facts.marks import read_mark
from hasteward_sql.postgresql.names import BUILTIN_DATABASES, NEW_PREFIX, OLD_PREFIX

#: written by initdb; physical copies share it, pg_upgrade creates a new one
SYSTEM = "system-identifier"
_SERVER = """
SELECT json_build_object('system', (SELECT system_identifier::text FROM pg_control_system()),
 'databases', (SELECT coalesce(json_agg(json_build_object('name', datname,
   'comment', shobj_description(oid, 'pg_database')) ORDER BY datname), '[]')
   FROM pg_database WHERE datallowconn AND datconnlimit <> -2 AND has_database_privilege(oid, 'CONNECT')))
"""
#: A table that never had rows has an empty file. Tables of extensions are ignored. A locked table counts as
#: data, because asking for its size would wait for the lock.
_HOLDS = """
SELECT to_json(EXISTS (SELECT FROM pg_largeobject_metadata) OR EXISTS (SELECT FROM pg_class c
 JOIN pg_namespace n ON n.oid = c.relnamespace
 WHERE c.relkind IN ('r', 'm') AND n.nspname !~ '^pg_' AND n.nspname <> 'information_schema'
 AND CASE WHEN c.oid IN (SELECT relation FROM pg_locks WHERE mode = 'AccessExclusiveLock'
   AND database = (SELECT oid FROM pg_database WHERE datname = current_database()))
  THEN true ELSE pg_relation_size(c.oid) > 0 END
 AND NOT EXISTS (SELECT FROM pg_depend e
   WHERE e.classid = 'pg_class'::regclass AND e.objid = c.oid AND e.deptype = 'e')))
"""


def read_identity(context: EngineContext, login: Login) -> Identity:
    """Query the server. Raises as `query` does if it does not answer."""
    facts = query(context, login, _SERVER)
    names = [str(row["name"]) for row in facts["databases"] if not _ours(str(row["name"]), row["comment"])]
    names.sort(key=BUILTIN_DATABASES.__contains__)
    # each database takes a session, and the first one mostly decides
    batches = (query_each(context, login, _HOLDS, batch) for batch in (names[:1], names[1:]))
    data = attempt(f"the tables in {login}", lambda: any(map(any, batches)))
    return Identity({SYSTEM: str(facts["system"])}, data)


def _ours(name: str, comment: str | None) -> bool:
    """Whether a restore created it: a kept database, or one that was being loaded when the run died."""
    return name.startswith((NEW_PREFIX, OLD_PREFIX)) or read_mark(comment).get("role") == "new"
