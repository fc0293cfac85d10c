"""What the operator does not do, and what it would do to a member that starts. Pure."""

from __future__ import annotations

from collections.abc import Mapping

from hasteward import Absent, Known
from hasteward_cnpg.analyse.authority import CONTAINED, Standing, cluster_of
from hasteward_cnpg.analyse.grace import SETTLE_SECONDS
from hasteward_cnpg.evidence import Evidence, MemberEvidence


def operator_inactive(evidence: Evidence) -> str:
    """Evidence that the operator does not reconcile the Cluster; "" if there is none.

    The operator's own namespace is usually not readable for us. But it updates the Cluster's status within
    seconds, so a status that stays outdated shows that it does not run.
    """
    cluster = cluster_of(evidence)
    if cluster is None or cluster.reconciliation_off or cluster.hibernated:
        return ""
    for member in evidence.members:
        why = _not_healthy(member) if member.name in cluster.reported_ready else ""
        if why:
            return f"the Cluster's status still lists {member.name} as healthy, but {why}"
    return ""


def _not_healthy(member: MemberEvidence) -> str:
    match member.pod:
        case Absent():
            return "it has no pod"
        case Known(pod) if not pod.ready and pod.unready is not None and pod.unready > SETTLE_SECONDS:
            return f"it has not been ready for {pod.unready:.0f} s"
        case _:
            return ""


def fences_in_the_way(evidence: Evidence, name: str) -> tuple[str, ...]:
    """The other fenced members that have a pod: the operator creates none for `name` until they are ready."""
    cluster = cluster_of(evidence)
    if cluster is None or cluster.diverged:  # an operator that fences replicas itself waits for no fenced pod
        return ()
    others = (one.name for one in evidence.members if one.name != name and isinstance(one.pod, Known))
    return tuple(filter(cluster.is_fenced, others))


def rewound_at_start(evidence: Evidence, standing: Mapping[str, Standing], fenced: str) -> tuple[str, ...]:
    """Members that may lose commits of their own when the fence of `fenced` is lifted: the operator rewinds
    a former primary as it starts. A fence of ``*`` can only be lifted for all.
    """
    cluster = cluster_of(evidence)
    if cluster is None:
        return ()
    return tuple(
        member.name
        for member in evidence.members
        if (member.name == fenced or "*" in cluster.fenced)
        and member.name != cluster.current_primary
        and standing[member.name] not in CONTAINED
        and (member.writes or not isinstance(member.position, Known))
    )
