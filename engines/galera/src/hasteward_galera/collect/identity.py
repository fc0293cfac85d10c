"""The identity of a Galera cluster: its object's UID, and the UUID of the history that all members share."""

from __future__ import annotations

from hasteward import (
    ClusterRef,
    EngineContext,
    HastewardError,
    Identity,
    Unread,
    attempt,
    short,
)
from hasteward_galera.collect.login import require_password
from hasteward_galera.collect.triage import read_cluster
from hasteward_galera.resources import MARIADBS, ZERO, pod_of
from hasteward_sql import mysql
from hasteward_sql.mysql.collect.identity import holds_data
from hasteward_sql.mysql.collect.look import read_look

OBJECT = "mariadb-uid"
HISTORY = "galera-uuid"


def identify(context: EngineContext, cluster: ClusterRef) -> Identity:
    """Return the MariaDB's UID together with the identity that the primary, or else another member, reports.

    Raises InvalidInput if the cluster does not exist.
    """
    facts = read_cluster(context, cluster)
    uid = context.kubernetes.get(MARIADBS, cluster.namespace, cluster.name)["metadata"].get("uid")
    object_identifiers = {OBJECT: str(uid)} if uid else {}
    members = [f"{cluster.name}-{ordinal}" for ordinal in range(facts.replicas)]
    failures = []
    primary = facts.primary or members[0]
    primary_first = dict.fromkeys((primary, *members))
    for member in primary_first:
        try:
            root_password = require_password(context, cluster, facts)
            return _identity_from(short(context), cluster, member, root_password, object_identifiers)
        except HastewardError as error:
            failures.append(f"{member}: {error.message}")
    return Identity(object_identifiers, Unread("; ".join(failures)))


def _identity_from(
    context: EngineContext,
    cluster: ClusterRef,
    member: str,
    root_password: str,
    object_identifiers: dict[str, str],
) -> Identity:
    """Ask one member for Galera's cluster UUID and whether it holds data, and return the identity."""
    server = mysql.connect(context, pod_of(cluster, member), user="root", password=root_password)
    cluster_uuid = read_look(context, server).galera_uuid
    identifiers = dict(object_identifiers)
    if cluster_uuid and cluster_uuid != ZERO:
        identifiers[HISTORY] = cluster_uuid
    return Identity(identifiers, attempt(f"the tables of {member}", lambda: holds_data(context, server)))
