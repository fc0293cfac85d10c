"""Lists and discards what restores have kept, depending on ``--db-type``. Only that is imported."""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from typing import NamedTuple

from hasteward import ClusterRef, EngineContext, KeptData
from hasteward_standalone.collect import place
from hasteward_standalone.collect.servers import mongo_client, mysql_server, postgresql_server
from hasteward_standalone.facts import choice
from hasteward_standalone.resources import DbType


class Keeper(NamedTuple):
    """The two hooks, for one server or its directories."""

    list_kept: Callable[[], tuple[KeptData, ...]]
    discard: Callable[[tuple[KeptData, ...]], None]


def keeper_of(context: EngineContext, cluster: ClusterRef) -> Keeper:
    """Find the container, and log in."""
    wanted = choice(context.options)
    where = place(context, cluster, wanted)
    match wanted.db_type:
        case DbType.FILES:
            from hasteward_standalone.restore import files_kept

            folders = (context, where, tuple(wanted.targets.values()))
            return Keeper(partial(files_kept.list_kept, *folders), partial(files_kept.discard, *folders))
        case DbType.MONGO:
            from hasteward_standalone.restore.mongo import kept as mongo

            client = (context, mongo_client(context, cluster, wanted, where))
            return Keeper(partial(mongo.list_kept, *client), partial(mongo.discard, *client))
        case DbType.POSTGRES:
            from hasteward_sql.postgresql.restore import kept as postgresql
            from hasteward_standalone.restore.postgres import destination_of

            target = (context, destination_of(cluster, postgresql_server(context, cluster, wanted, where)))
            return Keeper(partial(postgresql.list_kept, *target), partial(postgresql.discard, *target))
        case DbType.MYSQL | DbType.MARIADB:
            from hasteward_sql import mysql

            server = (context, mysql_server(context, cluster, wanted, where))
            return Keeper(partial(mysql.list_kept, *server), partial(mysql.discard, *server))
