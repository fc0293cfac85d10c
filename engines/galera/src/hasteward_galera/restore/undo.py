"""Undoes a restore. Galera replicates the RENAME, so all members swap back at once."""

from __future__ import annotations

from dataclasses import replace

from hasteward import ClusterRef, EngineContext, PutBack
from hasteward_galera.restore.writer import find_writer
from hasteward_sql import mysql


def undo_restore(context: EngineContext, cluster: ClusterRef, run: str) -> PutBack:
    """Run the same checks of the cluster as for a restore, then swap back."""
    writer = find_writer(context, cluster, force=False)
    back = mysql.undo_restore(
        writer.context, cluster, writer.server, run, grouped=writer.grouped, replicas=writer.replicas
    )
    return replace(back, untriaged=not (writer.grouped or writer.replicas))
