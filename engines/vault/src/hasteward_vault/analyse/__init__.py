"""Judges the evidence: the leader, the quorum and each member's health. Pure.

The leader holds every acknowledged entry, so the task is to prove which member leads. A member's own status
is no proof: it still says "active" after the member lost its majority. The Raft configuration is: it marks a
leader only while a majority answers that leader.
"""

from __future__ import annotations

import re
from dataclasses import dataclass

from hasteward import (
    Absent,
    Assessment,
    Authority,
    Known,
    Reading,
    Unread,
    why_not,
)
from hasteward_vault.analyse.members import assess, assess_dead, with_bootstrap
from hasteward_vault.analyse.survival import Survival, survival
from hasteward_vault.analyse.verdict import (
    CONTACT_SECONDS,
    LAG_ENTRIES,
    PeerMatch,
    Question,
    Quorum,
    Uncertainty,
    is_peer,
    lacks_token,
    leads,
    raft_of,
    status_of,
)
from hasteward_vault.evidence import Evidence, MemberEvidence, Peer, PodFacts, Raft
from hasteward_vault.facts.formatting import counted


@dataclass(frozen=True, slots=True)
class Analysis:
    """The verdict. `leader` is the member proven to lead; empty when there is none.

    `claimant` is the member whose view of the peers is used: the leader, or a member that claims to lead.
    `dead` are peers of the configuration that have no pod and that the leader no longer hears from. `reached`
    are the voters proven to follow the leader, by member name or else by peer id; `following` also has the
    peers without a vote. `survival` describes the remaining data when no member leads.
    """

    authority: Authority
    reason: str
    questions: tuple[Question, ...]
    assessments: tuple[Assessment, ...]
    leader: str
    claimant: str
    quorum: Quorum | None
    peers: tuple[PeerMatch, ...]
    dead: tuple[PeerMatch, ...]
    reached: frozenset[str]
    following: frozenset[str]
    survival: Survival | None = None

    def reached_without(self, member: str) -> int:
        """The number of voters other than `member` that are proven to follow the leader."""
        return len(self.reached - {member})

    def has(self, kind: Uncertainty) -> bool:
        """Whether a question of this kind is open."""
        return any(question.kind is kind for question in self.questions)

    def assessment(self, member: str) -> Assessment | None:
        """The assessment of one member."""
        return next((found for found in self.assessments if found.member == member), None)


def analyse(evidence: Evidence, *, lag_entries: int = LAG_ENTRIES) -> Analysis:
    """Assess every member and the cluster as a whole."""
    claiming = tuple(m for m in evidence.members if (s := status_of(m)) is not None and s.active)
    leading = tuple(m for m in claiming if leads(m))
    claimant = leading[0] if len(leading) == 1 else claiming[0] if len(claiming) == 1 else None
    raft = raft_of(claimant)
    peers = tuple(_match(evidence, peer, raft) for peer in raft.peers) if raft is not None else ()
    voters = [match for match in peers if match.peer.voter]
    following = [match for match in peers if claimant is not None and _reached(evidence, claimant, match)]
    reached = frozenset(_name(match) for match in following if match.peer.voter)
    quorum = Quorum(len(voters), len(reached)) if peers else None
    questions = _questions(evidence, claiming, leading, claimant, quorum)
    left = survival(evidence, questions)
    if left is not None and left.short:
        questions += left.open
    fit = {one.name: one for one in left.fit} if left is not None and left.lost else {}
    leader = leading[0].name if not questions and leading else ""
    reference = claimant if leader else None
    dead = tuple(match for match in peers if _dead(evidence, match)) if leader else ()
    assessments = (
        *(
            with_bootstrap(assess(member, peers, reference, lag_entries), fit.get(member.name))
            for member in evidence.members
        ),
        *(assess_dead(match) for match in dead),
    )
    authority, reason = _verdict(questions, leader, quorum, left)
    return Analysis(
        authority=authority,
        reason=reason,
        questions=questions,
        assessments=assessments,
        leader=leader,
        claimant=claimant.name if claimant is not None else "",
        quorum=quorum,
        peers=peers,
        dead=dead,
        reached=reached,
        following=frozenset(map(_name, following)),
        survival=left,
    )


def _match(evidence: Evidence, peer: Peer, raft: Raft) -> PeerMatch:
    found = next((member.name for member in evidence.members if is_peer(peer, member)), "")
    return PeerMatch(peer, found, raft.watch(peer.id))


def _dead(evidence: Evidence, match: PeerMatch) -> bool:
    """Whether a peer is gone for good: it has no pod, and the leader's autopilot no longer hears from it.

    Only for peers named like pods of the StatefulSet. Any other peer may be a server outside of it.
    """
    host = match.peer.address.split(".")[0].split(":")[0]
    pattern = re.compile(rf"{re.escape(evidence.stateful_set.name)}-\d+")
    if not (pattern.fullmatch(match.peer.id) or pattern.fullmatch(host)):
        return False
    if match.member or not isinstance(evidence.inventory, Known) or match.watched is None:
        return False
    contact = match.watched.contact
    return not match.watched.healthy and (contact is None or contact > CONTACT_SECONDS)


# --- the authority ----------------------------------------------------------------------------------------


