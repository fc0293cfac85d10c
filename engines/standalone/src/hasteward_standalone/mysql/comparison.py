"""Compares the rows of a MariaDB or MySQL backup with the live server, or with a second backup."""

from __future__ import annotations

from functools import partial

from hasteward import ClusterRef, CompareOptions, EngineContext, RestoreSource, RowComparison
from hasteward_sql import mysql
from hasteward_sql.mysql import compare_backups, compare_with_server, without_position
from hasteward_standalone.collect.location import find_place
from hasteward_standalone.facts.settings import parse_settings
from hasteward_standalone.mysql.login import mysql_server


def compare_rows(
    context: EngineContext, cluster: ClusterRef, source: RestoreSource, options: CompareOptions
) -> RowComparison:
    """Compare a snapshot's rows with the second snapshot if one is given, and otherwise with the server."""
    if options.against is not None:
        return compare_backups(context, source, options)
    wanted = parse_settings(context.options)
    server = mysql_server(context, cluster, wanted, find_place(context, cluster, wanted))
    dump = partial(mysql.dump, context, cluster, without_position(server))
    return compare_with_server(context, server, source, options, dump)
