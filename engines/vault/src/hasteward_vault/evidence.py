"""The evidence of a cluster: frozen values. Each is a Reading, or part of one."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass

from hasteward import Absent, Forbidden, Known, NotRecreated, Reading, Unread

_NOT_READ = Unread("it was not read")
#: a server that has restarted this often is not expected to recover
_CRASH_LOOP = 3


@dataclass(frozen=True, slots=True)
class SetFacts:
    """The StatefulSet.

    `selector` selects its pods, `container` is the server's container, `data` its data folder, `claim` the
    name of the volume claim template for the data; empty when there is none. `first` is its lowest ordinal.
    Its pods are made with all `claim_templates`, the headless `service`, and the label of its `revision`.
    """

    name: str
    replicas: int
    selector: Mapping[str, str]
    container: str
    data: str
    claim: str = ""
    first: int = 0
    claim_templates: tuple[str, ...] = ()
    service: str = ""
    revision: str = ""


@dataclass(frozen=True, slots=True)
class PodFacts:
    """A member's pod as the API reports it. `reason` is the reason in its containerStatus."""

    phase: str
    terminating: bool
    running: bool
    reason: str
    restarts: int
    address: str
    uid: str

    @property
    def alive(self) -> bool:
        """Whether the server's container runs."""
        return self.running and not self.terminating

    @property
    def crashed(self) -> bool:
        """Whether the server has run and exited, and waits for the kubelet to start it again."""
        return self.restarts > 0 and not self.running and not self.terminating

    @property
    def crash_loops(self) -> bool:
        """Whether the server has crashed so often that another start is unlikely to help."""
        return self.crashed and self.restarts >= _CRASH_LOOP


@dataclass(frozen=True, slots=True)
class Status:
    """A server's status, which needs no token.

    `active` is the server's own claim to lead; a leader that lost its majority still makes it for a while.
    `active_since` changes with every new leadership. `committed` and `applied` are Raft indexes, None for a
    sealed server. `leader_address` is the leader's API. `removed`: Vault has noticed that this server was
    removed from the cluster, and refuses to unseal or join it with this data. OpenBao never says so.
    """

    initialized: bool
    sealed: bool
    version: str
    storage: str
    seal: str
    shares: int
    threshold: int
    cluster_id: str
    active: bool
    active_since: str
    leader_cluster_address: str
    committed: int | None
    applied: int | None
    leader_address: str = ""
    removed: bool = False


@dataclass(frozen=True, slots=True)
class Peer:
    """One server of the Raft configuration. `leader`: the answering server sees it as the leader."""

    id: str
    address: str
    voter: bool
    leader: bool


@dataclass(frozen=True, slots=True)
class AutopilotPeer:
    """A peer in the leader's autopilot state. `contact` is the seconds since the last contact."""

    id: str
    healthy: bool
    alive: bool
    contact: float | None
    term: int
    index: int
    version: str


@dataclass(frozen=True, slots=True)
class Lifetime:
    """The time to live of a token.

    `left` is the seconds until it expires, or None if it never does. `full` is the seconds it was created
    with. `at_most` is the seconds until its explicit maximum, which no renewal moves; None if it has none.
    """

    left: int | None
    full: int
    renewable: bool
    at_most: int | None = None

    @property
    def due(self) -> bool:
        """Whether the token should be renewed: it is renewable, and has used more than 1 % of its time.

        A renewal is a write to Raft, so a command that polls must not renew the token every time.
        """
        return self.renewable and self.left is not None and self.left < 0.99 * self.full


@dataclass(frozen=True, slots=True)
class InvalidToken(Forbidden):
    """A reading that failed because the token is invalid: it may not even look itself up."""


@dataclass(frozen=True, slots=True)
class SecretForbidden(Unread):
    """A reading that lacks only the permission to get the Secret with the token."""


NO_LIFETIME = Absent("no token is kept between commands")


@dataclass(frozen=True, slots=True)
class Raft:
    """The Raft configuration and autopilot state of a server that claims to lead. Needs a token.

    `watched` is the autopilot's view of each peer. `key_term` counts the rotations of the encryption key.
    """

    peers: tuple[Peer, ...]
    watched: Reading[tuple[AutopilotPeer, ...]]
    key_term: Reading[int]
    token: Reading[Lifetime] = NO_LIFETIME

    def watch(self, peer: str) -> AutopilotPeer | None:
        """Return the autopilot state of the peer with this id, or None if it is not known."""
        if not isinstance(self.watched, Known):
            return None
        return next((state for state in self.watched.value if state.id == peer), None)


@dataclass(frozen=True, slots=True)
class RaftLog:
    """The configuration that a server applied last, and its last entry's term and index, from its files."""

    peers: tuple[Peer, ...]
    term: int
    index: int

    @property
    def end(self) -> tuple[int, int]:
        """The end of the log; greater is later, as in a Raft election."""
        return self.term, self.index

    @property
    def voters(self) -> tuple[Peer, ...]:
        """The peers that vote."""
        return tuple(peer for peer in self.peers if peer.voter)


@dataclass(frozen=True, slots=True)
class Illegible(Unread):
    """Raft files that were listed and read, but give no position. Reading them again does not help."""


@dataclass(frozen=True, slots=True)
class EmptyStore(Illegible):
    """A log with entries beside a store without data: the store was lost, or the server is still joining."""


@dataclass(frozen=True, slots=True)
class NeedsHelper(Unread):
    """The files of a crashed server, which only a deep triage reads."""


@dataclass(frozen=True, slots=True)
class Volume:
    """The file system of the data folder, in bytes."""

    size: int
    free: int


@dataclass(frozen=True, slots=True)
class MemberEvidence:
    """One member; `ordinal` is the number at the end of its name.

    `raft` is read only from a member that claims to lead: a standby forwards the request to the leader. `log`
    comes from the member's files, and is Absent if they hold no data; beside a leader it is read only for a
    member that is not unsealed. `claim` is the volume that its PVC is bound to, read when no member leads and
    this one does not run. Without a PVC there is no data. `kept` are the files in which restores kept
    replaced data. `deleted` are the Raft files that its server has open, but that are gone from the volume.
    `has_peers_file` says that ``raft/peers.json`` was seen when `log` was read, and `ports` are the
    TCP ports on which its pod listened then. `not_recreated` says why its pod would not come back if it
    were deleted, or does not if it is missing.
    """

    name: str
    ordinal: int
    pod: Reading[PodFacts]
    status: Reading[Status]
    volume: Reading[Volume]
    raft: Reading[Raft]
    kept: tuple[str, ...] = ()
    log: Reading[RaftLog] = _NOT_READ
    claim: Reading[str] = _NOT_READ
    deleted: tuple[str, ...] = ()
    has_peers_file: bool = False
    ports: frozenset[int] = frozenset()
    not_recreated: NotRecreated | None = None


@dataclass(frozen=True, slots=True)
class Evidence:
    """All evidence of a cluster. `inventory` tells whether the pods could be listed."""

    stateful_set: SetFacts
    inventory: Reading[int]
    members: tuple[MemberEvidence, ...]

    @property
    def invalid_token(self) -> str:
        """The reason given by the first member that rejects the token as invalid; "" if none does."""
        for member in self.members:
            if isinstance(member.raft, InvalidToken):
                return member.raft.reason
        return ""

    def member(self, name: str) -> MemberEvidence | None:
        """Return the member with this name, or None."""
        return next((member for member in self.members if member.name == name), None)
