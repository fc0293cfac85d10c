"""Chooses the least invasive remedy for a member, and names the data that only this member may have. Pure.

Raft guarantees that a proven leader has every acknowledged entry, so a peer of its cluster has nothing that
the leader lacks. A member that was removed from the peers may have such entries. Its data is captured before
it is overwritten.
"""

from __future__ import annotations

from dataclasses import dataclass, replace

from hasteward import Absent, Branch, Health, Known, Remediation, Unread
from hasteward_vault.analyse.leadership import PeerMatch, crash_loops, is_joining, is_removed, status_of
from hasteward_vault.evidence import Illegible, MemberEvidence, Status


@dataclass(frozen=True, slots=True)
class Remedy:
    """The remedy, its reason, and the data that would be lost (None: none that only this member has)."""

    remediation: Remediation
    reason: str
    branch: Branch | None = None


_NO_REMEDY_NEEDED = Remedy(Remediation.NONE, "")
_UNKNOWN_DATA = Branch("its data could not be compared with the leader's", None)


def remedy(
    member: MemberEvidence, peer_match: PeerMatch | None, leader: MemberEvidence | None, health: Health
) -> Remedy:
    """Return the least invasive remedy for a member. Without a proven `leader`, none is proposed.

    `peer_match` is the member's entry in the Raft configuration; None if it is not a peer.
    """
    if leader is None:
        return Remedy(Remediation.NONE, "", _UNKNOWN_DATA)
    if member is leader or health is Health.HEALTHY:
        return _NO_REMEDY_NEEDED
    # Only a person may give up files that could not be compared.
    if member.deleted:
        return _needs_person("its files were deleted, so a restart would lose its data")
    if isinstance(member.log, Illegible):
        return _illegible_remedy(member, leader)
    if crash_loops(member):
        return _needs_person("its server keeps crashing")
    match member.pod:
        case Absent():
            obstacle = member.not_recreated
            return _wait(obstacle.reason if obstacle else "its StatefulSet recreates its pod")
        case Unread():
            return _wait("its pod could not be read, so it is left alone")
        case Known(pod) if not pod.alive:
            cause = f" ({pod.reason})" if pod.reason else ""
            return _wait(f"the kubelet restarts its container{cause}")
        case Known():
            return _if_recreated(member, _running_remedy(member, peer_match, health))


def _if_recreated(member: MemberEvidence, proposal: Remedy) -> Remedy:
    """Put off a remedy that deletes the member's pod for as long as the pod would not come back."""
    obstacle = member.not_recreated
    if obstacle is None or proposal.remediation is Remediation.WAIT:
        return proposal
    reason = f"{proposal.reason}, but its pod would not be recreated: {obstacle.reason}"
    return replace(proposal, remediation=Remediation.WAIT, reason=reason)


def _wait(reason: str) -> Remedy:
    """Propose to wait, because the member may recover by itself. Its data is unknown until then."""
    return Remedy(Remediation.WAIT, reason, _UNKNOWN_DATA)


def _needs_person(reason: str) -> Remedy:
    return Remedy(Remediation.NONE, reason, _UNKNOWN_DATA)


def _illegible_remedy(member: MemberEvidence, leader: MemberEvidence) -> Remedy:
    if is_joining(member, leader):
        return _wait("it is copying the data from the leader")
    return _needs_person("its files give no position, so only you can decide to rebuild it")


def _running_remedy(member: MemberEvidence, peer_match: PeerMatch | None, health: Health) -> Remedy:
    """Return the remedy for an unhealthy member whose container runs.

    For an unreadable, empty or sealed server, the remedy is to wait, unless it can never be unsealed.
    """
    status = status_of(member)
    if status is None:
        return _wait("its server could not be read, so it is left alone")
    if is_removed(member):
        why = "it was removed from the cluster, and cannot be unsealed or rejoin with its data"
        return Remedy(Remediation.RESEED, why, Branch("its data from the time it was a peer", None))
    if not status.initialized:
        return Remedy(Remediation.WAIT, "it is empty and has to join the leader")
    if status.sealed:
        return _wait("it has to be unsealed")
    return _unsealed_remedy(status, peer_match, health)


def _unsealed_remedy(status: Status, peer_match: PeerMatch | None, health: Health) -> Remedy:
    """Return the remedy for an unsealed, unhealthy server.

    A server that is no longer a peer is reseeded, and a standby that does not follow is restarted.
    """
    own_data = Branch(f"up to entry {status.applied}, from the time it was a peer", None)
    if status.active:
        branch = own_data if peer_match is None else None
        return Remedy(Remediation.WAIT, "it still claims to lead, so it is left alone", branch)
    if peer_match is None:
        why = "it is not a peer of the cluster and does not rejoin by itself"
        return Remedy(Remediation.RESEED, why, own_data)
    match health:
        case Health.NOT_STREAMING:
            return Remedy(Remediation.RESTART, "its server runs, but does not follow the leader")
        case Health.LAGGING:
            return Remedy(Remediation.WAIT, "it is catching up with the leader")
        case Health.DOWN | Health.UNDETERMINABLE | Health.HEALTHY:
            return _wait("its state is unknown, so it is left alone")


def dead_peer(match: PeerMatch) -> Remedy:
    """Propose to remove a dead peer from the Raft configuration.

    Nothing is restarted: RESTART stands here for a repair that overwrites no data.
    """
    role = "counts as a voter" if match.peer.voter else "is named as a peer"
    return Remedy(
        Remediation.RESTART, f"it {role}, but has no pod; it is removed from the Raft configuration"
    )
