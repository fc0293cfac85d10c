"""Finds out where the dump of a standby would differ from the primary.

Unlogged tables are not replicated, so pg_dump on a standby silently omits their rows. And a sequence is
logged up to 32 values ahead (SEQ_LOG_VALS), so a standby shows values that the primary has not reached.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from contextlib import suppress
from typing import Any

from hasteward import EngineContext, RunFailed
from hasteward_sql.gaps import LAG_SECONDS
from hasteward_sql.postgresql.collect.catalog import USER_SCHEMA
from hasteward_sql.postgresql.collect.client import Login, query, query_each
from hasteward_sql.postgresql.facts.excluded_rows import Name, shown
from hasteward_sql.postgresql.facts.quoting import literal
from hasteward_sql.postgresql.names import EXTENSIONS_WITHOUT_USER_DATA

#: SQL condition: the table `c` is unlogged, and not the internal state of an extension
IS_UNLOGGED = f"""relpersistence = 'u' AND c.oid NOT IN (SELECT objid FROM pg_depend, pg_extension x
 WHERE (classid, refclassid, refobjid, deptype) = ('pg_class'::regclass, x.tableoid, x.oid, 'e')
 AND extname IN ({", ".join(map(literal, EXTENSIONS_WITHOUT_USER_DATA))}))"""  # noqa: S608 - made of constants
_UNLOGGED = f"""
SELECT coalesce(json_agg(ARRAY[nspname, relname] ORDER BY nspname, relname), '[]')
  FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace
 WHERE {IS_UNLOGGED} AND c.relkind = 'r' AND {USER_SCHEMA}
"""  # noqa: S608 - made of constants
#: Every unlogged table has an "init fork", a file that replicas have too. Files in tablespaces are not looked
#: for, and a folder that cannot be listed proves nothing.
_WITHOUT_UNLOGGED = """
SELECT to_json(array(SELECT datname FROM pg_database
 WHERE NOT EXISTS (SELECT FROM pg_tablespace WHERE spcname NOT IN ('pg_default', 'pg_global'))
 AND (SELECT bool_and(right(file, 5) <> '_init') FROM pg_ls_dir('base/' || oid, true, false) file)))
"""
#: to connect to so many databases takes about as long as one more query
_FEW_DATABASES = 8
#: The end of a WAL record can take 15 seconds to arrive, and replay waits for it.
_LOOKS = 10
_SECONDS_BETWEEN_LOOKS = 2
#: the status of the receiver is null for a role without pg_read_all_stats
_REPLAY = """
SELECT json_build_object('time', to_char(reached AT TIME ZONE 'UTC', 'YYYY-MM-DD HH24:MI'),
 'age', extract(epoch FROM now() - reached), 'paused', pg_is_wal_replay_paused(),
 'delay', (SELECT setting::int / 1000 FROM pg_settings WHERE name = 'recovery_min_apply_delay'),
 'streams', EXISTS (SELECT FROM pg_stat_wal_receiver WHERE coalesce(status, 'streaming') = 'streaming'),
 'archive', current_setting('restore_command') <> '',
 'position', pg_last_wal_replay_lsn(), 'commit', pg_last_xact_replay_timestamp(),
 'backlog', coalesce(pg_last_wal_receive_lsn() - pg_last_wal_replay_lsn(), 0))
FROM pg_control_checkpoint(), greatest(pg_last_xact_replay_timestamp(), checkpoint_time) reached
"""

#: only used sequences: setval(..., false) is logged exactly and therefore right on a replica
_SEQUENCES = """
SELECT coalesce(json_agg(json_build_array(schemaname, sequencename, last_value)
                ORDER BY schemaname, sequencename), '[]')
  FROM pg_sequences WHERE last_value IS NOT NULL
"""

Position = tuple[str, str, int]


def read_replay(context: EngineContext, login: Login) -> dict[str, Any]:
    """Return how a standby receives WAL and how far it has replayed it.

    Durations are in seconds, and the backlog is in bytes. Old data may be that of an idle primary, so the
    standby is then watched. It is "behind" if it goes on replaying old commits, as over a slow network, or if
    its replay stands still although WAL waits, as behind a query's lock. Every login can see both.
    """
    first = query(context, login, _REPLAY)
    if first["age"] - first["delay"] <= LAG_SECONDS or first["paused"] or not first["streams"]:
        return {**first, "behind": False}
    for _ in range(_LOOKS):
        context.clock.sleep(_SECONDS_BETWEEN_LOOKS)
        latest = query(context, login, _REPLAY)
        is_stuck = latest["position"] == first["position"] and latest["backlog"] > 0 and not latest["delay"]
        if not is_stuck:
            break
    return {**latest, "behind": is_stuck or latest["commit"] != first["commit"]}


def unlogged_tables(
    context: EngineContext,
    login: Login,
    databases: Sequence[str],
    excluded: Callable[[str, Name], bool] = lambda *_: False,
) -> list[str]:
    """Return ``database: schema.table`` for every unlogged table whose rows are not `excluded`.

    The dump of a standby would lack these rows. If there are many databases, a look at their files first
    rules out those without unlogged tables, which saves connecting to them.
    """
    if login.superuser and len(databases) > _FEW_DATABASES:
        with suppress(RunFailed):
            without_unlogged = set(query(context, login, _WITHOUT_UNLOGGED))
            databases = [name for name in databases if name not in without_unlogged]
    try:
        answers = query_each(context, login, _UNLOGGED, databases)
    except RunFailed:
        # a database may have been dropped meanwhile; the dump itself reports that
        answers = [_unlogged_tables_in(context, login, database) for database in databases]
    labels = []
    for database, tables in zip(databases, answers, strict=True):
        for schema, name in tables:
            table = (schema, name)
            if not excluded(database, table):
                labels.append(f"{database}: {shown(table)}")
    return labels


def listed_in(database: str, listed: Sequence[str]) -> list[str]:
    """Return those tables in a result of `unlogged_tables` that are in `database`, as ``schema.table``."""
    return [label.removeprefix(f"{database}: ") for label in listed if label.startswith(f"{database}: ")]


def _unlogged_tables_in(context: EngineContext, login: Login, database: str) -> list[list[str]]:
    """Return [schema, name] for each unlogged table of a database, or nothing if the query fails."""
    try:
        return list(query(context, login, _UNLOGGED, database=database))
    except RunFailed:
        return []


def read_sequence_values(context: EngineContext, primary: Login, database: str) -> list[Position]:
    """Read the schema, name and last value of every used sequence from the primary.

    The dump of a standby needs them, because a standby's sequences are up to 32 values ahead.
    """
    rows = query(context, primary, _SEQUENCES, database=database)
    return [(str(schema), str(name), int(value)) for schema, name, value in rows]