def _verdict(
    questions: tuple[Question, ...], leader: str, quorum: Quorum | None, left: Survival | None
) -> tuple[Authority, str]:
    if not questions:
        return Authority.PROVABLE, f"{leader} leads, and a majority follows it ({quorum})"
    if left is not None and left.lost:
        return Authority.MAJORITY_LOST, left.text
    words = "; ".join(question.text for question in questions)
    kinds = {question.kind for question in questions}
    if Uncertainty.OTHER_CLUSTER in kinds:
        return Authority.DIVERGED, words
    return Authority.UNDETERMINABLE, words


def _name(match: PeerMatch) -> str:
    return match.member or match.peer.id


def _reached(evidence: Evidence, claimant: MemberEvidence, match: PeerMatch) -> bool:
    """Whether a peer is proven to run and to follow the claimant."""
    leader = status_of(claimant)
    member = evidence.member(match.member)
    if member is claimant:
        return True
    if leader is None or (member is not None and _gone(member.pod)):
        return False
    status = status_of(member)
    if status is not None:
        follows = status.leader_cluster_address == leader.leader_cluster_address
        return not status.sealed and follows and bool(status.leader_cluster_address)
    watched = match.watched if leads(claimant) else None  # a stale leader's autopilot state is outdated
    heard = watched is not None and watched.contact is not None and watched.contact <= CONTACT_SECONDS
    return heard and watched is not None and watched.alive and watched.healthy


def _gone(pod: Reading[PodFacts]) -> bool:
    """Whether the server is known not to run."""
    match pod:
        case Absent():
            return True
        case Known(facts):
            return not facts.alive
        case Unread():
            return False


def _questions(
    evidence: Evidence,
    claiming: tuple[MemberEvidence, ...],
    leading: tuple[MemberEvidence, ...],
    claimant: MemberEvidence | None,
    quorum: Quorum | None,
) -> tuple[Question, ...]:
    questions = []
    if not isinstance(evidence.inventory, Known):
        text = f"the pods could not be listed ({why_not(evidence.inventory)})"
        questions.append(Question(Uncertainty.INVENTORY, text))
    questions += _kind_questions(evidence)
    questions += _leader_questions(evidence, claiming, leading)
    if len(leading) == 1 and claimant is not None and quorum is not None and quorum.spare < 0:
        text = f"{claimant.name} claims to lead, but no majority is proven to follow it ({quorum})"
        questions.append(Question(Uncertainty.NO_QUORUM, text, claimant.name))
    return tuple(questions)


def _kind_questions(evidence: Evidence) -> list[Question]:
    """Servers with other storage than Raft, or of different clusters."""
    questions = []
    ids: dict[str, list[str]] = {}
    for member in evidence.members:
        status = status_of(member)
        if status is None:
            continue
        if status.storage and status.storage != "raft":
            text = f"{member.name} stores its data in {status.storage}, not in Raft"
            questions.append(Question(Uncertainty.OTHER_STORAGE, text, member.name))
        if status.cluster_id:
            ids.setdefault(status.cluster_id, []).append(member.name)
    if len(ids) > 1:
        words = "; ".join(f"{', '.join(names)}: {cluster_id}" for cluster_id, names in sorted(ids.items()))
        questions.append(
            Question(Uncertainty.OTHER_CLUSTER, f"the members belong to different clusters ({words})")
        )
    return questions


def _leader_questions(
    evidence: Evidence, claiming: tuple[MemberEvidence, ...], leading: tuple[MemberEvidence, ...]
) -> list[Question]:
    if len(leading) == 1:
        return []
    if leading:
        names = ", ".join(member.name for member in leading)
        text = f"{len(leading)} members claim to lead: {names}; an election is in progress, or"
        return [Question(Uncertainty.TWO_LEADERS, f"{text} the members cannot reach each other")]
    if not claiming:
        return [_no_leader(evidence)]
    questions = []
    for member in claiming:
        match member.raft:
            case Known(raft):
                other = next((peer.id for peer in raft.peers if peer.leader), "")
                seen = f"names {other} as the leader" if other else "names no leader"
                text = f"{member.name} claims to lead, but its Raft configuration {seen}"
                questions.append(
                    Question(Uncertainty.STALE_LEADER, f"{text}: it has lost its majority", member.name)
                )
            case Absent(why) | Unread(why):
                text = f"{member.name} claims to lead, but its Raft configuration could not be read ({why})"
                questions.append(Question(Uncertainty.LEADER_UNREAD, text, member.name))
    return questions


def _no_leader(evidence: Evidence) -> Question:
    states = [status for member in evidence.members if (status := status_of(member)) is not None]
    if states and not any(status.initialized for status in states):
        return Question(Uncertainty.NOT_INITIALIZED, "no member that could be read is initialized")
    sealed = sum(status.sealed for status in states)
    more = f" ({sealed} of {counted(len(states), 'member')} are sealed)" if sealed else ""
    return Question(Uncertainty.NO_LEADER, f"no member that could be read claims to lead{more}")


__all__ = [
    "LAG_ENTRIES",
    "Analysis",
    "PeerMatch",
    "Question",
    "Quorum",
    "Uncertainty",
    "analyse",
    "is_peer",
    "lacks_token",
    "leads",
    "raft_of",
    "status_of",
]
