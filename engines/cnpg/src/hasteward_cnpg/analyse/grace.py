"""Conditions that resolve without a repair. Pure.

A member needs a repair only if it stays unhealthy while nothing else works on it. Jobs seed volumes,
primaries change and restart, and pods are replaced one by one; each time some member does not stream for a
moment. No member is repaired for that, even if its log shows a known problem. Only files on which no server
can start end the grace, because waiting does not bring them back.
"""

from __future__ import annotations

import re

from hasteward import Absent, Known
from hasteward_cnpg.analyse.authority import cluster_of, follows, reference_of
from hasteward_cnpg.evidence.cluster import (
    ClusterFacts,
    Evidence,
    Incomplete,
    MemberEvidence,
    PodFacts,
    ServerFacts,
    Trouble,
)
from hasteward_cnpg.evidence.directory import Inaccessible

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
#: the instance manager or the server finds no data directory: ``open .../PG_VERSION: no such file``
_NO_DATA_DIRECTORY = re.compile(r"PG_VERSION.*(?:no such file|is missing)", re.IGNORECASE)


def recovery_reason(member: MemberEvidence, cluster: ClusterFacts | None, primary: ServerFacts | None) -> str:
    """Return why an unhealthy member may recover without a repair; "" if nothing suggests that it will."""
    if member.seeding:
        return member.seeding
    if isinstance(member.pod, Known) and member.pod.value.terminating:
        return "its pod is being replaced"
    if cannot_start(member):
        return ""
    paused = cluster is not None and cluster.reconciliation_off
    if isinstance(member.pod, Absent) and not isinstance(member.claim, Absent) and not paused:
        uptime = primary.uptime if primary is not None else None
        if uptime is not None and uptime < _WAKE_UP_SECONDS:
            return (
                f"the primary started {uptime:.0f} s ago,"
                " and the operator creates the pods one after the other"
            )
    return _recent_cluster_change(cluster, primary) or _recent_member_start(member)


def cannot_start(member: MemberEvidence) -> bool:
    """Return whether the member's files are such that no server starts on them, however long one waits."""
    if isinstance(member.server, Known):
        return False
    return (
        bool(member.damage)
        or isinstance(member.files, Incomplete | Inaccessible)
        or Trouble.NO_CONTROL in member.troubles
        or _NO_DATA_DIRECTORY.search(member.last_error) is not None
    )


def _recent_cluster_change(cluster: ClusterFacts | None, primary: ServerFacts | None) -> str:
    """Describe a recent change of the cluster that briefly disturbs every member; "" if there was none."""
    if cluster is None:
        return ""
    if cluster.creating:
        return "the cluster is being created"
    if cluster.switching and cluster.target_age is not None and cluster.target_age < _SWITCH_SECONDS:
        return f"a switchover started {cluster.target_age:.0f} s ago"
    primary_age = cluster.primary_age
    # A primary on the first timeline was never promoted: it is new only because the cluster is.
    may_be_promoted = primary is None or primary.timeline > _FIRST_TIMELINE
    if may_be_promoted and primary_age is not None and primary_age < SETTLE_SECONDS:
        return f"the primary changed {primary_age:.0f} s ago"
    if primary is not None and primary.uptime is not None and primary.uptime < RECONNECT_SECONDS:
        return f"the primary started {primary.uptime:.0f} s ago, and the standbys are reconnecting"
    return ""


def _recent_member_start(member: MemberEvidence) -> str:
    """Return evidence that the member has just started or is still catching up; "" if there is none."""
    if isinstance(member.server, Known):
        server = member.server.value
        if member.advancing:
            return "it replays WAL from the archive"
        if server.in_recovery and server.uptime is not None and server.uptime < SETTLE_SECONDS:
            return f"its server started {server.uptime:.0f} s ago"
        return ""
    # A server whose logins fail on damaged files is already up, so waiting does not help.
    has_finished_starting = Trouble.NO_LOGIN in member.troubles
    return (
        _recent_pod_start(member.pod.value)
        if isinstance(member.pod, Known) and not has_finished_starting
        else ""
    )


def _recent_pod_start(pod: PodFacts) -> str:
    """Return evidence that the pod or its container is too new to count as failed; "" if there is none."""
    if pod.phase == "Pending" and pod.reason in _STARTING and not pod.unplaced:
        young = pod.unready is not None and pod.unready < SETTLE_SECONDS
        return f"its pod was created {pod.unready:.0f} s ago" if young else ""
    if pod.age is not None and pod.age < SETTLE_SECONDS and pod.restarts <= 1:
        return f"its container started {pod.age:.0f} s ago"
    return ""


def members_in_transition(evidence: Evidence) -> tuple[MemberEvidence, ...]:
    """Return the members in a state that is normal for a moment: no pod yet, or a standby that reconnects.

    Reading them again a little later shows whether the state lasts.
    """
    cluster = cluster_of(evidence)
    reference = reference_of(evidence)
    if cluster is None or reference is None or cluster.hibernated or cluster.reconciliation_off:
        return ()
    return tuple(member for member in evidence.members if _is_in_transition(member, cluster, reference))


def is_source_disconnected(member: MemberEvidence, cluster: ClusterFacts | None) -> bool:
    """Return whether the member is a replica cluster's designated primary that should stream but does not.

    The WAL receiver stays connected to an idle source, so the age of the last transaction does not count.
    """
    if cluster is None or member.name != cluster.current_primary or not isinstance(member.server, Known):
        return False
    server = member.server.value
    streams = server.receiver is not None and server.receiver.status == "streaming"
    return cluster.source_streams and server.in_recovery and not streams


def _is_in_transition(member: MemberEvidence, cluster: ClusterFacts, reference: MemberEvidence) -> bool:
    """Return whether the member lacks its pod or does not stream, in a way that may end by itself soon.

    That is not so if a cause is known: it is being seeded, is fenced, has errors in its log, or replays WAL
    from the archive (`advancing`). `reference` is the named primary, which streams only in a replica cluster.
    """
    if member.seeding or cluster.is_fenced(member.name) or member.troubles:
        return False
    if member is reference:
        return is_source_disconnected(member, cluster) and not member.advancing
    if not isinstance(member.server, Known):
        return isinstance(member.pod, Absent) and not isinstance(member.claim, Absent)
    server = member.server.value
    # without an uptime it may have been running for long
    not_streaming = server.in_recovery and server.uptime is not None and not follows(member, reference)
    return not_streaming and isinstance(reference.server, Known) and not member.advancing


def has_advanced(before: MemberEvidence | None, now: MemberEvidence) -> bool:
    """Return whether a standby without a WAL receiver has replayed WAL between two readings, or earlier.

    Such a standby is catching up from the archive, and needs no repair although it does not stream.
    """
    if before is None or not isinstance(before.server, Known) or not isinstance(now.server, Known):
        return False
    earlier = before.server.value
    current = now.server.value
    if earlier.replayed is None or current.replayed is None or current.receiver is not None:
        return False
    return before.advancing or current.replayed > earlier.replayed
