"""Undoes a restore. Galera replicates the RENAME, so all members swap back at once."""

from __future__ import annotations

from dataclasses import replace

from hasteward import ClusterRef, EngineContext, PutBack, RestoreOptions
from hasteward_galera.analyse import analyse
from hasteward_galera.collect import collect, read_cluster
from hasteward_galera.collect.login import require_password
from hasteward_galera.collect.replication import on_primary
from hasteward_galera.resources import pod_of
from hasteward_galera.restore.gates import find_target
from hasteward_sql import mysql


def undo_restore(context: EngineContext, cluster: ClusterRef, run: str) -> PutBack:
    """Run the same checks of the cluster as for a restore, then swap back."""
    if not (facts := read_cluster(context, cluster)).galera:
        context, primary = on_primary(context, cluster, facts)
        return replace(mysql.undo_restore(context, cluster, primary, run), untriaged=True)
    evidence = collect(context, cluster)
    target = find_target(cluster, evidence, analyse(evidence), RestoreOptions())
    root_password = require_password(context, cluster, evidence.cluster)
    server = mysql.connect(context, pod_of(cluster, target.member), user="root", password=root_password)
    return mysql.undo_restore(context, cluster, server, run, grouped=True)
