"""Undoes, lists and discards what restores have left, by ``--db-type``. Only that kind is imported."""

from __future__ import annotations

from contextlib import suppress

from hasteward import (
    ClusterRef,
    EngineContext,
    HastewardError,
    KeptData,
    Warned,
    discard_scratch,
    kept_scratch,
)
from hasteward_standalone.facts.settings import WITHOUT_RECOVERY, parse_settings
from hasteward_standalone.operations import KeptDataOperations, operations_on


def all_kept(context: EngineContext, cluster: ClusterRef) -> tuple[KeptData, ...]:
    """List what restores have kept in the live server or directories, and the servers kept by recoveries.

    Recovered servers are listed even if the live server is down, because they may have filled its disk.
    """
    try:
        inside = kept_data_operations(context, cluster).list_kept()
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


def kept_data_operations(context: EngineContext, cluster: ClusterRef) -> KeptDataOperations:
    """Log in, and return the operations that list, discard and put back kept data for this ``--db-type``."""
    wanted = parse_settings(context.options, some_paths=True)
    return operations_on(context, cluster, wanted).kept_data()
