"""Finds the PostgreSQL server whose rows are compared with a snapshot."""

from __future__ import annotations

from hasteward import ClusterRef, CompareOptions, EngineContext, RestoreSource, RowComparison
from hasteward_sql.postgresql import Login, compare_snapshots, compare_with_live
from hasteward_standalone.facts.settings import parse_settings
from hasteward_standalone.postgres.dump import source_of
from hasteward_standalone.postgres.primary import find_server


def compare_rows(
    context: EngineContext, cluster: ClusterRef, source: RestoreSource, options: CompareOptions
) -> RowComparison:
    """Compare a snapshot's rows with the second snapshot if one is given, and otherwise with the server.

    If several members are configured, the primary is used.
    """
    if options.against is not None:
        return compare_snapshots(context, _configured_login(context), source, options)
    server = find_server(context, cluster, parse_settings(context.options))
    return compare_with_live(context, source_of(context, server), source, options)


def _configured_login(context: EngineContext) -> Login | None:
    """Return the login for a command that is shown to the user, from the options alone.

    Two snapshots are compared without a connection. So return None if the pod or the primary would first have
    to be found.
    """
    if context.via is None or not context.options.get("db_type"):
        return None
    wanted = parse_settings(context.options)
    if wanted.has_host_list:
        return None
    return Login(context.via, wanted.user, address=wanted.address)
