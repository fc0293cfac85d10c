"""Undoes a restore, depending on ``--db-type``."""

from __future__ import annotations

from hasteward import ClusterRef, EngineContext, PutBack
from hasteward_sql import mysql
from hasteward_sql.postgresql.restore import undo as postgresql
from hasteward_standalone.collect import place
from hasteward_standalone.collect.servers import mongo_client, mysql_server, postgresql_server
from hasteward_standalone.facts import choice
from hasteward_standalone.resources import DbType
from hasteward_standalone.restore import files_undo
from hasteward_standalone.restore.postgres import destination_of


def undo_restore(context: EngineContext, cluster: ClusterRef, run: str) -> PutBack:
    """Find the container, log in, and swap back the data that the restore of `run` replaced."""
    wanted = choice(context.options)
    where = place(context, cluster, wanted)
    match wanted.db_type:
        case DbType.FILES:
            return files_undo.undo_restore(
                context, cluster, where, run, folders=tuple(wanted.targets.values())
            )
        case DbType.MONGO:
            from hasteward_standalone.restore.mongo import undo

            return undo.undo_restore(context, cluster, mongo_client(context, cluster, wanted, where), run)
        case DbType.POSTGRES:
            found = postgresql_server(context, cluster, wanted, where)
            return postgresql.undo_restore(
                context, destination_of(cluster, found), run, notes_for=lambda _names: []
            )
        case DbType.MYSQL | DbType.MARIADB:
            server = mysql_server(context, cluster, wanted, where)
            return mysql.undo_restore(context, cluster, server, run)
