"""Decides which member has the latest data, and whether that is proven. Pure.

The WAL of every member is compared with that of the reference, the member that the Cluster names as its
primary. The amount of WAL does not matter: what counts is whether commits lie past the position where two
histories diverge. Anything unknown that could change the answer makes it undeterminable.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from enum import StrEnum

from hasteward import Absent, Authority, Branch, Known, Unread
from hasteward_cnpg.evidence import (
    ClusterFacts,
    Comparison,
    Evidence,
    Illegible,
    Lsn,
    MemberEvidence,
    Position,
    Tally,
    failed,
)
from hasteward_cnpg.facts.capacity import counted, human
from hasteward_cnpg.facts.lineage import Relation, compare
from hasteward_cnpg.facts.server import not_following, streams_damaged


class Uncertainty(StrEnum):
    """What prevents the proof that the primary has the latest data."""

    INVENTORY = "inventory"
    TWO_PRIMARIES = "two_primaries"
    NO_PRIMARY = "no_primary"
    NOT_CURRENT = "not_current"
    SWITCHOVER = "switchover"
    MEMBER_DOWN = "member_down"
    MEMBER_UNREAD = "member_unread"
    OTHER_SYSTEM = "other_system"
    NOT_COMPARED = "not_compared"
    AHEAD = "ahead"
    DIVERGED = "diverged"


@dataclass(frozen=True, slots=True)
class OpenQuestion:
    """Something unknown, or something that speaks against the primary; `text` describes it.

    `illegible` is set if everything about `member` was read, and no further reading will answer it.
    """

    kind: Uncertainty
    text: str
    member: str = ""
    illegible: bool = False


class Standing(StrEnum):
    """A member's data compared with that of the reference."""

    REFERENCE = "reference"
    #: has every commit of the reference, and none of its own
    COMPLETE = "complete"
    #: has a part of the reference's commits
    BEHIND = "behind"
    #: diverged, but without commits in its own WAL
    WITHOUT_COMMITS = "stray"
    #: has every commit of the reference, and more
    AHEAD = "ahead"
    #: each has commits that the other lacks
    DIVERGED = "diverged"
    #: proven to have no data
    NOTHING = "nothing"
    #: is being seeded from other members
    SEEDING = "making"
    UNKNOWN = "unknown"


#: these have no commit that the reference lacks
CONTAINED = frozenset({Standing.COMPLETE, Standing.BEHIND, Standing.WITHOUT_COMMITS, Standing.NOTHING})


@dataclass(frozen=True, slots=True)
class Verdict:
    """The answer for the cluster, and the standing of each member. `branches` describes what only one member
    has.

    `illegible` are the members whose files do not tell how they relate to the others, if nothing else is
    unknown. `newest` then holds among the other members only.
    """

    authority: Authority
    reason: str
    questions: tuple[OpenQuestion, ...]
    standing: Mapping[str, Standing]
    branches: Mapping[str, Branch]
    newest: tuple[str, ...]
    illegible: tuple[str, ...] = ()


def cluster_of(evidence: Evidence) -> ClusterFacts | None:
    """The Cluster object, if it was read."""
    return evidence.cluster.value if isinstance(evidence.cluster, Known) else None


def reference_of(evidence: Evidence) -> MemberEvidence | None:
    """The member that the Cluster names as its primary."""
    cluster = cluster_of(evidence)
    return evidence.member(cluster.current_primary) if cluster is not None else None


def accepting_writes(evidence: Evidence) -> tuple[MemberEvidence, ...]:
    """Members whose server runs and is not in recovery."""
    return tuple(
        m for m in evidence.members if isinstance(m.server, Known) and not m.server.value.in_recovery
    )


def follows(member: MemberEvidence, reference: MemberEvidence) -> bool:
    """Whether a standby streams the reference's timeline from it; then they share one history."""
    if not isinstance(member.server, Known) or not isinstance(reference.server, Known):
        return False
    server = member.server.value
    return server.in_recovery and not not_following(server, reference.server.value)


def needs_comparison(member: MemberEvidence, reference: MemberEvidence) -> Relation | None:
    """Where the histories diverge, if the WAL of member and reference must be compared; else None."""
    if member.name == reference.name or follows(member, reference):
        return None
    mine, theirs = member.position, reference.position
    if (
        not isinstance(mine, Known)
        or not isinstance(theirs, Known)
        or member.system_id != reference.system_id
    ):
        return None
    return compare(mine.value, theirs.value)


@dataclass(frozen=True, slots=True)
class _Result:
    standing: Standing
    question: OpenQuestion | None = None
    branch: Branch | None = None
    #: commits past the fork; among members that are ahead, the most commits win
    commits: int = 0
    #: the commits of the reference that a diverged member lacks
    lacks: Branch | None = None


