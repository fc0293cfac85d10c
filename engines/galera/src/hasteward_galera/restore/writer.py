"""Finds the member through which kept data is put back or discarded."""

from __future__ import annotations

from dataclasses import dataclass

from hasteward import ClusterRef, EngineContext, RestoreOptions
from hasteward_galera.analyse import analyse
from hasteward_galera.collect import collect, read_cluster
from hasteward_galera.collect.login import require_password
from hasteward_galera.collect.replication import on_primary, other_members
from hasteward_galera.resources import pod_of
from hasteward_galera.restore.gates import find_target
from hasteward_sql import mysql


@dataclass(frozen=True, slots=True)
class Writer:
    """`server` takes the writes, and `replicas` follow: by Galera, if they are `grouped`."""

    context: EngineContext
    server: mysql.Server
    replicas: list[mysql.Server]
    grouped: bool


def find_writer(context: EngineContext, cluster: ClusterRef, *, force: bool) -> Writer:
    """Run the same checks of the cluster as for a restore."""
    if (facts := read_cluster(context, cluster)).galera:
        evidence = collect(context, cluster)
        target = find_target(cluster, evidence, analyse(evidence), RestoreOptions(force=force))
        password = require_password(context, cluster, evidence.cluster)
        server = mysql.connect(context, pod_of(cluster, target.member), user="root", password=password)
    else:
        context, server = on_primary(context, cluster, facts, writes=True)
    return Writer(context, server, other_members(cluster, facts, server), facts.galera)
