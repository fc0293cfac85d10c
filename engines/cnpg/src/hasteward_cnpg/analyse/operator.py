"""Detects an inactive operator, and predicts what the operator does with fenced members. Pure."""

from __future__ import annotations

from collections.abc import Mapping

from hasteward import Absent, Known
from hasteward_cnpg.analyse.authority import CONTAINED, Standing, cluster_of
from hasteward_cnpg.analyse.grace import SETTLE_SECONDS
from hasteward_cnpg.evidence.cluster import Evidence, MemberEvidence

#: how an instance manager ends if no WAL segment fits on its volume
_NO_SPACE = 4


def operator_inactive(evidence: Evidence) -> str:
    """Return evidence that the operator does not reconcile the Cluster; "" if there is none.

    The operator's own namespace is usually not readable for hasteward. But the operator updates the Cluster's
    status within seconds, so a status that stays outdated shows that it does not run.
    """
    cluster = cluster_of(evidence)
    if cluster is None or cluster.reconciliation_off or cluster.hibernated:
        return ""
    for member in evidence.members:
        why = _why_unhealthy(member) if member.name in cluster.reported_ready else ""
        if why:
            return f"the Cluster's status still lists {member.name} as healthy, but {why}"
    return ""


def _why_unhealthy(member: MemberEvidence) -> str:
    """Return evidence that the member has no pod, or has been unready for some time; "" if there is none."""
    match member.pod:
        case Absent():
            return "it has no pod"
        case Known(pod) if not pod.ready and pod.unready is not None and pod.unready > SETTLE_SECONDS:
            return f"it has not been ready for {pod.unready:.0f} s"
        case _:
            return ""


def blocking_fences(evidence: Evidence, name: str) -> tuple[str, ...]:
    """Return the other fenced members that keep the operator from creating a pod for the member `name`.

    The operator creates no pod until the existing pods are ready, which a fenced pod is not.
    """
    cluster = cluster_of(evidence)
    # An operator version that fences `diverged` replicas by itself does not wait for fenced pods.
    if cluster is None or cluster.diverged:
        return ()
    with_pod = [member.name for member in evidence.members if isinstance(member.pod, Known)]
    return tuple(other for other in with_pod if other != name and cluster.is_fenced(other))


def why_holds_up_pods(member: MemberEvidence) -> str:
    """Return the state in which the member's pod keeps the operator from creating any pod; "" if it does not.

    The operator waits for a pod that is pending or being deleted, and halts for one whose volume is full.
    """
    if not isinstance(member.pod, Known) or member.seeding:
        return ""
    pod = member.pod.value
    if not pod.ready and pod.last_exit_status == _NO_SPACE:
        return "is out of disk space"
    if (pod.unready or 0) <= SETTLE_SECONDS:
        return ""
    if pod.terminating:
        return "is stuck in its deletion"
    return "is Pending" if pod.phase == "Pending" else ""


def rewound_at_start(evidence: Evidence, standing: Mapping[str, Standing], fenced: str) -> tuple[str, ...]:
    """Return the members that may lose commits of their own when the fence of the member `fenced` is lifted.

    The operator rewinds a former primary as it starts, and an unreadable member may be one. That is harmless
    only if the primary has all its commits (`CONTAINED`). A fence of ``*`` can only be lifted for all
    members.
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
