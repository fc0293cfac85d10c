"""The query that returns the state of a member's server.

Its answer is a JSON object: ``version``, ``version_number``, ``system_id`` (text), ``in_recovery``,
``checkpoint_timeline``, ``recovery_timeline`` (0 if none), ``histories`` (text by timeline),
``segment_bytes``, ``timeline`` (null on a standby), ``current`` (null on a standby), ``received``,
``replayed``, ``last_replay`` (RFC 3339 or null), ``receiver`` (null or ``status, timeline, sender``),
``standbys`` (``name, state, sync_state, sent, written, flushed, replayed``), ``slots`` (``name, kind,
active, restart, database, wal_status, allowance``), ``databases`` (``name, size`` in bytes, ``connectable,
comment, kept``), ``shadowed`` (whether a primary_conninfo in postgresql.auto.conf overrides the operator's),
``replay_paused``, ``replay_delay`` (text with a unit, null if none), ``uptime`` (seconds), ``connections``
(``limit, reserved, used`` and ``holder``, the role with most of them: ``role, count, idle``),
``synchronous`` (``names, commit, waiting, longest`` in seconds), ``first_segments`` (the oldest WAL file of
each timeline), ``archiver`` (``waiting, failing, stalled`` in seconds) and ``lost_databases`` (the names of
those in the default tablespace that lack their PG_VERSION, null if none).
"""

from __future__ import annotations

from collections.abc import Callable

from hasteward import EngineContext, Known, PodRef, RunFailed, Unread, attempt
from hasteward_cnpg.collect.login import login_of
from hasteward_cnpg.evidence.cluster import PsqlFailed, ServerFacts
from hasteward_cnpg.facts.server import parse_server
from hasteward_sql.postgresql import KEPT_OF_D, Query, json_query, one_line

