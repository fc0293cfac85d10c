"""The identity of a PostgreSQL server, and whether it holds user data."""

from __future__ import annotations

from typing import Any

from hasteward import BranchPosition, EngineContext, Identity, RunFailed, attempt
from hasteward_sql.postgresql.collect.client import Login, query, query_each
from hasteward_sql.postgresql.facts.branch import branch_of
from hasteward_sql.postgresql.facts.marks import read_mark
from hasteward_sql.postgresql.names import BUILTIN_DATABASES, NEW_PREFIX, OLD_PREFIX

#: written by initdb; physical copies share it, pg_upgrade creates a new one
SYSTEM = "system-identifier"
_SERVER_SQL = """
SELECT json_build_object('system', (SELECT system_identifier::text FROM pg_control_system()),
 'wal', ({wal}),
 'databases', (SELECT coalesce(json_agg(json_build_object('name', datname,
   'comment', shobj_description(oid, 'pg_database')) ORDER BY datname), '[]')
   FROM pg_database WHERE datallowconn AND datconnlimit <> -2 AND has_database_privilege(oid, 'CONNECT')))
"""
#: The control file lags behind a promotion, so a primary's timeline is taken from the name of its WAL file.
_WAL_SQL = """
SELECT json_build_object('timeline', timeline, 'lsn', lsn - '0/0', 'history', {history}) FROM (SELECT
 CASE WHEN pg_is_in_recovery() THEN pg_last_wal_replay_lsn() ELSE pg_current_wal_flush_lsn() END lsn,
 CASE WHEN pg_is_in_recovery() THEN greatest((SELECT received_tli FROM pg_stat_wal_receiver),
   (pg_control_checkpoint()).timeline_id, (pg_control_recovery()).min_recovery_end_timeline)
  ELSE ('x' || left(pg_walfile_name(pg_current_wal_lsn()), 8))::bit(32)::int END timeline) wal
"""
#: read as bytes, because the file may name a restore point in any encoding
_HISTORY_FILE_SQL = """encode(pg_read_binary_file(
 'pg_wal/' || lpad(upper(to_hex(timeline)), 8, '0') || '.history', 0, 1048576, true), 'escape')"""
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


def read_identity(context: EngineContext, login: Login) -> Identity:
    """Return the server's system identifier and branch, and whether the server holds user data.

    Raises RunFailed or Unproven if the server does not answer.
    """
    facts = _read_server(context, login)
    names = [
        str(row["name"])
        for row in facts["databases"]
        if not _is_left_by_restore(str(row["name"]), row["comment"])
    ]
    names.sort(key=lambda name: name in BUILTIN_DATABASES)  # the likeliest to have data come first
    has_data = attempt(f"the tables in {login}", lambda: _has_user_data(context, login, names))
    return Identity({SYSTEM: str(facts["system"])}, has_data, _branch(facts))


def _read_server(context: EngineContext, login: Login) -> Any:
    """Return the answer to `_SERVER_SQL`; without ``wal`` if a managed service withholds those functions."""
    wal_sql = _WAL_SQL.format(history=_HISTORY_FILE_SQL if login.superuser else "NULL")
    try:
        return query(context, login, _SERVER_SQL.format(wal=wal_sql))
    except RunFailed as error:
        if "ERROR:" not in error.message:  # The server did not answer at all.
            raise
    return query(context, login, _SERVER_SQL.format(wal="SELECT NULL::json"))


def _branch(facts: Any) -> BranchPosition | None:
    wal = facts["wal"]
    if wal is None:
        return None
    return branch_of(
        str(facts["system"]), timeline=wal["timeline"], lsn=int(wal["lsn"]), history_file=wal["history"]
    )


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
