"""Assesses each member: its health, and the least invasive remedy. Pure."""

from __future__ import annotations

from dataclasses import replace
from typing import Any, NamedTuple

from hasteward import (
    Absent,
    Assessment,
    Branch,
    Health,
    Known,
    Reading,
    Remediation,
    Unread,
    counted,
    size,
)
from hasteward_vault.analyse.leadership import PeerMatch, is_joining, status_of
from hasteward_vault.analyse.remedies import Remedy, dead_peer, remedy
from hasteward_vault.analyse.survival import Survivor
from hasteward_vault.evidence import Illegible, MemberEvidence, PodFacts, Status


class Judgement(NamedTuple):
    """A member's health, the evidence for it, and what could not be found out."""

    health: Health
    evidence: tuple[str, ...] = ()
    missing: tuple[str, ...] = ()


def assess(
    member: MemberEvidence,
    peers: tuple[PeerMatch, ...],
    leader: MemberEvidence | None,
    lag_entries: int,
) -> Assessment:
    """Assess one member against the proven leader. `leader` is None when no leader is proven."""
    peer_match = next((match for match in peers if match.member == member.name), None)
    health, health_evidence, missing = _health(
        member, peer_match, leader, peers_known=bool(peers), lag_entries=lag_entries
    )
    proposal = remedy(member, peer_match, leader, health)
    return Assessment(
        member=member.name,
        role=_role(member, peer_match, leader),
        health=health,
        evidence=(
            *_describe_pod(member.pod),
            *_describe_files(member, leader),
            *health_evidence,
            *_describe_free_space(member),
        ),
        missing=missing,
        details=_details(member, peer_match, leader),
        ordinal=member.ordinal,
        remediation=proposal.remediation,
        reason=proposal.reason,
        branch=proposal.branch,
    )


def with_bootstrap(assessment: Assessment, survivor: Survivor | None) -> Assessment:
    """Return the assessment with a bootstrap as its remedy.

    `survivor` is None if the member may not bootstrap the cluster; the assessment is then unchanged.
    """
    if survivor is None:
        return assessment
    log_end = f"entry {survivor.log.index} of term {survivor.log.term}"
    return replace(
        assessment,
        remediation=Remediation.BOOTSTRAP,
        reason=f"its Raft log ends at {log_end}; no remaining member has a later entry",
        branch=Branch(f"its data and its log, up to {log_end}", None),
    )


def assess_dead(match: PeerMatch) -> Assessment:
    """Assess a peer that has no pod, as a member that is down."""
    proposal: Remedy = dead_peer(match)
    seconds = match.watched.contact if match.watched is not None else None
    last_contact = f"last contact {seconds:.0f} s ago" if seconds is not None else "no contact so far"
    id_suffix = match.peer.id.rpartition("-")[2]
    return Assessment(
        member=match.peer.id,
        role="dead peer",
        health=Health.DOWN,
        evidence=(f"the Raft configuration names it at {match.peer.address}", last_contact),
        details={"voter": match.peer.voter},
        ordinal=int(id_suffix) if id_suffix.isdigit() else None,
        remediation=proposal.remediation,
        reason=proposal.reason,
    )


def _role(member: MemberEvidence, peer_match: PeerMatch | None, leader: MemberEvidence | None) -> str:
    """Return the member's role as triage shows it. `leader` is the proven leader, if there is one."""
    status = status_of(member)
    if status is None:
        return "unknown"
    if status.removed:
        return "removed"
    if status.sealed and not status.initialized:
        return "not initialized"
    if status.sealed:
        # An empty server calls itself initialized as soon as it has asked the leader to join.
        return "empty" if isinstance(member.log, Absent) else "sealed"
    if member is leader:
        return "leader"
    if status.active:
        return "claims to lead"
    return "non-voter" if peer_match is not None and not peer_match.peer.voter else "standby"


def _describe_pod(pod: Reading[PodFacts]) -> list[str]:
    """Describe the state of the pod, as lines of evidence."""
    match pod:
        case Known(facts):
            state = "runs" if facts.running else "does not run"
            reason = f" ({facts.reason})" if facts.reason else ""
            lines = [
                f"pod {facts.phase}, its container {state}{reason}, {counted(facts.restarts, 'restart')}"
            ]
            return [*lines, "the pod is being deleted"] if facts.terminating else lines
        case Absent(proof):
            return [proof]
        case Unread():
            return []


def _describe_files(member: MemberEvidence, leader: MemberEvidence | None) -> list[str]:
    """Describe what is wrong with the member's Raft files, as lines of evidence."""
    if member.deleted:
        return [f"its server has deleted files open: {', '.join(member.deleted)}"]
    if is_joining(member, leader):
        return ["it has joined, and has no data yet"]
    match member.log:
        case Absent(proof):
            return [proof]
        case Illegible(reason):
            return [f"its files give no position ({reason})"]
        case Known() | Unread():
            return []


