"""Decides whether a majority is lost for good, and which remaining member has the latest data. Pure.

A voter is lost when it is proven to have no data: its files hold none, or it does not run and its volume
claim does not exist. It also counts as lost if its files were read and give no position; a bootstrap captures
them first. A voter that is only down, or whose files could not be read, may return with acknowledged entries
that no other member has, so while there is one, the majority does not count as lost.

The voters are those of the configuration that the survivors applied last. Logs are compared as Raft does in
an election: the later last term wins, then the longer log.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass

from hasteward import Absent, Known, Unread, counted, why_not
from hasteward_vault.analyse.leadership import Question, Uncertainty, is_peer, is_removed, status_of
from hasteward_vault.evidence import Evidence, Illegible, MemberEvidence, Peer, RaftLog

_WITHOUT_LEADER = {Uncertainty.NO_LEADER, Uncertainty.STALE_LEADER}


@dataclass(frozen=True, slots=True)
class Survivor:
    """A running server with data: its log, and its entry in the Raft configuration (None: not a peer)."""

    name: str
    log: RaftLog
    peer: Peer | None
    #: it is sealed, and has a ``raft/peers.json`` that it applies when it is unsealed
    is_prepared: bool = False


@dataclass(frozen=True, slots=True)
class Survival:
    """The remaining data. `survivors` are the running servers whose logs were read, the latest log first.

    `gone` says why the other members are lost. `open` are the members that may still have data. `illegible`
    names the lost members that have files, although these give no position.
    """

    voters: int
    survivors: tuple[Survivor, ...]
    gone: tuple[str, ...]
    open: tuple[Question, ...]
    illegible: tuple[str, ...] = ()

    @property
    def short(self) -> bool:
        """Whether the survivors alone are too few for a majority."""
        votes = sum(survivor.peer is not None and survivor.peer.voter for survivor in self.survivors)
        return votes < self.voters // 2 + 1

    @property
    def lost(self) -> bool:
        """Whether the majority is lost for good: too few members survive, and no other may have data."""
        return self.short and not self.open

    @property
    def fit(self) -> tuple[Survivor, ...]:
        """The survivors that could bootstrap the cluster: they are peers, and have the latest log.

        If one of them is about to do so, no other is fit, because the two would form two clusters.
        """
        latest_end = self.survivors[0].log.end
        latest = tuple(
            survivor
            for survivor in self.survivors
            if survivor.log.end == latest_end and survivor.peer is not None
        )
        return tuple(survivor for survivor in latest if survivor.is_prepared) or latest

    @property
    def text(self) -> str:
        """A sentence that says why the majority is lost, and how far each survivor's log reaches."""
        remaining = ", ".join(
            f"{survivor.name} up to entry {survivor.log.index} of term {survivor.log.term}"
            for survivor in self.survivors
        )
        return (
            f"a majority of the {counted(self.voters, 'voter')} is lost for good: {'; '.join(self.gone)};"
            f" remaining: {remaining}"
        )


def survival(evidence: Evidence, questions: tuple[Question, ...]) -> Survival | None:
    """Work out which members still have data when no member leads, and which are lost.

    The result decides whether the cluster may be bootstrapped from one member. `questions` are the reasons
    why no leader is proven. Returns None if there is a leader, if more is in doubt than a missing or stale
    leader, if no log was read, or if the latest log does not belong to a peer.
    """
    if not questions or any(question.kind not in _WITHOUT_LEADER for question in questions):
        return None
    logs = _survivors_logs(evidence)
    if not logs:
        return None
    newest = max((log for _, log in logs), key=lambda log: log.end)
    survivors = [
        Survivor(member.name, log, _peer_of(newest, member), _is_prepared(member)) for member, log in logs
    ]
    survivors.sort(key=lambda survivor: (survivor.log.end, survivor.name), reverse=True)
    survivor_names = {survivor.name for survivor in survivors}
    # A member that is not a peer may have data too: it was removed, or joined after this configuration.
    others = [member for member in evidence.members if member.name not in survivor_names]
    gone = []
    illegible = []
    may_return = list(_external_peer_questions(evidence, newest))
    for member in others:
        match _remaining_data(member):
            case Absent(proof):
                gone.append(proof)
            case Illegible(text):
                gone.append(text)
                illegible.append(member.name)
            case Unread(text):
                may_return.append(Question(Uncertainty.MAY_RETURN, text, member.name))
    remaining = Survival(
        len(newest.voters), tuple(survivors), tuple(gone), tuple(may_return), tuple(illegible)
    )
    return remaining if remaining.fit else None


