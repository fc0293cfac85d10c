"""Backs up a database or directory, depending on ``--db-type``. Only what that needs is imported."""

from __future__ import annotations

from hasteward import ClusterRef, DumpOptions, DumpProof, DumpSink, EngineContext, InvalidInput
from hasteward_standalone.collect import find_place
from hasteward_standalone.collect.connection.primary import find_server
from hasteward_standalone.collect.connection.servers import mongo_client, mysql_server
from hasteward_standalone.facts import parse_settings
from hasteward_standalone.resources import DbType


def dump(context: EngineContext, cluster: ClusterRef, sink: DumpSink, options: DumpOptions) -> DumpProof:
    """Find the container, log in, and write every section to `sink`."""
    wanted = parse_settings(context.options)
    if options.instance is not None:
        raise InvalidInput(
            "-i selects a member of a cluster, and a standalone database has none", code="member.unknown"
        )
    if wanted.db_type is DbType.POSTGRES:
        from hasteward_standalone.dump import postgres

        postgres_server = find_server(context, cluster, wanted)
        if wanted.primary_only:
            postgres.refuse_standby(context, postgres_server)
        return postgres.dump(context, cluster, postgres_server, sink, options)
    where = find_place(context, cluster, wanted)
    match wanted.db_type:
        case DbType.MYSQL | DbType.MARIADB:
            from hasteward_sql import mysql
            from hasteward_sql.mysql.dump.gaps import report_staleness

            server = mysql_server(context, cluster, wanted, where)
            report_staleness(context, server)
            return mysql.dump(
                context,
                cluster,
                server,
                sink,
                options.selection,
                flag_incomplete=options.flag_incomplete,
                announce=options.announce,
                binlog_lock=wanted.binlog_lock,
            )
        case DbType.FILES:
            from hasteward_standalone.dump.files import run as files

            return files.dump(
                context,
                cluster,
                where,
                sink,
                wanted.path,
                exclude=wanted.exclude_path,
                trees=options.trees,
                may_be_empty=wanted.may_be_empty,
                earlier=options.earlier,
                previous=options.previous,
            )
        case DbType.MONGO:
            from hasteward_standalone.dump import mongo

            return mongo.dump(context, cluster, mongo_client(context, cluster, wanted, where), sink, options)
