"""Backs up a database or directory, depending on ``--db-type``."""

from __future__ import annotations

from hasteward import ClusterRef, DumpOptions, DumpProof, DumpSink, EngineContext, InvalidInput
from hasteward_sql import mysql
from hasteward_standalone.collect import password, place
from hasteward_standalone.collect.servers import mysql_server, postgresql_server
from hasteward_standalone.dump import files, mongo, postgres
from hasteward_standalone.facts import choice
from hasteward_standalone.resources import DbType


def dump(context: EngineContext, cluster: ClusterRef, sink: DumpSink, options: DumpOptions) -> DumpProof:
    """Find the container, log in, and write every section to `sink`."""
    wanted = choice(context.options)
    if options.instance is not None:
        raise InvalidInput(
            "-i selects a member of a cluster, and a standalone database has none", code="member.unknown"
        )
    where = place(context, cluster, wanted)
    match wanted.db_type:
        case DbType.MYSQL | DbType.MARIADB:
            server = mysql_server(context, cluster, wanted, where)
            return mysql.dump(context, cluster, server, sink)
        case DbType.FILES:
            return files.dump(
                context, cluster, where, sink, wanted.path, exclude=wanted.exclude_path, trees=options.trees
            )
        case DbType.MONGO:
            if wanted.address:
                raise InvalidInput("--db-host and --db-port are not for MongoDB", code="option.invalid")
            secret = password(context, cluster, wanted)
            return mongo.dump(context, cluster, where, sink, user=wanted.user, password=secret)
        case DbType.POSTGRES:
            found = postgresql_server(context, cluster, wanted, where)
            return postgres.dump(context, cluster, found, sink)