def judge(evidence: Evidence) -> Verdict:
    """Judge the cluster."""
    open_questions = [*_inventory_questions(evidence), *_role_questions(evidence)]
    reference = reference_of(evidence)
    if reference is not None and isinstance(reference.position, Known):
        results = {m.name: _compare_member(m, reference, reference.position.value) for m in evidence.members}
    else:
        if cluster := cluster_of(evidence):
            open_questions.append(_no_reference(cluster, reference))
        results = {m.name: _unproven(m, reference) for m in evidence.members}
    open_questions += [result.question for result in results.values() if result.question is not None]
    return _verdict(evidence, reference, results, open_questions)


def _unproven(member: MemberEvidence, reference: MemberEvidence | None) -> _Result:
    """A member with nothing to be compared with. If that is for good, any of its commits may be its own."""
    if member.seeding:
        return _Result(Standing.SEEDING)
    blind = reference is not None and _is_illegible(reference)
    if blind and isinstance(member.position, Absent):
        return _Result(Standing.NOTHING)
    if blind and isinstance(member.position, Known):
        position = member.position.value
        return _Result(
            Standing.UNKNOWN, branch=Branch(f"timeline {position.timeline} up to {position.end}", None)
        )
    return _Result(Standing.UNKNOWN, _question_if_unread(member, risk=""))


def _is_illegible(member: MemberEvidence) -> bool:
    return isinstance(member.position, Illegible)


def _no_reference(cluster: ClusterFacts, reference: MemberEvidence | None) -> OpenQuestion:
    named = cluster.current_primary
    if cluster.creating:
        text = "the cluster is being created and has no primary yet"
    elif reference is None:
        text = f"the Cluster names {named} as its primary, which does not exist"
    else:
        text = f"the data of {named}, which the Cluster names as its primary, could not be read"
    return OpenQuestion(
        Uncertainty.NO_PRIMARY, text, named, reference is not None and _is_illegible(reference)
    )


# --- one member against the reference ---------------------------------------------------------------------


def _question_if_unread(member: MemberEvidence, risk: str) -> OpenQuestion | None:
    """The open question about a member whose position is unknown. `risk` ends its text."""
    match member.position:
        case Known() | Absent():
            return None
        case Unread(why):
            down = not isinstance(member.pod, Known) or not member.pod.value.serving
            kind = (
                Uncertainty.MEMBER_DOWN
                if down and not isinstance(member.pod, Unread)
                else Uncertainty.MEMBER_UNREAD
            )
            server_reason = member.server.reason if isinstance(member.server, Unread) else ""
            reasons = "; ".join(dict.fromkeys(filter(None, (server_reason, why))))
            text = f"{member.name} could not be read ({reasons}){risk}"
            return OpenQuestion(kind, text, member.name, _is_illegible(member))


def _compare_member(member: MemberEvidence, reference: MemberEvidence, theirs: Position) -> _Result:
    if member.name == reference.name or member.seeding:
        return _Result(Standing.REFERENCE if member.name == reference.name else Standing.SEEDING)
    streamed = _result_by_streaming(member, reference)
    if streamed is not None:
        return streamed
    match member.position:
        case Unread():
            risk = "; it may have commits that the primary lacks"
            return _Result(Standing.UNKNOWN, _question_if_unread(member, risk))
        case Absent():
            return _Result(Standing.NOTHING)
        case Known(mine):
            pass
    if member.system_id != reference.system_id:
        text = (
            f"{member.name} has another system identifier ({member.system_id},"
            f" the primary {reference.system_id})"
        )
        question = OpenQuestion(Uncertainty.OTHER_SYSTEM, text, member.name, illegible=True)
        return _Result(Standing.UNKNOWN, question)
    return _result_by_wal(member, reference, mine, theirs)


def _result_by_streaming(member: MemberEvidence, reference: MemberEvidence) -> _Result | None:
    """A standby that streams from the reference has its WAL, whatever its files say."""
    if not isinstance(reference.server, Known):
        return None
    if streams_damaged(member, reference.server.value):
        return _Result(Standing.BEHIND)
    if not isinstance(member.server, Known) or not follows(member, reference):
        return None
    mine, theirs = member.server.value.reached, reference.server.value.reached
    if member.system_id != reference.system_id or mine is None or theirs is None or mine > theirs:
        return None
    return _Result(Standing.COMPLETE if mine == theirs else Standing.BEHIND)


