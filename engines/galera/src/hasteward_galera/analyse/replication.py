"""Finds the primary of a MariaDB without Galera. The operator's status may be old, so the servers must agree
with it.
"""

from __future__ import annotations

from collections.abc import Mapping

from hasteward import ClusterRef, Known, Reading, Refused, why_not
from hasteward_galera.evidence import ClusterFacts, ReplicationFacts


def named_primary(cluster: ClusterRef, facts: ClusterFacts) -> str:
    """The primary according to the operator. Raises Refused if there is none, or if it is being changed."""
    if not facts.replication:
        return f"{cluster.name}-0"
    if not facts.primary:
        raise no_primary(cluster, "the operator has not named a primary")
    switched = facts.conditions.get("PrimarySwitched")
    if switched is not None and switched.status == "False":
        raise no_primary(cluster, f"the operator is replacing the primary {facts.primary}")
    return facts.primary


def confirm_primary(
    cluster: ClusterRef, name: str, servers: Mapping[str, Reading[ReplicationFacts]]
) -> tuple[str, ...]:
    """Notes for the plan. Raises Refused if `name` is a replica, or if another server may have taken over."""
    primary = servers[name]
    if not isinstance(primary, Known):
        raise no_primary(cluster, f"the primary {name} does not answer: {why_not(primary)}")
    if source := primary.value.source:
        raise no_primary(
            cluster, f"the operator names {name} as the primary, but it replicates from {source}"
        )
    notes = [f"{name} is the primary"]
    for other, server in servers.items():
        if not isinstance(server, Known):
            notes.append(f"{other} does not answer")
        elif other != name and not server.value.source:
            if _has_more(server.value, primary.value):
                why = f"{other} is no replica either, and has transactions that the primary {name} lacks"
                raise no_primary(cluster, why)
            notes.append(f"{other} does not replicate from it")
    return tuple(notes)


def _has_more(server: ReplicationFacts, primary: ReplicationFacts) -> bool:
    """Two servers that both accept writes can reach the same number with different transactions."""
    return any(
        last != (theirs := primary.position.get(domain, (0, 0))) and last[0] >= theirs[0]
        for domain, last in server.position.items()
    )


def no_primary(cluster: ClusterRef, why: str) -> Refused:
    """The error if it is not certain which server has the latest data."""
    return Refused(
        f"it is not certain which server has the latest data: {why}",
        hint=f"kubectl get mariadb {cluster.name} -n {cluster.namespace} -o yaml",
        code="cluster.no_primary",
    )
