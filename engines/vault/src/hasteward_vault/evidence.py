"""The evidence of a cluster: frozen values. Each is a Reading, or part of one."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass

from hasteward import Absent, Forbidden, Known, Reading, Unread

_NOT_READ = Unread("it was not read")


@dataclass(frozen=True, slots=True)
class SetFacts:
    """The StatefulSet.

    `selector` selects its pods, `container` is the server's container, `data` its data folder, `claim` the
    name of the volume claim template for the data; empty when there is none.
    """

    name: str
    replicas: int
    selector: Mapping[str, str]
    container: str
    data: str
    claim: str = ""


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


@dataclass(frozen=True, slots=True)
class Status:
    """A server's status, which needs no token.

    `active` is the server's own claim to lead; a leader that lost its majority still makes it for a while.
    `active_since` changes with every new leadership. `committed` and `applied` are Raft indexes, None for a
    sealed server.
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


@dataclass(frozen=True, slots=True)
class Peer:
    """One server of the Raft configuration. `leader`: the answering server sees it as the leader."""

    id: str
    address: str
    voter: bool
    leader: bool


@dataclass(frozen=True, slots=True)
class Watched:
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
    """The seconds that a token has `left`, None if it never expires, and those that it began with."""

    left: int | None
    full: int
    renewable: bool

    @property
    def due(self) -> bool:
        """Whether to renew it. That is a write to Raft, so a command that polls does not do it each time."""
        return self.renewable and self.left is not None and self.left < 0.99 * self.full


@dataclass(frozen=True, slots=True)
class InvalidToken(Forbidden):
    """Not read because the server does not even let the token look itself up."""


NO_LIFETIME = Absent("no token is kept between commands")


@dataclass(frozen=True, slots=True)
class Raft:
    """The Raft configuration and autopilot state of a server that claims to lead. Needs a token."""

    peers: tuple[Peer, ...]
    watched: Reading[tuple[Watched, ...]]
    key_term: Reading[int]
    token: Reading[Lifetime] = NO_LIFETIME

    def watch(self, peer: str) -> Watched | None:
        """The autopilot state of a peer."""
        rows = self.watched.value if isinstance(self.watched, Known) else ()
        return next((row for row in rows if row.id == peer), None)


@dataclass(frozen=True, slots=True)
class RaftLog:
    """Read from a server's files: the last configuration it applied, and the term and index of its last
    entry.
    """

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
class Volume:
    """The file system of the data folder, in bytes."""

    size: int
    free: int


@dataclass(frozen=True, slots=True)
class MemberEvidence:
    """One member; `ordinal` is the number at the end of its name.

    `raft` is read only from a member that claims to lead: a standby forwards the request to the leader. `log`
    and `claim` are read only when no member leads: `log` from the files of a running server, `claim` (the
    volume its claim is bound to) for a member that does not run. Without a claim there is no data. `kept` are
    the files in which restores kept replaced data.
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


@dataclass(frozen=True, slots=True)
class Evidence:
    """All evidence of a cluster. `inventory` tells whether the pods could be listed."""

    stateful_set: SetFacts
    inventory: Reading[int]
    members: tuple[MemberEvidence, ...]

    @property
    def invalid_token(self) -> str:
        """Why a member that claims to lead does not know the token; "" if none says so."""
        return next((one.raft.reason for one in self.members if isinstance(one.raft, InvalidToken)), "")

    def member(self, name: str) -> MemberEvidence | None:
        """The member with this name."""
        return next((member for member in self.members if member.name == name), None)
