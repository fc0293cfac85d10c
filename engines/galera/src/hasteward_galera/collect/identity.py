"""The identity of a Galera cluster: its object's UID, and the UUID of the history that all members share."""

from __future__ import annotations

from dataclasses import replace

from hasteward import ClusterRef, EngineContext, HastewardError, Identity, Unread, short
from hasteward_galera.collect.login import require_password
from hasteward_galera.collect.triage import read_cluster
from hasteward_galera.evidence import ClusterFacts
from hasteward_galera.resources import MARIADBS, ZERO, pod_of
from hasteward_sql import mysql
from hasteward_sql.mysql import identity_of, read_identifiers, read_look

OBJECT = "mariadb-uid"
HISTORY = "galera-uuid"


def identify(context: EngineContext, cluster: ClusterRef) -> Identity:
    """Return the MariaDB's UID together with the identity that the primary, or else another member, reports.

    Raises InvalidInput if the cluster does not exist.
    """
    facts = read_cluster(context, cluster)
    of_object = object_identifiers(context, cluster)
    members = [f"{cluster.name}-{ordinal}" for ordinal in range(facts.replicas)]
    failures = []
    primary = facts.primary or members[0]
    primary_first = dict.fromkeys((primary, *members))
    for member in primary_first:
        try:
            return _identity_from(short(context), cluster, facts, member, of_object)
        except HastewardError as error:
            failures.append(f"{member}: {error.message}")
    return Identity(of_object, Unread("; ".join(failures)))


def object_identifiers(context: EngineContext, cluster: ClusterRef) -> dict[str, str]:
    """Return the UID of the MariaDB object, as an identifier."""
    uid = context.kubernetes.get(MARIADBS, cluster.namespace, cluster.name)["metadata"].get("uid")
    return {OBJECT: str(uid)} if uid else {}


def volume_identifiers(context: EngineContext, facts: ClusterFacts, server: mysql.Server) -> dict[str, str]:
    """Return the UUID of a single server's data directory, which tells it from a replacement.

    Members of a cluster have none in common.
    """
    return {} if facts.galera or facts.replication else read_identifiers(context, server)


def _identity_from(
    context: EngineContext, cluster: ClusterRef, facts: ClusterFacts, member: str, of_object: dict[str, str]
) -> Identity:
    """Ask one member for the cluster's identity.

    A branch and a boot describe one server, so they are given only for the one that backups are made of.
    """
    root_password = require_password(context, cluster, facts)
    server = mysql.connect(context, pod_of(cluster, member), user="root", password=root_password)
    look = read_look(context, server)
    identifiers = of_object | volume_identifiers(context, facts, server)
    if look.galera_uuid not in {"", ZERO}:
        identifiers[HISTORY] = look.galera_uuid
    identity = identity_of(context, server, look, identifiers)

    if facts.galera or (facts.replication and member != facts.primary):
        return replace(identity, branch=None, boot="")
    if facts.replication and not _logs_replicated(context, server):
        # The operator makes a promoted replica forget what it has replicated. That would look like a loss.
        return replace(identity, branch=None)
    return identity


def _logs_replicated(context: EngineContext, server: mysql.Server) -> bool:
    return server.plain(context, "SELECT @@GLOBAL.log_slave_updates").strip() not in {"0", "OFF"}