def _result_by_wal(
    member: MemberEvidence, reference: MemberEvidence, mine: Position, theirs: Position
) -> _Result:
    """The histories diverge, or may: the commits past the fork decide."""
    relation, comparison = compare(mine, theirs), member.against(reference.name)
    if comparison is None or comparison.fork != relation.fork:
        return _unknown(member, f"its WAL was not compared with that of {reference.name}", None)
    match comparison.alike:
        case Known(alike) if not alike:
            return _different_wal(member, reference, comparison)
        case Absent(why) | Unread(why) if relation.mine > 0 or member.writes:
            return _unknown(
                member,
                f"its WAL up to {relation.fork} could not be compared with that of {reference.name}: {why}",
                comparison,
            )
        case Known() | Absent() | Unread():
            pass
    if relation.mine == 0:
        return _Result(_complete_or_behind(relation, comparison))
    return _own_wal(member, reference, comparison, mine, theirs)


def _complete_or_behind(relation: Relation, comparison: Comparison) -> Standing:
    """Complete if the reference has no commit past the member's end."""
    none = isinstance(comparison.theirs, Known) and comparison.theirs.value.commits == 0
    return Standing.COMPLETE if relation.theirs == 0 or none else Standing.BEHIND


def _own_wal(
    member: MemberEvidence,
    reference: MemberEvidence,
    comparison: Comparison,
    mine: Position,
    theirs: Position,
) -> _Result:
    relation = compare(mine, theirs)
    where = f"past {relation.fork}, where its WAL diverges from that of {reference.name}"
    match comparison.mine:
        case Absent(why) | Unread(why):
            return _unknown(member, f"its commits {where}: {why}", comparison)
        case Known(tally):
            branch = _branch(mine, relation.fork, tally)
    if tally.commits == 0:
        return _Result(Standing.WITHOUT_COMMITS, branch=branch)
    own = f"{member.name} has {counted(tally.commits, 'commit')} that {reference.name} lacks ({branch.text})"
    match comparison.theirs:
        case Absent(why) | Unread(why) if relation.theirs > 0:
            lacking = _unknown(member, f"the commits of {reference.name} {where}: {why}", comparison)
            return _Result(Standing.UNKNOWN, lacking.question, branch)
        case Known(lacked) if relation.theirs > 0 and lacked.commits > 0:
            text = f"{own}, and lacks {counted(lacked.commits, 'commit')} that {reference.name} has"
            question = OpenQuestion(Uncertainty.DIVERGED, text, member.name)
            return _Result(Standing.DIVERGED, question, branch, lacks=_branch(theirs, relation.fork, lacked))
        case Known() | Absent() | Unread():
            return _Result(
                Standing.AHEAD, OpenQuestion(Uncertainty.AHEAD, own, member.name), branch, tally.commits
            )


def _different_wal(member: MemberEvidence, reference: MemberEvidence, comparison: Comparison) -> _Result:
    """The timelines are equal but the WAL differs: both were promoted separately, or one is a copy that kept
    running. Nothing tells where they diverged.
    """
    text = (
        f"it and {reference.name} have the same timelines up to {comparison.fork} but different WAL;"
        " where they diverged is unknown"
    )
    return _unknown(member, text, comparison)


def _unknown(member: MemberEvidence, text: str, comparison: Comparison | None) -> _Result:
    """The comparison does not decide. The member is illegible if no read of it has failed."""
    illegible = comparison is not None and not any(
        map(failed, (comparison.alike, comparison.mine, comparison.theirs))
    )
    text = f"unknown for {member.name}: {text}"
    return _Result(Standing.UNKNOWN, OpenQuestion(Uncertainty.NOT_COMPARED, text, member.name, illegible))


def _branch(position: Position, fork: Lsn, tally: Tally) -> Branch:
    size = f"{counted(tally.commits, 'commit')} in {human(position.end - fork)} of WAL"
    last = f", the last at {tally.last}" if tally.last else ""
    return Branch(f"timeline {position.timeline}: {size} after {fork}{last}", tally.commits)


# --- the cluster ------------------------------------------------------------------------------------------

_UNREAD = frozenset({Uncertainty.MEMBER_DOWN, Uncertainty.MEMBER_UNREAD})
_PROOF_AGAINST = frozenset({Uncertainty.AHEAD, Uncertainty.DIVERGED})


