"""Explains why one of our sessions timed out: it waited for a lock, or for a synchronous standby."""

# ruff: noqa: S608 - made of constants

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Any, Final

from hasteward import EngineContext, HastewardError, short
from hasteward_sql.postgresql.collect.client import Login, query
from hasteward_sql.postgresql.facts.encoding import printable

#: the standbys that commits wait for, and those of them that are connected; null if commits do not wait,
#: or if we may not see the standbys
STANDBYS: Final = """
(SELECT json_build_object('names', names, 'there', (SELECT coalesce(json_agg(application_name), '[]')
   FROM pg_stat_replication WHERE sync_state IN ('sync', 'quorum')))
 FROM current_setting('synchronous_standby_names') names WHERE names <> '' AND NOT pg_is_in_recovery()
 AND current_setting('synchronous_commit') NOT IN ('off', 'local')
 AND current_setting('max_wal_senders') <> '0' AND pg_has_role('pg_read_all_stats', 'USAGE'))
"""
#: Finds the holders of locks that our sessions wait for. For a reader, it also looks at relations on which an
#: AccessExclusiveLock is held or requested: only that mode blocks readers, even while it is still queued.
#: The text of statements is never read, because it may contain a secret.
_BLOCKERS_SQL = f"""
WITH here AS (SELECT oid FROM pg_database WHERE datname = current_database()),
l AS (SELECT *, (locktype, database, relation, classid, objid, transactionid)::text AS tag FROM pg_locks
  WHERE pid IS DISTINCT FROM pg_backend_pid()),
wanted AS (SELECT tag FROM l LEFT JOIN pg_stat_activity a USING (pid)
  WHERE a.application_name LIKE 'hasteward-%' AND NOT granted
  OR $reader AND locktype = 'relation' AND mode = 'AccessExclusiveLock' AND database IN (0, (TABLE here)))
SELECT json_build_object('standbys', {STANDBYS}, 'locks', (SELECT coalesce(json_agg(f), '[]') FROM (
  SELECT l.pid, a.usename, a.application_name, a.state, l.mode, a.backend_type = 'startup' AS replayed,
    extract(epoch FROM now() - coalesce(a.xact_start, x.prepared))::int AS seconds, x.gid,
    CASE WHEN l.relation IS NULL THEN l.locktype WHEN l.database IN (0, (TABLE here))
      THEN 'table ' || l.relation::regclass ELSE 'relation ' || l.relation END AS what
  FROM l LEFT JOIN pg_stat_activity a USING (pid) LEFT JOIN pg_class c ON c.oid = l.relation
  LEFT JOIN LATERAL (SELECT gid, prepared FROM pg_prepared_xacts JOIN l t ON t.transactionid = transaction
    WHERE l.pid IS NULL AND t.virtualtransaction = l.virtualtransaction) x ON true
  WHERE l.granted AND coalesce(a.application_name, '') NOT LIKE 'hasteward-%'
  AND (c.oid IS NULL AND l.database IS DISTINCT FROM (TABLE here) OR l.relation IS NULL
    OR c.relkind IN ('r', 'p', 'v', 'm', 'f', 'S') AND c.relpersistence <> 't')
  AND tag IN (TABLE wanted)
  ORDER BY l.mode <> 'AccessExclusiveLock', seconds DESC NULLS LAST, what LIMIT 3) f))
"""
#: a timeout of the server
_SERVER_TIMEOUT = re.compile(r"due to (?:statement|lock) timeout|\b55P03: ")
_REQUIRED_STANDBYS = re.compile(r"\s*(?:(?:FIRST|ANY)\s+)?(\d+)\s*\(", re.IGNORECASE)
STANDBY_HINT: Final = (
    "bring the standby back, or take it out of synchronous_standby_names, after which a failover can lose"
    " commits; then run this again"
)


def missing_standby(standbys: Mapping[str, Any] | None) -> str:
    """Return a message if commits hang because too few synchronous standbys are connected, otherwise "".

    `standbys` is the result of `STANDBYS`, such as ``{"names": "ANY 2 (a, b, c)", "there": ["a"]}``.
    """
    if not standbys:
        return ""
    number = _REQUIRED_STANDBYS.match(standbys["names"])
    required = int(number[1]) if number else 1
    if len(standbys["there"]) >= required:
        return ""
    return (
        f"every commit waits for a synchronous standby that is gone: synchronous_standby_names is"
        f" '{standbys['names']}', and connected is {', '.join(standbys['there']) or 'none of them'}"
    )


def explain_timeout(
    context: EngineContext, login: Login, error: HastewardError, database: str = "", *, commits: bool = False
) -> HastewardError:
    """Return a timeout `error` extended by its cause: a blocking lock or a missing synchronous standby.

    Other errors, and timeouts for which the server shows no cause, are returned unchanged. `database` is
    where the failed session worked, and `commits` says whether it wrote.
    """
    stalled = isinstance(error.__cause__, HastewardError) and error.__cause__.code == "stream.stalled"
    if not stalled and not _SERVER_TIMEOUT.search(error.message):
        return error
    try:
        sql = _BLOCKERS_SQL.replace("$reader", str(not commits))
        blockers = printable(query(short(context), login, sql, database=database or login.home))
    except HastewardError:
        return error
    cause = missing_standby(blockers["standbys"]) if commits else ""
    if cause:
        hint = STANDBY_HINT
    elif locks := blockers["locks"]:
        where = f" in database {database}" if database else ""
        cause = f"it waited for a lock{where}: "
        cause += "; ".join(map(_describe_lock, locks))
        hint = f"run this again when that transaction has ended; {_how_to_end(locks[0])}"
        if not commits:
            hint += "; --stall-timeout waits longer"
    else:
        return error
    return type(error)(f"{cause} ({error.message})", hint=hint, code=error.code)


def _how_to_end(row: Mapping[str, Any]) -> str:
    """Return advice on how to end the transaction that holds a lock."""
    if row["replayed"]:
        return "pg_locks on the primary shows its session"
    if row["pid"]:
        return f"SELECT pg_terminate_backend({row['pid']}) ends it"
    return "COMMIT PREPARED or ROLLBACK PREPARED ends it"


def _describe_lock(row: Mapping[str, Any]) -> str:
    """Describe a lock and its holder. A standby holds ``replayed`` locks on behalf of the primary."""
    if row["replayed"]:
        return f"a transaction on the primary holds {row['mode']} on {row['what']}"
    details = []
    if row["usename"]:
        details.append(f"user {row['usename']}")
    if row["application_name"]:
        details.append(f"application {row['application_name']}")
    if row["state"]:
        details.append(row["state"])
    if row["seconds"] is not None:
        details.append(f"begun {row['seconds']} s ago")
    holder = f"session {row['pid']}" if row["pid"] else f"prepared transaction {row['gid']}"
    if details:
        holder += f" ({', '.join(details)})"
    return f"{holder} holds {row['mode']} on {row['what']}"
