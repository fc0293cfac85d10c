"""Combines the judgements of this package into the analysis of a cluster. Pure."""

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
    counted,
    why_not,
)
from hasteward_vault.analyse.leadership import (
    CONTACT_SECONDS,
    LAG_ENTRIES,
    PeerMatch,
    Question,
    Quorum,
    Uncertainty,
    claims_to_lead,
    is_peer,
    leads,
    raft_of,
    status_of,
)
from hasteward_vault.analyse.members import assess, assess_dead, with_bootstrap
from hasteward_vault.analyse.survival import Survival, bootstrap_candidate, survival
from hasteward_vault.evidence import Evidence, MemberEvidence, Peer, PodFacts, Raft


@dataclass(frozen=True, slots=True)
class Analysis:
    """The result of `analyse`. `leader` is the member proven to lead; empty when there is none.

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
        """Count the voters other than `member` that are proven to follow the leader."""
        return len(self.reached - {member})

    def quorum_without(self, member: str) -> Quorum | None:
        """Return the quorum once `member` is removed from the peers; None if it is not known to vote."""
        is_voter = any(match.member == member and match.peer.voter for match in self.peers)
        if not is_voter or self.quorum is None:
            return None
        return Quorum(self.quorum.voters - 1, self.reached_without(member))

    def has(self, kind: Uncertainty) -> bool:
        """Whether this kind of uncertainty is among the reasons why no leader is proven."""
        return any(question.kind is kind for question in self.questions)

    def assessment(self, member: str) -> Assessment | None:
        """Return the assessment of the member with this name, or None."""
        return next((assessment for assessment in self.assessments if assessment.member == member), None)


def analyse(evidence: Evidence, *, lag_entries: int = LAG_ENTRIES) -> Analysis:
    """Find the leader, count the quorum, and assess every member.

    A "question" is a reason to doubt who leads; a leader is proven only if there is none. A standby more than
    `lag_entries` behind is lagging.
    """
    claiming = tuple(member for member in evidence.members if claims_to_lead(member))
    leading = tuple(member for member in claiming if leads(member))
    candidates = leading or claiming
    claimant = candidates[0] if len(candidates) == 1 else None

    raft = raft_of(claimant)
    peers = tuple(_match_peer(evidence, peer, raft) for peer in raft.peers) if raft is not None else ()
    voters = [match for match in peers if match.peer.voter]
    following = [
        match for match in peers if claimant is not None and _is_following(evidence, claimant, match)
    ]
    reached = frozenset(_member_name_or_peer_id(match) for match in following if match.peer.voter)
    quorum = Quorum(len(voters), len(reached)) if peers else None

    questions = _open_questions(evidence, claiming, leading, claimant, quorum)
    remaining = survival(evidence, questions)
    # If the running members with data are too few for a majority, it matters who else may return.
    if remaining is not None and remaining.short:
        questions += remaining.open
    leader = leading[0].name if not questions and leading else ""
    authority, reason = _decide_authority(questions, leader, quorum, remaining)

    proven_leader = claimant if leader else None
    dead = tuple(match for match in peers if _is_dead(evidence, match)) if leader else ()
    assessments = []
    for member in evidence.members:
        assessment = assess(member, peers, proven_leader, lag_entries)
        assessments.append(with_bootstrap(assessment, bootstrap_candidate(remaining, member.name)))
    assessments += [assess_dead(match) for match in dead]
    return Analysis(
        authority=authority,
        reason=reason,
        questions=questions,
        assessments=tuple(assessments),
        leader=leader,
        claimant=claimant.name if claimant is not None else "",
        quorum=quorum,
        peers=peers,
        dead=dead,
        reached=reached,
        following=frozenset(_member_name_or_peer_id(match) for match in following),
        survival=remaining,
    )


def _match_peer(evidence: Evidence, peer: Peer, raft: Raft) -> PeerMatch:
    """Pair a peer of the Raft configuration with its member, if it has one, and its autopilot state."""
    member_name = next((member.name for member in evidence.members if is_peer(peer, member)), "")
    return PeerMatch(peer, member_name, raft.watch(peer.id))


def _is_dead(evidence: Evidence, match: PeerMatch) -> bool:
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


def _decide_authority(
    questions: tuple[Question, ...], leader: str, quorum: Quorum | None, remaining: Survival | None
) -> tuple[Authority, str]:
    """Decide whether it is known which member has the latest data, and return that with the reason.

    `questions` are the reasons why no leader is proven. `remaining` says which members still have data if
    none leads.
    """
    if not questions:
        return Authority.PROVABLE, f"{leader} leads, and a majority follows it ({quorum})"
    if remaining is not None and remaining.lost:
        return Authority.MAJORITY_LOST, remaining.text
    reason = "; ".join(question.text for question in questions)
    kinds = {question.kind for question in questions}
    if Uncertainty.OTHER_CLUSTER in kinds:
        return Authority.DIVERGED, reason
    return Authority.UNDETERMINABLE, reason


def _member_name_or_peer_id(match: PeerMatch) -> str:
    return match.member or match.peer.id


def _is_following(evidence: Evidence, claimant: MemberEvidence, match: PeerMatch) -> bool:
    """Return whether a peer is proven to run and to follow `claimant`, the member that claims to lead.

    The peer's own status decides. If that was not read, a recent contact in the leader's autopilot state
    does.
    """
    leader_status = status_of(claimant)
    member = evidence.member(match.member)
    if member is claimant:
        return True
    if leader_status is None or (member is not None and _is_stopped(member.pod)):
        return False
    status = status_of(member)
    if status is not None:
        follows = status.leader_cluster_address == leader_status.leader_cluster_address
        return not status.sealed and follows and bool(status.leader_cluster_address)
    autopilot = match.watched if leads(claimant) else None  # a stale leader's autopilot state is outdated
    if autopilot is None or autopilot.contact is None:
        return False
    return autopilot.contact <= CONTACT_SECONDS and autopilot.alive and autopilot.healthy


def _is_stopped(pod: Reading[PodFacts]) -> bool:
    """Whether the server is known not to run."""
    match pod:
        case Absent():
            return True
        case Known(facts):
            return not facts.alive
        case Unread():
            return False


def _open_questions(
    evidence: Evidence,
    claiming: tuple[MemberEvidence, ...],
    leading: tuple[MemberEvidence, ...],
    claimant: MemberEvidence | None,
    quorum: Quorum | None,
) -> tuple[Question, ...]:
    """Return every reason why no member is proven to lead.

    `claiming` are the members whose status says that they lead, and `leading` those of them whose Raft
    configuration agrees. `quorum` was counted from the configuration of `claimant`.
    """
    questions = []
    if not isinstance(evidence.inventory, Known):
        text = f"the pods could not be listed ({why_not(evidence.inventory)})"
        questions.append(Question(Uncertainty.INVENTORY, text))
    questions += _storage_and_cluster_questions(evidence)
    questions += _leader_questions(evidence, claiming, leading)
    if len(leading) == 1 and claimant is not None and quorum is not None and quorum.spare < 0:
        text = f"{claimant.name} claims to lead, but no majority is proven to follow it ({quorum})"
        questions.append(Question(Uncertainty.NO_QUORUM, text, claimant.name))
    return tuple(questions)


def _storage_and_cluster_questions(evidence: Evidence) -> list[Question]:
    """Return questions about servers that do not use Raft storage, or that belong to different clusters."""
    questions = []
    members_by_cluster: dict[str, list[str]] = {}
    for member in evidence.members:
        status = status_of(member)
        if status is None:
            continue
        if status.storage and status.storage != "raft":
            text = f"{member.name} stores its data in {status.storage}, not in Raft"
            questions.append(Question(Uncertainty.OTHER_STORAGE, text, member.name))
        if status.cluster_id:
            members_by_cluster.setdefault(status.cluster_id, []).append(member.name)
    if len(members_by_cluster) > 1:
        listing = "; ".join(
            f"{', '.join(names)}: {cluster_id}" for cluster_id, names in sorted(members_by_cluster.items())
        )
        questions.append(
            Question(Uncertainty.OTHER_CLUSTER, f"the members belong to different clusters ({listing})")
        )
    return questions


def _leader_questions(
    evidence: Evidence, claiming: tuple[MemberEvidence, ...], leading: tuple[MemberEvidence, ...]
) -> list[Question]:
    """Explain why there is not exactly one leader; return no questions if there is.

    `claiming` are the members whose status says that they lead, and `leading` those of them whose Raft
    configuration agrees.
    """
    if len(leading) == 1:
        return []
    if leading:
        names = ", ".join(member.name for member in leading)
        text = f"{len(leading)} members claim to lead: {names}; an election is in progress, or"
        return [Question(Uncertainty.TWO_LEADERS, f"{text} the members cannot reach each other")]
    if not claiming:
        return [_no_leader_question(evidence)]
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


def _no_leader_question(evidence: Evidence) -> Question:
    """Explain a cluster in which no member claims to lead: it is not initialized, or has no leader."""
    statuses = [member.status.value for member in evidence.members if isinstance(member.status, Known)]
    if statuses and not any(status.initialized for status in statuses):
        return Question(Uncertainty.NOT_INITIALIZED, "no member that could be read is initialized")
    sealed = sum(status.sealed for status in statuses)
    sealed_note = f" ({sealed} of {counted(len(statuses), 'member')} sealed)" if sealed else ""
    return Question(Uncertainty.NO_LEADER, f"no member that could be read claims to lead{sealed_note}")
