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
from hasteward_galera.collect import read_cluster
from hasteward_galera.collect.login import require_password
from hasteward_galera.resources import MARIADBS, ZERO, pod_of
from hasteward_sql import mysql
from hasteward_sql.mysql.identity import holds_data

OBJECT = "mariadb-uid"
HISTORY = "galera-uuid"
_STATUS = "SHOW GLOBAL STATUS LIKE 'wsrep_cluster_state_uuid'"


def identify(context: EngineContext, cluster: ClusterRef) -> Identity:
    """Return the MariaDB's UID together with the identity that the primary, or else another member, reports.

    Raises InvalidInput if the cluster does not exist.
    """
    facts = read_cluster(context, cluster)
    uid = context.kubernetes.get(MARIADBS, cluster.namespace, cluster.name)["metadata"].get("uid")
    object_identifiers = {OBJECT: str(uid)} if uid else {}
    members = [f"{cluster.name}-{number}" for number in range(facts.replicas)]
    reasons = []
    for member in dict.fromkeys((facts.primary or members[0], *members)):
        try:
            return _identity_from(
                short(context), cluster, member, require_password(context, cluster, facts), object_identifiers
            )
        except HastewardError as error:
            reasons.append(f"{member}: {error.message}")
    return Identity(object_identifiers, Unread("; ".join(reasons)))


def _identity_from(
    context: EngineContext,
    cluster: ClusterRef,
    member: str,
    root_password: str,
    object_identifiers: dict[str, str],
) -> Identity:
    """Ask one member for Galera's cluster UUID and whether it holds data, and return the identity."""
    server = mysql.connect(context, pod_of(cluster, member), user="root", password=root_password)
    history = server.plain(context, _STATUS).strip().partition("\t")[2]
    identifiers = dict(object_identifiers)
    if history and history != ZERO:
        identifiers[HISTORY] = history
    return Identity(identifiers, attempt(f"the tables of {member}", lambda: holds_data(context, server)))