_STATUS_LINES = r"""
SELECT json_build_object(
 'version', current_setting('server_version'),
 'version_number', current_setting('server_version_num')::int,
 'system_id', (SELECT system_identifier::text FROM pg_control_system()),
 'in_recovery', pg_is_in_recovery(),
 'checkpoint_timeline', (SELECT timeline_id FROM pg_control_checkpoint()),
 'segment_bytes', pg_size_bytes(current_setting('wal_segment_size')),
 'recovery_timeline', (SELECT min_recovery_end_timeline FROM pg_control_recovery()),
 'histories', (SELECT coalesce(json_object_agg(('x' || left(name, 8))::bit(32)::int,
   pg_read_file('pg_wal/' || name)), '{}') FROM pg_ls_waldir() WHERE name ~ '^[0-9A-F]{8}\.history$'),
 'first_segments', (SELECT coalesce(json_agg(first), '[]') FROM (SELECT min(name COLLATE "C") AS first
   FROM pg_ls_waldir() WHERE name ~ '^[0-9A-F]{24}$' GROUP BY left(name, 8)) AS timelines),
 'archiver', (SELECT json_build_object('waiting', waiting,
   'failing', coalesce(last_failed_time > coalesce(last_archived_time, '-infinity'), false),
   'stalled', extract(epoch FROM clock_timestamp()
     - greatest(oldest, last_archived_time, pg_postmaster_start_time())))
   FROM pg_stat_archiver, (SELECT count(*) AS waiting, min(modification) AS oldest
     FROM pg_ls_archive_statusdir() WHERE name LIKE '%.ready') AS ready
   WHERE current_setting('archive_mode') <> 'off'),
 'timeline', CASE WHEN NOT pg_is_in_recovery()
   THEN ('x' || left(pg_walfile_name(pg_current_wal_lsn()), 8))::bit(32)::int END,
 'current', CASE WHEN NOT pg_is_in_recovery() THEN pg_current_wal_lsn() END,
 'received', pg_last_wal_receive_lsn(),
 'replayed', pg_last_wal_replay_lsn(),
 'last_replay', pg_last_xact_replay_timestamp(),
 'replay_paused', CASE WHEN pg_is_in_recovery() THEN pg_is_wal_replay_paused() ELSE false END,
 'replay_delay', CASE WHEN pg_is_in_recovery()
   THEN nullif(current_setting('recovery_min_apply_delay'), '0') END,
 'receiver', (SELECT json_build_object('status', status, 'timeline', received_tli,
   'sender', concat_ws(':', sender_host, sender_port)) FROM pg_stat_wal_receiver),
 'standbys', (SELECT coalesce(json_agg(json_build_object('name', application_name, 'state', state,
   'sync_state', sync_state, 'sent', sent_lsn, 'written', write_lsn, 'flushed', flush_lsn,
   'replayed', replay_lsn) ORDER BY application_name), '[]') FROM pg_stat_replication),
 'slots', (SELECT coalesce(json_agg(json_build_object('name', slot_name, 'kind', slot_type,
   'active', active, 'restart', restart_lsn, 'database', database, 'wal_status', wal_status,
   'allowance', safe_wal_size) ORDER BY slot_name), '[]') FROM pg_replication_slots),
 'shadowed', (SELECT count(*) > 1 AND bool_or(sourcefile LIKE '%/postgresql.auto.conf')
   FROM pg_file_settings WHERE name = 'primary_conninfo'),
 'uptime', extract(epoch FROM clock_timestamp() - pg_postmaster_start_time()),
 'connections', (SELECT json_build_object('limit', current_setting('max_connections')::int,
   'reserved', current_setting('superuser_reserved_connections')::int
     + coalesce(current_setting('reserved_connections', true)::int, 0),
   'used', coalesce(sum(held), 0)::int,
   'holder', (array_agg(json_build_object('role', usename, 'count', held,
     'idle', idle) ORDER BY held DESC))[1])
   FROM (SELECT usename, count(*) AS held, count(*) FILTER (WHERE state = 'idle') AS idle
     FROM pg_stat_activity WHERE backend_type = 'client backend' AND pid <> pg_backend_pid()
     GROUP BY usename) AS sessions),
 'synchronous', (SELECT json_build_object('names', current_setting('synchronous_standby_names'),
   'commit', current_setting('synchronous_commit'), 'waiting', count(*),
   'longest', extract(epoch FROM max(clock_timestamp() - query_start)))
   FROM pg_stat_activity WHERE wait_event = 'SyncRep'),
 'lost_databases', (SELECT json_agg(datname ORDER BY datname) FROM pg_database
   WHERE dattablespace = (SELECT oid FROM pg_tablespace WHERE spcname = 'pg_default') AND datconnlimit <> -2
     AND (pg_stat_file('base/' || oid || '/PG_VERSION', true)).size IS NULL),
 'databases', (SELECT coalesce(json_agg(json_build_object('name', datname,
   'size', pg_database_size(oid), 'connectable', datallowconn AND datconnlimit <> -2,
   'comment', shobj_description(oid, 'pg_database'), 'kept', $kept)
   ORDER BY datname), '[]') FROM pg_database d))
"""
#: Everything that triage asks a running server. It can be part of an exec's URL, which proxies limit to 8 KB.
STATUS_SQL = one_line(_STATUS_LINES).replace("$kept", KEPT_OF_D)


def server_query(context: EngineContext, pod: PodRef) -> Query[ServerFacts]:
    """Build the query for the state of the server in `pod`, without running it.

    Its `result` raises HastewardError or ValueError if the answer is unusable.
    """
    return json_query(context, login_of(pod), STATUS_SQL).map(parse_server)


def read_server(context: EngineContext, pod: PodRef) -> ServerFacts:
    """Query the state of the server in `pod`. Raises HastewardError or ValueError if that fails."""
    return server_query(context, pod).run(context)


def server_reading(member: str, read: Callable[[], ServerFacts]) -> Known[ServerFacts] | Unread:
    """Return the result of `read` as `attempt` does, but keep what a failed psql has printed."""
    source = f"psql on {member}"

    def read_unless_psql_fails() -> Known[ServerFacts] | PsqlFailed:
        try:
            return Known(read(), source)
        except RunFailed as error:
            if error.code != "psql.failed":
                raise
            return PsqlFailed(f"{source}: {error.message}", source, error.program_stderr)

    outcome = attempt(source, read_unless_psql_fails)
    return outcome.value if isinstance(outcome, Known) else outcome
