"""Conditions that resolve without a repair. Pure.

A member needs a repair only if it stays unhealthy while nothing else works on it. Jobs seed volumes,
primaries change and restart, and pods are replaced one by one; each time some member does not stream for a
moment. No member is repaired for that, whatever its log says.
"""

from __future__ import annotations

from hasteward import Absent, Known
from hasteward_cnpg.analyse.authority import cluster_of, follows, reference_of
from hasteward_cnpg.evidence import ClusterFacts, Evidence, MemberEvidence, PodFacts, ServerFacts, Trouble

#: time for a member to restart and stream before it counts as failed
SETTLE_SECONDS = 30.0
#: a standby retries its primary every five seconds
RECONNECT_SECONDS = 15.0
#: a switchover that takes longer is stuck
_SWITCH_SECONDS = 120.0
#: after hibernation the operator creates the pods one after the other, the primary's first
_WAKE_UP_SECONDS = 120.0
_FIRST_TIMELINE = 1
#: waiting reasons of a pod that is starting normally
_STARTING = frozenset({"", "ContainerCreating", "PodInitializing"})


def recovery_reason(member: MemberEvidence, cluster: ClusterFacts | None, primary: ServerFacts | None) -> str:
    """Why an unhealthy member may recover without a repair; "" if nothing suggests it."""
    if member.seeding:
        return member.seeding
    if isinstance(member.pod, Known) and member.pod.value.terminating:
        return "its pod is being replaced"
    paused = cluster is not None and cluster.reconciliation_off
    if isinstance(member.pod, Absent) and not isinstance(member.claim, Absent) and not paused:
        up = primary.uptime if primary is not None else None
        if up is not None and up < _WAKE_UP_SECONDS:
            return (
                f"the primary started {up:.0f} s ago, and the operator creates the pods one after the other"
            )
    return _cluster_change(cluster, primary) or _member_start(member)


def _cluster_change(cluster: ClusterFacts | None, primary: ServerFacts | None) -> str:
    """A recent change that affects every member."""
    if cluster is None:
        return ""
    if cluster.creating:
        return "the cluster is being created"
    if cluster.switching and cluster.target_age is not None and cluster.target_age < _SWITCH_SECONDS:
        return f"a switchover started {cluster.target_age:.0f} s ago"
    changed = cluster.primary_age
    promoted = primary is None or primary.timeline > _FIRST_TIMELINE
    if promoted and changed is not None and changed < SETTLE_SECONDS:
        return f"the primary changed {changed:.0f} s ago"
    if primary is not None and primary.uptime is not None and primary.uptime < RECONNECT_SECONDS:
        return f"the primary started {primary.uptime:.0f} s ago, and the standbys are reconnecting"
    return ""


def _member_start(member: MemberEvidence) -> str:
    """A recent start of this member."""
    if isinstance(member.server, Known):
        server = member.server.value
        if member.advancing:
            return "it replays WAL from the archive"
        if server.in_recovery and server.uptime is not None and server.uptime < SETTLE_SECONDS:
            return f"its server started {server.uptime:.0f} s ago"
        return ""
    started = Trouble.NO_LOGIN in member.troubles
    return _new_pod(member.pod.value) if isinstance(member.pod, Known) and not started else ""


def _new_pod(pod: PodFacts) -> str:
    """A pod or container that was just created."""
    if pod.phase == "Pending" and pod.reason in _STARTING and not pod.unplaced:
        young = pod.unready is not None and pod.unready < SETTLE_SECONDS
        return f"its pod was created {pod.unready:.0f} s ago" if young else ""
    if pod.age is not None and pod.age < SETTLE_SECONDS and pod.restarts <= 1:
        return f"its container started {pod.age:.0f} s ago"
    return ""


def in_transition(evidence: Evidence) -> tuple[MemberEvidence, ...]:
    """Members in a state that is normal for a moment: no pod yet, or a standby that reconnects.

    A second look a little later tells whether it lasts.
    """
    cluster, reference = cluster_of(evidence), reference_of(evidence)
    if cluster is None or reference is None or cluster.hibernated or cluster.reconciliation_off:
        return ()
    return tuple(member for member in evidence.members if _is_in_transition(member, cluster, reference))


def source_disconnected(member: MemberEvidence, cluster: ClusterFacts | None) -> bool:
    """Whether it is the designated primary of a replica cluster, and should stream but does not.

    The receiver of an idle source stays connected, so the age of the last transaction does not count.
    """
    if cluster is None or member.name != cluster.current_primary or not isinstance(member.server, Known):
        return False
    server = member.server.value
    streams = server.receiver is not None and server.receiver.status == "streaming"
    return cluster.source_streams and server.in_recovery and not streams


def _is_in_transition(member: MemberEvidence, cluster: ClusterFacts, reference: MemberEvidence) -> bool:
    if member.seeding or cluster.is_fenced(member.name) or member.troubles:
        return False
    if member is reference:
        return source_disconnected(member, cluster) and not member.advancing
    if not isinstance(member.server, Known):
        return isinstance(member.pod, Absent) and not isinstance(member.claim, Absent)
    server = member.server.value
    # without an uptime it may have been running for long
    not_streaming = server.in_recovery and server.uptime is not None and not follows(member, reference)
    return not_streaming and isinstance(reference.server, Known) and not member.advancing


def advanced(before: MemberEvidence | None, now: MemberEvidence) -> bool:
    """Whether a standby without a WAL receiver has replayed WAL between two looks."""
    if before is None or not isinstance(before.server, Known) or not isinstance(now.server, Known):
        return False
    was, is_ = before.server.value, now.server.value
    if was.replayed is None or is_.replayed is None or is_.receiver is not None:
        return False
    return before.advancing or is_.replayed > was.replayed
