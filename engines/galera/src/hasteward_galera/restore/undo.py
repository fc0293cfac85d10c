"""Undoes a restore, and lists and discards what restores have kept.

Galera replicates the RENAME and the DROP, so all members follow at once.
"""

from __future__ import annotations

from dataclasses import dataclass, replace

from hasteward import ClusterRef, EngineContext, KeptData, PutBack, RestoreOptions
from hasteward_galera.analyse.analysis import analyse
from hasteward_galera.collect.login import require_password
from hasteward_galera.collect.replication import on_primary, other_members
from hasteward_galera.collect.triage import collect, read_cluster
from hasteward_galera.resources import pod_of
from hasteward_galera.restore.preconditions import find_target
from hasteward_sql import mysql
from hasteward_sql.mysql import in_use


def undo_restore(context: EngineContext, cluster: ClusterRef, run: str) -> PutBack:
    """Swap back the schemas that the restore `run` replaced, after the same checks as for a restore."""
    writer = find_writer(context, cluster, force=False)
    back = mysql.undo_restore(
        writer.context, cluster, writer.server, run, grouped=writer.grouped, replicas=writer.replicas
    )
    # A single server cannot be triaged, so no triage is to be suggested afterwards.
    return replace(back, untriaged=not (writer.grouped or writer.replicas))


def list_kept(context: EngineContext, cluster: ClusterRef) -> tuple[KeptData, ...]:
    """List the schemas that restores have kept. This also works while some members are down."""
    writer = find_writer(context, cluster, force=True)
    return mysql.list_kept(writer.context, writer.server)


def kept_in_use(context: EngineContext, cluster: ClusterRef, chosen: tuple[KeptData, ...]) -> dict[str, str]:
    """Return the `chosen` kept schemas that are still in use, each with the reason.

    A kept schema holds what a restore has replaced; dropping one that is in use needs --force. Only the
    member that a restore would use is asked. It sees all writes, but only its own sessions.
    """
    writer = find_writer(context, cluster, force=True)
    return in_use(writer.context, writer.server, chosen)


def discard(context: EngineContext, cluster: ClusterRef, chosen: tuple[KeptData, ...]) -> None:
    """Drop the `chosen` kept schemas, even if some members are down.

    A member that is down, perhaps for lack of space, drops them when it rejoins.
    """
    writer = find_writer(context, cluster, force=True)
    mysql.discard(writer.context, writer.server, chosen, grouped=writer.grouped)


@dataclass(frozen=True, slots=True)
class Writer:
    """The `server` that takes writes, and the `replicas` that follow it: through Galera if `grouped`."""

    context: EngineContext
    server: mysql.Server
    replicas: list[mysql.Server]
    grouped: bool


def find_writer(context: EngineContext, cluster: ClusterRef, *, force: bool) -> Writer:
    """Connect to the member that takes writes, after the same checks of the cluster as for a restore.

    With `force`, members that are not Synced and a recovery by the operator are no reason to refuse.
    """
    facts = read_cluster(context, cluster)
    if facts.galera:
        password = require_password(context, cluster, facts)
        evidence = collect(context, cluster)
        target = find_target(cluster, evidence, analyse(evidence), RestoreOptions(force=force))
        server = mysql.connect(context, pod_of(cluster, target.member), user="root", password=password)
    else:
        context, server = on_primary(context, cluster, facts, writes=True)
    return Writer(context, server, other_members(cluster, facts, server), facts.galera)
