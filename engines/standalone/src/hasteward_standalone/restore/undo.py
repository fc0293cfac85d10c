"""Undoes, lists and discards what restores have left, by ``--db-type``. Only that kind is imported."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress
from functools import partial
from typing import NamedTuple

from hasteward import (
    ClusterRef,
    EngineContext,
    HastewardError,
    KeptData,
    Place,
    PutBack,
    Warned,
    discard_scratch,
    kept_scratch,
)
from hasteward_standalone.collect import find_place
from hasteward_standalone.collect.connection.primary import find_server
from hasteward_standalone.collect.connection.servers import mongo_client, mysql_server
from hasteward_standalone.facts import WITHOUT_RECOVERY, StandaloneSettings, parse_settings
from hasteward_standalone.resources import DbType


class KeptDataOperations(NamedTuple):
    """The operations on kept data, bound to one server or to its directories."""

    list_kept: Callable[[], tuple[KeptData, ...]]
    discard: Callable[[tuple[KeptData, ...]], None]
    put_back: Callable[[str], PutBack]
    in_use: Callable[[tuple[KeptData, ...]], dict[str, str]]


def all_kept(context: EngineContext, cluster: ClusterRef) -> tuple[KeptData, ...]:
    """List what restores have kept in the live server or directories, and the servers kept by recoveries.

    Recovered servers are listed even if the live server is down, because they may have filled its disk.
    """
    try:
        inside = kept_data_operations(context, cluster, reading=True).list_kept()
    except HastewardError as error:
        with suppress(HastewardError):
            if servers := _recovered_servers(context, cluster):
                text = f"what is kept inside the live server is left out: {error.message}"
                context.reporter.emit(Warned("kept.unread", text))
                return servers
        raise
    return (*inside, *_recovered_servers(context, cluster))


def discard_kept(context: EngineContext, cluster: ClusterRef, chosen: tuple[KeptData, ...]) -> None:
    """Delete the `chosen` kept data and recovered servers.

    Recovered servers need no login. They are deleted last, because the rest may be refused.
    """
    recovered = _recovered_servers(context, cluster)
    in_live_server = tuple(data for data in chosen if data not in recovered)
    servers = [data for data in chosen if data in recovered]
    if in_live_server:
        kept_data_operations(context, cluster).discard(in_live_server)
    if context.via and servers:
        discard_scratch(context, cluster, context.via, servers)


def _recovered_servers(context: EngineContext, cluster: ClusterRef) -> tuple[KeptData, ...]:
    """List the scratch servers that point-in-time recoveries have kept on the host of ``--via``."""
    if context.via is None or parse_settings(context.options, some_paths=True).db_type in WITHOUT_RECOVERY:
        return ()
    return kept_scratch(context, cluster, context.via)


def kept_data_operations(
    context: EngineContext, cluster: ClusterRef, *, reading: bool = False
) -> KeptDataOperations:
    """Log in, and return the operations that list, discard and put back kept data for this ``--db-type``.

    A PostgreSQL standby is refused, unless the caller is only `reading`.
    """
    wanted = parse_settings(context.options, some_paths=True)
    if wanted.db_type is DbType.POSTGRES:
        return _postgresql_keeper(context, cluster, wanted, reading=reading)
    where = find_place(context, cluster, wanted)
    match wanted.db_type:
        case DbType.FILES:
            return _directory_keeper(context, cluster, wanted, where)
        case DbType.MONGO:
            from hasteward_standalone.restore.mongo import kept_data, kept_use, undo

            client = mongo_client(context, cluster, wanted, where)
            return KeptDataOperations(
                partial(kept_data.list_kept, context, client),
                partial(kept_data.discard, context, client),
                partial(undo.undo_restore, context, cluster, client),
                partial(kept_use.in_use, context, client),
            )
        case DbType.MYSQL | DbType.MARIADB:
            from hasteward_sql import mysql
            from hasteward_sql.mysql.restore.kept_usage import in_use as schemas_in_use

            server = mysql_server(context, cluster, wanted, where)
            return KeptDataOperations(
                partial(mysql.list_kept, context, server),
                partial(mysql.discard, context, server),
                partial(mysql.undo_restore, context, cluster, server),
                partial(schemas_in_use, context, server),
            )


def _directory_keeper(
    context: EngineContext, cluster: ClusterRef, wanted: StandaloneSettings, where: Place
) -> KeptDataOperations:
    """Return the operations on the files that restores have kept in the destination directories."""
    from hasteward_standalone.restore.files.kept_data import discard, list_kept
    from hasteward_standalone.restore.files.kept_use import in_use
    from hasteward_standalone.restore.files.undo import undo_restore

    folders = tuple(wanted.targets.values())
    return KeptDataOperations(
        partial(list_kept, context, where, folders, wanted.exclude_path),
        partial(discard, context, where, folders),
        partial(undo_restore, context, cluster, where, folders=folders, exclude=wanted.exclude_path),
        partial(in_use, context, where),
    )


def _postgresql_keeper(
    context: EngineContext, cluster: ClusterRef, wanted: StandaloneSettings, *, reading: bool
) -> KeptDataOperations:
    """Return the operations on PostgreSQL's kept data. A standby is accepted only for `reading`."""
    from hasteward_sql.postgresql.restore.kept_data import discard, in_use, list_kept
    from hasteward_sql.postgresql.restore.undo import undo_restore
    from hasteward_standalone.restore.postgres import destination_of, writable_destination

    server = find_server(context, cluster, wanted)
    target = destination_of(cluster, server) if reading else writable_destination(context, cluster, server)
    return KeptDataOperations(
        partial(list_kept, context, target),
        partial(discard, context, target),
        partial(undo_restore, context, target, notes_for=lambda _names: []),
        partial(in_use, context, target),
    )