def _verdict(
    evidence: Evidence,
    reference: MemberEvidence | None,
    results: Mapping[str, _Result],
    questions: list[OpenQuestion],
) -> Verdict:
    writers = accepting_writes(evidence)
    if len(writers) > 1:
        names = ", ".join(member.name for member in writers)
        count = "two" if len(writers) == 2 else str(len(writers))  # noqa: PLR2004  explained by its context
        questions.insert(
            0, OpenQuestion(Uncertainty.TWO_PRIMARIES, f"{count} members accept writes: {names}")
        )
    standing = {name: result.standing for name, result in results.items()}
    branches = {name: result.branch for name, result in results.items() if result.branch is not None}
    if reference is not None and (lacked := [result.lacks for result in results.values() if result.lacks]):
        branches[reference.name] = max(lacked, key=lambda branch: branch.commits or 0)
    unknown = [q for q in questions if q.kind not in {*_PROOF_AGAINST, Uncertainty.TWO_PRIMARIES}]
    against = [question for question in questions if question.kind in _PROOF_AGAINST]
    leader, others = _leaders(evidence, results)
    unknown += [q for other in others.values() if (q := _open_question(other)) is not None]
    authority, newest = _among_the_known(standing, leader, others)
    illegible: tuple[str, ...] = ()
    if unknown or reference is None:
        authority = Authority.UNDETERMINABLE
        reason = _why_undeterminable([*questions, *unknown])
        if all(question.illegible for question in unknown):
            illegible = tuple(dict.fromkeys(question.member for question in unknown))
        newest = newest if illegible else ()
    elif authority is Authority.PROVABLE:
        reason = f"the Cluster names {reference.name}, and no other member has a commit that it lacks"
    else:
        reason = "; ".join(question.text for question in against)
    return Verdict(authority, reason, tuple(questions), standing, branches, newest, illegible)


def _why_undeterminable(questions: list[OpenQuestion]) -> str:
    """Join the questions. An unread primary is mentioned once, by the question that gives the cause."""
    explained = {question.member for question in questions if question.kind in _UNREAD}
    texts = [
        question.text
        for question in questions
        if question.kind is not Uncertainty.NO_PRIMARY or question.member not in explained
    ]
    return "; ".join(dict.fromkeys(texts))


def _among_the_known(
    standing: Mapping[str, Standing], leader: MemberEvidence | None, others: Mapping[str, _Result]
) -> tuple[Authority, tuple[str, ...]]:
    """The verdict and the members with the latest data, of those that could be compared."""
    if Standing.DIVERGED in standing.values():
        return Authority.DIVERGED, ()
    if leader is not None:
        return _leader_verdict(leader, others)
    complete = {Standing.REFERENCE, Standing.COMPLETE}
    return Authority.PROVABLE, tuple(name for name, found in standing.items() if found in complete)


def leader_of(evidence: Evidence) -> MemberEvidence | None:
    """Of the members ahead of the reference, the one with the most commits; None if there is none."""
    reference = reference_of(evidence)
    if reference is None or not isinstance(reference.position, Known):
        return None
    theirs = reference.position.value
    return _leaders(evidence, {m.name: _compare_member(m, reference, theirs) for m in evidence.members})[0]


def _leaders(
    evidence: Evidence, results: Mapping[str, _Result]
) -> tuple[MemberEvidence | None, dict[str, _Result]]:
    """The member that is furthest ahead of the reference, and how other members that are ahead compare."""
    ahead = [
        (member, member.position.value)
        for member in evidence.members
        if results[member.name].standing is Standing.AHEAD and isinstance(member.position, Known)
    ]
    if not ahead:
        return None, {}
    leader, theirs = max(ahead, key=lambda one: results[one[0].name].commits)
    return leader, {m.name: _compare_member(m, leader, theirs) for m, _ in ahead if m.name != leader.name}


def _open_question(result: _Result) -> OpenQuestion | None:
    return result.question if result.standing is Standing.UNKNOWN else None


def _leader_verdict(
    leader: MemberEvidence, others: Mapping[str, _Result]
) -> tuple[Authority, tuple[str, ...]]:
    """Whether the leader has all commits of the others."""
    if {Standing.AHEAD, Standing.DIVERGED} & {other.standing for other in others.values()}:
        return Authority.DIVERGED, ()
    complete = [name for name, other in others.items() if other.standing is Standing.COMPLETE]
    return Authority.LEADER_NOT_PRIMARY, (leader.name, *complete)


def _inventory_questions(evidence: Evidence) -> list[OpenQuestion]:
    questions = []
    match evidence.cluster:
        case Known(cluster):
            if not cluster.instance_names:
                questions.append(
                    OpenQuestion(Uncertainty.INVENTORY, "the Cluster's status names no instance")
                )
        case Absent(why) | Unread(why):
            questions.append(OpenQuestion(Uncertainty.INVENTORY, f"the Cluster could not be read ({why})"))
    match evidence.inventory:
        case Known():
            pass
        case Absent(why) | Unread(why):
            text = f"the members could not be listed ({why})"
            questions.append(OpenQuestion(Uncertainty.INVENTORY, text))
    return questions


def _role_questions(evidence: Evidence) -> list[OpenQuestion]:
    cluster = cluster_of(evidence)
    if cluster is None or not cluster.switching:
        return []
    text = (
        f"a switchover is in progress: currentPrimary is {cluster.current_primary},"
        f" targetPrimary {cluster.target_primary or 'not set'}"
    )
    return [OpenQuestion(Uncertainty.SWITCHOVER, text)]
