"""The types of an analysis, and helpers to read a member's evidence. Pure."""

from __future__ import annotations

from dataclasses import dataclass
from enum import StrEnum

from hasteward import Absent, Forbidden, Known, Unread, counted
from hasteward_vault.evidence import (
    AutopilotPeer,
    EmptyStore,
    Evidence,
    Illegible,
    MemberEvidence,
    Peer,
    Raft,
    Status,
)

#: a standby with more entries than this still to apply is lagging
LAG_ENTRIES = 1000
#: a peer without contact for longer than this is not counted as reached
CONTACT_SECONDS = 30.0


class Uncertainty(StrEnum):
    """Why no leader is proven."""

    INVENTORY = "inventory"
    NOT_INITIALIZED = "not_initialized"
    OTHER_STORAGE = "other_storage"
    NO_LEADER = "no_leader"
    LEADER_UNREAD = "leader_unread"
    STALE_LEADER = "stale_leader"
    TWO_LEADERS = "two_leaders"
    NO_QUORUM = "no_quorum"
    OTHER_CLUSTER = "other_cluster"
    MAY_RETURN = "may_return"


@dataclass(frozen=True, slots=True)
class Question:
    """An open question that leaves the leader unproven."""

    kind: Uncertainty
    text: str
    member: str = ""


@dataclass(frozen=True, slots=True)
class Quorum:
    """The majority. `reached` counts the voters that are proven to follow the leader."""

    voters: int
    reached: int

    @property
    def needed(self) -> int:
        """The number of voters that make a majority."""
        return self.voters // 2 + 1

    @property
    def spare(self) -> int:
        """How many more voters can be lost before writes stop; negative when the majority is lost."""
        return self.reached - self.needed

    def __str__(self) -> str:
        end = f"may lose {self.spare} more" if self.spare >= 0 else "the majority is lost"
        return f"{self.reached} of {counted(self.voters, 'voter')} reached, {self.needed} needed: {end}"


@dataclass(frozen=True, slots=True)
class PeerMatch:
    """A peer of the configuration and its member; `member` is empty when no pod belongs to it.

    `watched` is the leader's autopilot state for the peer; None if it is not known.
    """

    peer: Peer
    member: str
    watched: AutopilotPeer | None


def status_of(member: MemberEvidence | None) -> Status | None:
    """Return the member's server status, or None if there is no member or its status was not read."""
    return member.status.value if member is not None and isinstance(member.status, Known) else None


def raft_of(member: MemberEvidence | None) -> Raft | None:
    """Return the Raft configuration that the member reports, or None if it was not read."""
    return member.raft.value if member is not None and isinstance(member.raft, Known) else None


def crash_loops(member: MemberEvidence) -> bool:
    """Whether the member's server has crashed so often that another start is unlikely to help."""
    return isinstance(member.pod, Known) and member.pod.value.crash_loops


def is_removed(member: MemberEvidence | None) -> bool:
    """Whether the server says that it was removed from the cluster. It cannot be unsealed any more."""
    status = status_of(member)
    return status is not None and status.removed


def awaited_pod(member: MemberEvidence) -> str:
    """Return the pod that must be ready before the StatefulSet creates this member's; "" if there is none."""
    return member.not_recreated.awaited if member.not_recreated else ""


def is_held_back(member: MemberEvidence) -> bool:
    """Whether the member has no pod, and gets none until a pod before it is ready."""
    return isinstance(member.pod, Absent) and bool(awaited_pod(member))


def is_stranded(member: MemberEvidence) -> bool:
    """Whether the member is held back although it still has its volume. Known only while nobody leads."""
    return is_held_back(member) and isinstance(member.claim, Known)


def is_joining(member: MemberEvidence, leader: MemberEvidence | None) -> bool:
    """Whether the member has joined the proven `leader`, and waits for its data. It is sealed until then.

    Its files look like those of a server that has lost its store. But Raft does not start on these, so only a
    joining server listens on the cluster's port.
    """
    status, leader_status = status_of(member), status_of(leader)
    if status is None or leader_status is None or not isinstance(member.log, EmptyStore):
        return False
    return status.sealed and any(
        leader_status.leader_cluster_address.endswith(f":{port}") for port in member.ports
    )


def is_capturable(member: MemberEvidence) -> bool:
    """Whether a capture would save the member's data: it is on its volume, and within reach.

    It is within reach if the server answers and does not claim to lead, or if the files were read.
    """
    if member.deleted or not isinstance(member.pod, Known) or member.pod.value.terminating:
        return False
    status = status_of(member)
    if status is not None:
        return not status.active
    return isinstance(member.log, Illegible) or not isinstance(member.log, Unread)


def claims_to_lead(member: MemberEvidence) -> bool:
    """Whether the member's own status says that it leads. It may say so after it has lost its majority."""
    status = status_of(member)
    return status is not None and status.active


def leads(member: MemberEvidence) -> bool:
    """Whether the Raft configuration that the member reports names the member itself as the leader."""
    raft = raft_of(member)
    return raft is not None and any(peer.leader and is_peer(peer, member) for peer in raft.peers)


def is_peer(peer: Peer, member: MemberEvidence) -> bool:
    """Whether a peer of the configuration is this member: by id, host name or IP address."""
    host = peer.address.rsplit(":", 1)[0].strip("[]")
    address = member.pod.value.address if isinstance(member.pod, Known) else ""
    has_same_name = member.name in {peer.id, host.split(".")[0]}
    has_same_address = bool(address) and host == address
    return has_same_name or has_same_address


def lacks_token(evidence: Evidence) -> bool:
    """Whether a member that claims to lead answered "permission denied": the token or its policy is wrong."""
    return any(isinstance(member.raft, Forbidden) for member in evidence.members)
