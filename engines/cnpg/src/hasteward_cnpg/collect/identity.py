"""Reads a cluster's identity: its object's UID, and the system identifier that all members share."""

from __future__ import annotations

from dataclasses import replace

from hasteward import ClusterRef, EngineContext, HastewardError, Identity, Unread, short
from hasteward_cnpg.collect.login import login_of
from hasteward_cnpg.collect.triage import cluster_body
from hasteward_cnpg.facts.objects import parse_cluster
from hasteward_cnpg.resources import pod_of
from hasteward_sql.postgresql import read_identity

OBJECT = "cluster-uid"


def identify(context: EngineContext, cluster: ClusterRef) -> Identity:
    """Return the Cluster's UID together with the identity that the primary, or else another member, reports.

    Raises InvalidInput if the cluster does not exist.
    """
    body = cluster_body(context, cluster)
    uid = body["metadata"].get("uid")
    object_identifiers = {OBJECT: str(uid)} if uid else {}
    facts = parse_cluster(body)
    failures = []
    primary_first = dict.fromkeys((facts.current_primary, *facts.instance_names))
    for member in primary_first:
        if not member:
            continue
        try:
            server_identity = read_identity(short(context), login_of(pod_of(cluster, member)))
        except HastewardError as error:
            failures.append(f"{member}: {error.message}")
            continue
        return replace(server_identity, identifiers=object_identifiers | dict(server_identity.identifiers))
    return Identity(object_identifiers, Unread("; ".join(failures) or "no server runs"))