def bootstrap_candidate(remaining: Survival | None, name: str) -> Survivor | None:
    """Return the survivor `name` if it may bootstrap the cluster, otherwise None.

    It may if the majority is lost for good, and it is a peer with the latest log.
    """
    if remaining is None or not remaining.lost:
        return None
    return next((survivor for survivor in remaining.fit if survivor.name == name), None)


def total_loss(evidence: Evidence) -> tuple[str, ...]:
    """Return why each member is lost, if all are and some still have damaged files; otherwise nothing."""
    if _survivors_logs(evidence):
        return ()
    remains = [_remaining_data(member) for member in evidence.members]
    all_lost = all(isinstance(data, Absent | Illegible) for data in remains)
    has_damage = any(isinstance(data, Illegible) for data in remains)
    return tuple(map(why_not, remains)) if all_lost and has_damage else ()


def _survivors_logs(evidence: Evidence) -> list[tuple[MemberEvidence, RaftLog]]:
    return [
        (member, member.log.value)
        for member in evidence.members
        if isinstance(member.log, Known) and _has_data(member)
    ]


def _has_data(member: MemberEvidence) -> bool:
    status = status_of(member)
    return status is not None and status.initialized


def _is_prepared(member: MemberEvidence) -> bool:
    status = status_of(member)
    return member.has_peers_file and status is not None and status.sealed


def _peer_of(log: RaftLog, member: MemberEvidence) -> Peer | None:
    """Return the member's entry in the Raft configuration of `log`, or None if it is not a peer.

    A log may still list a server that knows of its removal, and so can neither vote nor bootstrap.
    """
    if is_removed(member):
        return None
    return next((peer for peer in log.peers if is_peer(peer, member)), None)


def _external_peer_questions(evidence: Evidence, newest: RaftLog) -> Iterator[Question]:
    """Yield a question for each peer outside the StatefulSet: it cannot be read, and may still have data."""
    for peer in newest.peers:
        if not any(is_peer(peer, member) for member in evidence.members):
            text = f"peer {peer.id} at {peer.address} is not a pod of the StatefulSet and may be healthy"
            yield Question(Uncertainty.MAY_RETURN, text)


def _remaining_data(member: MemberEvidence) -> Absent | Unread:
    """Decide whether a member that is not among the survivors may still have data.

    Returns Absent with the proof that it has none, Illegible if its files give no position, or Unread with
    the reason why it may have some.
    """
    match member.pod:
        case Known(pod) if pod.alive:
            # What a server holds in memory or in deleted files shows only in its own answer.
            if status_of(member) is None:
                return Unread(f"{member.name} runs, but its server did not answer")
            if isinstance(member.log, Known):
                return Illegible(f"{member.name} has a Raft log, but is not initialized")
            unread = Unread(f"{member.name} runs, but its data could not be read ({why_not(member.log)})")
            return _lost_files(member) or unread
        case Known() | Absent():
            return _lost_files(member) or _data_on_volume(member)
        case Unread(reason):
            return Unread(f"{member.name} could not be read ({reason})")


def _lost_files(member: MemberEvidence) -> Absent | Illegible | None:
    """Return the proof that the member's files are empty or give no position, or None."""
    match member.log:
        case Absent():
            return Absent(f"{member.name} is empty")
        case Illegible(reason):
            return Illegible(f"the files of {member.name} give no position ({reason})")
        case Known() | Unread():
            return None


def _data_on_volume(member: MemberEvidence) -> Absent | Unread:
    """Return Absent if a stopped member has no bound PVC and so no data; otherwise Unread with the reason."""
    match member.claim:
        case Absent(proof):
            return Absent(f"{member.name} does not run, and {proof}")
        case Known(volume):
            state = f"{member.name} does not run, but its data still exists (volume {volume})"
            advice = "it may have the latest data: start it again; it counts as lost only without its PVC"
            return Unread(f"{state}; {advice}")
        case Unread(reason):
            return Unread(
                f"{member.name} does not run, and whether its data still exists is unknown ({reason})"
            )


__all__ = ["Survival", "Survivor", "bootstrap_candidate", "survival", "total_loss"]
