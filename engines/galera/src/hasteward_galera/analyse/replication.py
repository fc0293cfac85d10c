"""Finds the primary of a MariaDB without Galera. The operator's status may be old, so the servers must agree
with it.
"""

from __future__ import annotations

from hasteward import ClusterRef, Known, Refused, why_not
from hasteward_galera.analyse.gtids import has_more
from hasteward_galera.evidence import ClusterFacts, ReplicationEvidence

#: conditions that are False while the operator works, and for how many seconds that explains a member's state
_WORK = (
    ("PrimarySwitched", "is replacing the primary", 300),
    ("ReplicaRecovered", "is rebuilding a replica", 3600),
    ("ScaledOut", "is adding a replica", 3600),
    ("Updated", "restarts one member after the other (a rolling update)", 1800),
)
_CREATING_SECONDS = 600


def operator_work(facts: ClusterFacts) -> str:
    """What the operator is doing; "" if nothing, or if it is stuck."""
    if facts.suspended:
        return ""
    for name, text, seconds in _WORK:
        found = facts.conditions.get(name)
        due = name != "Updated" or facts.updating
        if (
            found
            and due
            and found.status == "False"
            and found.seconds < seconds
            and "Error" not in found.reason
        ):
            return text
    age = max((one.seconds for one in facts.conditions.values()), default=0)
    new = "ReplicationConfigured" not in facts.conditions and age < _CREATING_SECONDS
    return "is creating the cluster" if new else ""


def named_primary(cluster: ClusterRef, facts: ClusterFacts) -> str:
    """The primary according to the operator. Raises Refused if there is none, or if it is being changed."""
    if not facts.replication:
        return f"{cluster.name}-0"
    if why := _unnamed(facts):
        raise no_primary(cluster, why)
    return facts.primary


def _unnamed(facts: ClusterFacts) -> str:
    if not facts.primary:
        return "the operator has not named a primary"
    switched = facts.conditions.get("PrimarySwitched")
    switching = switched is not None and switched.status == "False"
    return f"the operator is replacing the primary {facts.primary}" if switching else ""


def primary_doubt(evidence: ReplicationEvidence) -> str:
    """Why there is no primary to compare the others with; "" if there is one."""
    name = evidence.cluster.primary
    if why := _unnamed(evidence.cluster):
        return why
    member = next((one for one in evidence.members if one.name == name), None)
    if member is None:
        return f"the operator names {name} as the primary, which is no member"
    if not isinstance(member.server, Known):
        return f"the primary {name} does not answer: {why_not(member.server)}"
    if member.channel:
        return f"the operator names {name} as the primary, but it replicates from {member.channel.host}"
    return ""


def confirm_primary(cluster: ClusterRef, evidence: ReplicationEvidence) -> None:
    """Raises Refused if the operator's primary is a replica, or if another server may have taken over."""
    name, primary = evidence.cluster.primary, evidence.primary
    if (why := primary_doubt(evidence)) or primary is None:
        raise no_primary(cluster, why)
    for other in evidence.members:
        if isinstance(other.server, Known) and not other.channel and has_more(other.server.value, primary):
            why = f"{other.name} is no replica either, and has transactions that the primary {name} lacks"
            raise no_primary(cluster, why)


def no_primary(cluster: ClusterRef, why: str) -> Refused:
    """The error if it is not certain which server has the latest data."""
    return Refused(
        f"it is not certain which server has the latest data: {why}",
        hint=f"kubectl get mariadb {cluster.name} -n {cluster.namespace} -o yaml",
        code="cluster.no_primary",
    )
