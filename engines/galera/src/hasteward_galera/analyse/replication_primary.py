"""Finds the primary of a MariaDB without Galera.

The operator's status may be outdated, so the servers must agree with it.
"""

from __future__ import annotations

from hasteward import ClusterRef, Known, Refused, kubectl, why_not
from hasteward_galera.analyse.gtids import has_more
from hasteward_galera.evidence import ClusterFacts, ReplicationEvidence
from hasteward_galera.facts.client_errors import short_cause

#: conditions that are False while the operator works, and for how many seconds that explains a member's state
_WORK = (
    ("PrimarySwitched", "is replacing the primary", 300),
    ("ReplicaRecovered", "is rebuilding a replica", 3600),
    ("ScaledOut", "is adding a replica", 3600),
    ("Updated", "restarts one member after the other (a rolling update)", 1800),
)
_CREATING_SECONDS = 600


def operator_work(facts: ClusterFacts) -> str:
    """Describe what the operator is doing, as in "is adding a replica"; "" if it is idle or stuck."""
    if facts.suspended:
        return ""
    for name, description, max_seconds in _WORK:
        condition = facts.conditions.get(name)
        if condition is None or condition.status != "False":
            continue
        applies = name != "Updated" or facts.updating
        if applies and condition.seconds < max_seconds and "Error" not in condition.reason:
            return description
    # The age of the oldest condition stands for the age of the cluster.
    age = max((condition.seconds for condition in facts.conditions.values()), default=0)
    is_new = "ReplicationConfigured" not in facts.conditions and age < _CREATING_SECONDS
    return "is creating the cluster" if is_new else ""


def planned_work(facts: ClusterFacts) -> str:
    """Describe the operator's work unless a fault may have caused it, as with a failover or a rebuild."""
    work = operator_work(facts)
    after_faults = [text for name, text, _ in _WORK if name in {"PrimarySwitched", "ReplicaRecovered"}]
    return "" if work in after_faults else work


def named_primary(cluster: ClusterRef, facts: ClusterFacts) -> str:
    """Return the primary according to the operator. Raise Refused if there is none, or it is changing."""
    if not facts.replication:
        return f"{cluster.name}-0"
    if why := _why_no_named_primary(facts):
        raise no_primary(cluster, why)
    return facts.primary


def _why_no_named_primary(facts: ClusterFacts) -> str:
    """Return why the operator's status names no settled primary, or "" if it names one."""
    if not facts.primary:
        return "the operator has not named a primary"
    switched = facts.conditions.get("PrimarySwitched")
    switching = switched is not None and switched.status == "False"
    return f"the operator is replacing the primary {facts.primary}" if switching else ""


def primary_doubt(evidence: ReplicationEvidence) -> str:
    """Return why there is no reliable primary to compare the replicas with, or "" if there is one."""
    name = evidence.cluster.primary
    if why := _why_no_named_primary(evidence.cluster):
        return why
    member = next((candidate for candidate in evidence.members if candidate.name == name), None)
    if member is None:
        return f"the operator names {name} as the primary, which is not a member"
    if not isinstance(member.server, Known):
        return f"the primary {name} does not answer: {short_cause(why_not(member.server))}"
    if member.channel:
        return f"the operator names {name} as the primary, but it replicates from {member.channel.host}"
    return ""


def confirm_primary(cluster: ClusterRef, evidence: ReplicationEvidence) -> None:
    """Raise Refused if the operator's primary is a replica, or if another server may have taken over."""
    name = evidence.cluster.primary
    primary = evidence.primary
    why = primary_doubt(evidence)
    if why or primary is None:
        raise no_primary(cluster, why)
    for other in evidence.members:
        if isinstance(other.server, Known) and not other.channel and has_more(other.server.value, primary):
            why = f"{other.name} is not a replica either, and has transactions that the primary {name} lacks"
            raise no_primary(cluster, why)


def no_primary(cluster: ClusterRef, why: str) -> Refused:
    """Build the refusal for a cluster in which it is not certain which server has the latest data."""
    return Refused(
        f"it is not certain which server has the latest data: {why}",
        hint=kubectl(f"get mariadb {cluster.name} -n {cluster.namespace} -o yaml"),
        code="cluster.no_primary",
    )
