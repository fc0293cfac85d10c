# ruff: noqa: S608 - the SQL is built from constants
"""The one look at a PostgreSQL server that every command takes: who it is, and in which states."""

from __future__ import annotations

from typing import Any

from hasteward import EngineContext, RunFailed, ServerLook, ServerState
from hasteward_sql.boot import boot_of
from hasteward_sql.postgresql.collect.client import Login, query
from hasteward_sql.postgresql.facts.branch import branch_of
from hasteward_sql.postgresql.facts.look import IS_HALF_LOADED, PRIMARY_TIMELINE, SYSTEM, SYSTEM_ID

#: Arguments of json_build_object that every login may read. Other queries include them, to save a process.
LOOK_FIELDS = f"""'system', {SYSTEM_ID}, 'recovery', pg_is_in_recovery(),
 'half_loaded', array(SELECT datname FROM pg_database d WHERE {IS_HALF_LOADED} ORDER BY 1)"""
_WAL_SQL = f"""
SELECT json_build_object('timeline', timeline, 'lsn', lsn - '0/0', {{history}},
 'started', extract(epoch FROM pg_postmaster_start_time())) FROM (SELECT
 CASE WHEN pg_is_in_recovery() THEN pg_last_wal_replay_lsn() ELSE pg_current_wal_flush_lsn() END lsn,
 CASE WHEN pg_is_in_recovery() THEN greatest((SELECT received_tli FROM pg_stat_wal_receiver),
   (pg_control_checkpoint()).timeline_id, (pg_control_recovery()).min_recovery_end_timeline)
  ELSE {PRIMARY_TIMELINE} END timeline) wal
"""
_HISTORY_FILE = "'pg_wal/' || lpad(upper(to_hex(timeline)), 8, '0') || '.history'"
#: read as bytes, because the file may name a restore point in any encoding
_HISTORY_FIELDS = f"""'history', encode(pg_read_binary_file({_HISTORY_FILE}, 0, 1048576, true), 'escape'),
 'history_written', extract(epoch FROM (pg_stat_file({_HISTORY_FILE}, true)).modification)::bigint"""


def read_look(context: EngineContext, login: Login) -> ServerLook:
    """Look at the server, with one query. Raises RunFailed or Unproven if it does not answer."""
    return parse_look(login, read_facts(context, login))


def read_facts(context: EngineContext, login: Login, *more_fields: str) -> Any:
    """Return the facts for `parse_look`, and `more_fields`, which are arguments of json_build_object.

    The branch is left out if a managed service withholds its functions.
    """
    fields = ", ".join((LOOK_FIELDS, *more_fields))
    wal_sql = _WAL_SQL.format(history=_HISTORY_FIELDS if login.superuser else "'history', NULL")
    try:
        return query(context, login, f"SELECT json_build_object({fields}, 'wal', ({wal_sql}))")
    except RunFailed as error:
        if "ERROR:" not in error.message:  # The server did not answer at all.
            raise
    return query(context, login, f"SELECT json_build_object({fields})")


def parse_look(login: Login, facts: Any) -> ServerLook:
    """Return the look from the answer to a query with `LOOK_FIELDS`."""
    system_id = str(facts["system"])
    branch = None
    started = ""
    if wal := facts.get("wal"):
        branch = branch_of(
            system_id,
            timeline=wal["timeline"],
            lsn=int(wal["lsn"]),
            history_file=wal["history"],
            is_primary=not facts["recovery"],
            history_written=str(wal.get("history_written") or ""),
        )
        started = str(wal.get("started", ""))
    return ServerLook(
        where=str(login),
        identifiers={SYSTEM: system_id},
        role=ServerState.STANDBY if facts["recovery"] else None,
        half_loaded=tuple(facts["half_loaded"]),
        branch=branch,
        boot=boot_of({SYSTEM: system_id}, started),
    )