def _health(
    member: MemberEvidence,
    peer_match: PeerMatch | None,
    leader: MemberEvidence | None,
    *,
    peers_known: bool,
    lag_entries: int,
) -> Judgement:
    """Judge a member's health by its pod, and by its server if the pod runs.

    `peer_match` is its entry in the Raft configuration, and `peers_known` says whether that configuration was
    read. `leader` is the proven leader, if there is one.
    """
    match member.pod:
        case Absent():
            return Judgement(Health.DOWN)
        case Known(facts) if not facts.alive:
            return Judgement(Health.DOWN)
        case Unread(reason):
            return Judgement(Health.UNDETERMINABLE, missing=(reason,))
        case Known():
            return _server_health(
                member, peer_match, leader, peers_known=peers_known, lag_entries=lag_entries
            )


def _server_health(
    member: MemberEvidence,
    peer_match: PeerMatch | None,
    leader: MemberEvidence | None,
    *,
    peers_known: bool,
    lag_entries: int,
) -> Judgement:
    """Judge the health of a running server. An empty or sealed server counts as down."""
    match member.status:
        case Absent(reason) | Unread(reason):
            return Judgement(Health.UNDETERMINABLE, missing=(reason,))
        case Known(status) if status.removed:
            return Judgement(Health.DOWN, ("it says that it was removed from the cluster",))
        case Known(status) if not status.initialized:
            return Judgement(
                Health.DOWN, ("it is not initialized: it has no data and has joined no cluster",)
            )
        case Known(status) if status.sealed:
            return Judgement(Health.DOWN, (f"it is sealed ({_describe_seal(status)})",))
        case Known(status):
            return _unsealed_health(
                member, status, peer_match, leader, peers_known=peers_known, lag_entries=lag_entries
            )


def _describe_seal(status: Status) -> str:
    return f"{status.seal}, {status.threshold} of {status.shares} keys"


def _unsealed_health(
    member: MemberEvidence,
    status: Status,
    peer_match: PeerMatch | None,
    leader: MemberEvidence | None,
    *,
    peers_known: bool,
    lag_entries: int,
) -> Judgement:
    """Judge an unsealed server: it is healthy if it leads, or follows at most `lag_entries` behind."""
    evidence: tuple[str, ...] = (f"unsealed, version {status.version}, applied entry {status.applied}",)
    if member is leader:
        return Judgement(Health.HEALTHY, (*evidence, "it leads"))
    if leader is None:
        return Judgement(Health.UNDETERMINABLE, evidence, missing=("which member leads",))
    leader_status = status_of(leader)
    obstacle = _why_not_following(status, leader_status, peers_known=peers_known, peer_match=peer_match)
    if obstacle:
        return Judgement(Health.NOT_STREAMING, (*evidence, obstacle))
    lag = _entries_behind(status, leader_status)
    if lag is None:
        return Judgement(Health.UNDETERMINABLE, evidence, missing=("its lag",))
    evidence += (f"{lag} {'entry' if lag == 1 else 'entries'} behind the leader",)
    if peer_match is not None and not peer_match.peer.voter:
        evidence += ("it has no vote",)
    health = Health.LAGGING if lag > lag_entries else Health.HEALTHY
    return Judgement(health, evidence)


def _entries_behind(status: Status, leader: Status | None) -> int | None:
    """Return how many of the leader's committed entries a server has yet to apply; None if unknown."""
    if status.applied is None or leader is None or leader.committed is None:
        return None
    return max(0, leader.committed - status.applied)


def _why_not_following(
    status: Status, leader: Status | None, *, peers_known: bool, peer_match: PeerMatch | None
) -> str:
    """Return why an unsealed member does not replicate from the leader, or "" if it does.

    `peer_match` is its entry in the Raft configuration. A missing entry counts only if that configuration was
    read (`peers_known`).
    """
    if peers_known and peer_match is None:
        return "it is not a peer of the cluster"
    if leader is None or leader.leader_cluster_address != status.leader_cluster_address:
        return f"it follows {status.leader_cluster_address or 'no leader'}"
    return ""


def _describe_free_space(member: MemberEvidence) -> list[str]:
    match member.volume:
        case Known(volume):
            return [f"{size(volume.free)} of {size(volume.size)} free on its volume"]
        case Absent() | Unread():
            return []


def _details(
    member: MemberEvidence, peer_match: PeerMatch | None, leader: MemberEvidence | None
) -> dict[str, Any]:
    """Build the JSON details of a member's assessment. A value that is unknown is null."""
    status = status_of(member)
    volume = member.volume.value if isinstance(member.volume, Known) else None
    details: dict[str, Any] = {
        "running": member.pod.value.running if isinstance(member.pod, Known) else None,
        "voter": peer_match.peer.voter if peer_match is not None else None,
        "volumeBytes": volume.size if volume else None,
        "volumeFreeBytes": volume.free if volume else None,
    }
    if status is None:
        return details
    lag = _entries_behind(status, status_of(leader))
    return details | {
        "sealed": status.sealed,
        "initialized": status.initialized,
        "serverVersion": status.version,
        "clusterId": status.cluster_id or None,
        "committedIndex": status.committed,
        "appliedIndex": status.applied,
        "lagEntries": lag,
        "autopilotHealthy": peer_match.watched.healthy
        if peer_match is not None and peer_match.watched
        else None,
    }
