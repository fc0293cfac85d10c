"""Asks a server for its role in streaming replication."""

from __future__ import annotations

from dataclasses import replace

from hasteward import EngineContext, RunFailed
from hasteward_sql.address import Address
from hasteward_sql.postgresql.collect.client import query
from hasteward_sql.postgresql.collect.server import Server
from hasteward_sql.postgresql.facts.role import ServerRole

#: The control file lags behind a promotion, so the timeline is taken from the name of the WAL file.
_PRIMARY_TIMELINE_SQL = "SELECT to_json(left(pg_walfile_name(pg_current_wal_lsn()), 8))"
_WAL_RECEIVER_SQL = """
SELECT coalesce((SELECT json_build_object('timeline', received_tli, 'host', sender_host, 'port', sender_port)
  FROM pg_stat_wal_receiver WHERE status = 'streaming'), 'null')
"""


def read_role(context: EngineContext, server: Server) -> ServerRole:
    """Return the server's role. Timeline and upstream stay unknown if a managed service withholds them."""
    role = ServerRole(server.system_id, server.in_recovery, server.started, pooled=server.login.pooled)
    try:
        if not server.in_recovery:
            return replace(role, timeline=int(query(context, server.login, _PRIMARY_TIMELINE_SQL), 16))
        receiver = query(context, server.login, _WAL_RECEIVER_SQL)
    except RunFailed:
        return role
    if receiver is None:
        return role
    upstream = Address(receiver["host"] or "", receiver["port"] or 0)
    return replace(role, timeline=receiver["timeline"], upstream=upstream.text)
