"""Decides whether a majority is lost for good, and which remaining member has the latest data. Pure.

A voter is lost when it is proven to have no data: its server runs and is empty, or it does not run and its
volume claim does not exist. A voter that is only down may return with acknowledged entries that no other
member has, so while there is one, the majority does not count as lost.

The voters are those of the configuration that the survivors applied last. Logs are compared as Raft does in
an election: the later last term wins, then the longer log.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass

from hasteward import Absent, Known, Unread
from hasteward_vault.analyse.verdict import Question, Uncertainty, is_peer, status_of
from hasteward_vault.evidence import Evidence, MemberEvidence, Peer, RaftLog
from hasteward_vault.facts.formatting import counted

_WITHOUT_LEADER = {Uncertainty.NO_LEADER, Uncertainty.STALE_LEADER}


@dataclass(frozen=True, slots=True)
class Survivor:
    """A running server with data: its log, and its entry in the Raft configuration (None: not a peer)."""

    name: str
    log: RaftLog
    peer: Peer | None


@dataclass(frozen=True, slots=True)
class Survival:
    """The remaining data. `survivors` are the running servers whose logs were read, the latest log first.

    `gone` says why the other members are lost. `open` are the members that may still have data.
    """

    voters: int
    survivors: tuple[Survivor, ...]
    gone: tuple[str, ...]
    open: tuple[Question, ...]

    @property
    def short(self) -> bool:
        """Whether the survivors alone are too few for a majority."""
        votes = sum(one.peer is not None and one.peer.voter for one in self.survivors)
        return votes < self.voters // 2 + 1

    @property
    def lost(self) -> bool:
        """Whether the majority is proven to be lost for good."""
        return self.short and not self.open

    @property
    def fit(self) -> tuple[Survivor, ...]:
        """The survivors with the latest log that are peers of the configuration."""
        end = self.survivors[0].log.end
        return tuple(one for one in self.survivors if one.log.end == end and one.peer is not None)

    @property
    def text(self) -> str:
        """The finding as a sentence."""
        left = ", ".join(
            f"{one.name} up to entry {one.log.index} of term {one.log.term}" for one in self.survivors
        )
        return (
            f"a majority of the {counted(self.voters, 'voter')} is lost for good: {'; '.join(self.gone)};"
            f" remaining: {left}"
        )


def survival(evidence: Evidence, questions: tuple[Question, ...]) -> Survival | None:
    """The remaining data when no member leads. None if another question is open, or no log was read."""
    if not questions or not {question.kind for question in questions} <= _WITHOUT_LEADER:
        return None
    logs = [
        (member, member.log.value)
        for member in evidence.members
        if isinstance(member.log, Known) and _has_data(member)
    ]
    if not logs:
        return None
    newest = max(logs, key=lambda row: row[1].end)[1]
    survivors = sorted(
        (Survivor(member.name, log, _peer(newest, member)) for member, log in logs),
        key=lambda one: (one.log.end, one.name),
        reverse=True,
    )
    gone, unsure = [], list(_outside(evidence, newest))
    named = {one.name for one in survivors}
    # also one that is no peer may have data: it was removed, or has joined after this configuration
    for member in (one for one in evidence.members if one.name not in named):
        match _remaining_data(member):
            case Absent(proof):
                gone.append(proof)
            case Unread(text):
                unsure.append(Question(Uncertainty.MAY_RETURN, text, member.name))
    found = Survival(len(newest.voters), tuple(survivors), tuple(gone), tuple(unsure))
    return found if found.fit else None


def _has_data(member: MemberEvidence) -> bool:
    status = status_of(member)
    return status is not None and status.initialized


def _peer(log: RaftLog, member: MemberEvidence) -> Peer | None:
    return next((peer for peer in log.peers if is_peer(peer, member)), None)


def _outside(evidence: Evidence, newest: RaftLog) -> Iterator[Question]:
    for peer in newest.peers:
        if not any(is_peer(peer, member) for member in evidence.members):
            text = f"peer {peer.id} at {peer.address} is not a pod of the StatefulSet and may be healthy"
            yield Question(Uncertainty.MAY_RETURN, text)


def _remaining_data(member: MemberEvidence) -> Absent | Unread:
    """What a member that is no survivor may still have. Absent when it is proven to have no data."""
    match member.pod:
        case Known(pod) if pod.alive:
            status = status_of(member)
            if status is not None and not status.initialized:
                return Absent(f"{member.name} is empty")
            why = member.log.reason if isinstance(member.log, Unread) else "its server did not answer"
            return Unread(f"{member.name} runs, but its data could not be read ({why})")
        case Known() | Absent():
            return _data_on_volume(member)
        case Unread(reason):
            return Unread(f"{member.name} could not be read ({reason})")


def _data_on_volume(member: MemberEvidence) -> Absent | Unread:
    match member.claim:
        case Absent(proof):
            return Absent(f"{member.name} does not run, and {proof}")
        case Known(volume):
            left = f"{member.name} does not run, but its data still exists (volume {volume})"
            more = (
                "it may have the latest data: start it again; it counts as lost only without its volume claim"
            )
            return Unread(f"{left}; {more}")
        case Unread(reason):
            return Unread(
                f"{member.name} does not run, and whether its data still exists is unknown ({reason})"
            )


__all__ = ["Survival", "Survivor", "survival"]
