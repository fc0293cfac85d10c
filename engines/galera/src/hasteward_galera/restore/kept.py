"""Lists and discards what restores have kept. Galera replicates the DROP to all members."""

from __future__ import annotations

from hasteward import ClusterRef, EngineContext, KeptData
from hasteward_galera.restore.writer import find_writer
from hasteward_sql import mysql


def list_kept(context: EngineContext, cluster: ClusterRef) -> tuple[KeptData, ...]:
    """Ask the member that a restore would use; others may be down."""
    writer = find_writer(context, cluster, force=True)
    return mysql.list_kept(writer.context, writer.server)


def discard(context: EngineContext, cluster: ClusterRef, chosen: tuple[KeptData, ...]) -> None:
    """A member that is down, perhaps for lack of space, follows when it joins."""
    writer = find_writer(context, cluster, force=True)
    mysql.discard(writer.context, writer.server, chosen, grouped=writer.grouped)
