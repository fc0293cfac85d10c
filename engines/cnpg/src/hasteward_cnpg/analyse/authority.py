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
from hasteward_cnpg.evidence.cluster import (
    ClusterFacts,
    Comparison,
    Evidence,
    Illegible,
    MemberEvidence,
    Position,
    Tally,
    Trouble,
    failed,
)
from hasteward_cnpg.evidence.lsn import Lsn
from hasteward_cnpg.facts.capacity import counted, rounded_size
from hasteward_cnpg.facts.lineage import Relation, compare
from hasteward_cnpg.facts.psql_errors import short_cause
from hasteward_cnpg.facts.server import is_damaged_but_streaming, why_not_following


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
    """An obstacle to the proof that the primary has the latest data: an unknown fact, or contrary evidence.

    `illegible` is set if everything about `member` was read, so that reading again cannot answer the
    question.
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


#: a member with one of these standings has no commit that the reference lacks
CONTAINED = frozenset({Standing.COMPLETE, Standing.BEHIND, Standing.WITHOUT_COMMITS, Standing.NOTHING})


@dataclass(frozen=True, slots=True)
class AuthorityDecision:
    """The decision which members have the latest data, with the standing of each member."""

    authority: Authority
    reason: str
    questions: tuple[OpenQuestion, ...]
    standing: Mapping[str, Standing]
    #: by member, the WAL that only this member has
    branches: Mapping[str, Branch]
    #: the members with the latest data, leaving the `illegible` members out of account
    newest: tuple[str, ...]
    #: members whose files do not show how they relate to the others; only set if nothing else is unknown
    illegible: tuple[str, ...] = ()


def cluster_of(evidence: Evidence) -> ClusterFacts | None:
    """Return the facts of the Cluster object, or None if it could not be read."""
    return evidence.cluster.value if isinstance(evidence.cluster, Known) else None


def reference_of(evidence: Evidence) -> MemberEvidence | None:
    """Return the reference, which is the member that the Cluster names as its primary; None if it is
    unknown.
    """
    cluster = cluster_of(evidence)
    return evidence.member(cluster.current_primary) if cluster is not None else None


def accepting_writes(evidence: Evidence) -> tuple[MemberEvidence, ...]:
    """Return the members whose server runs and is not in recovery."""
    return tuple(
        member
        for member in evidence.members
        if isinstance(member.server, Known) and not member.server.value.in_recovery
    )


def follows(member: MemberEvidence, reference: MemberEvidence) -> bool:
    """Return whether `member` streams from `reference` on its timeline, which proves a shared history."""
    if not isinstance(member.server, Known) or not isinstance(reference.server, Known):
        return False
    server = member.server.value
    return server.in_recovery and not why_not_following(server, reference.server.value)


def fork_to_compare(member: MemberEvidence, reference: MemberEvidence) -> Relation | None:
    """Return where the histories of two members fork, if their WAL has to be compared.

    Return None if a comparison is needless (the member is the reference, or streams from it) or impossible
    (a position is unknown, or the system identifiers differ).
    """
    if member.name == reference.name or follows(member, reference):
        return None
    member_position = member.position
    reference_position = reference.position
    if (
        not isinstance(member_position, Known)
        or not isinstance(reference_position, Known)
        or member.system_id != reference.system_id
    ):
        return None
    return compare(member_position.value, reference_position.value)


@dataclass(frozen=True, slots=True)
class _MemberResult:
    """The result of comparing one member's data with the data of the reference."""

    standing: Standing
    question: OpenQuestion | None = None
    branch: Branch | None = None
    #: commits past the fork; among members that are ahead, the most commits win
    commits: int = 0
    #: the commits of the reference that a diverged member lacks
    lacks: Branch | None = None


def decide_authority(evidence: Evidence) -> AuthorityDecision:
    """Compare every member with the primary that the Cluster names, and decide who has the latest data."""
    open_questions = [*_inventory_questions(evidence), *_switchover_questions(evidence)]
    reference = reference_of(evidence)
    if reference is not None and isinstance(reference.position, Known) and not reference.damage:
        position = reference.position.value
        results = {member.name: _compare_member(member, reference, position) for member in evidence.members}
    else:
        if cluster := cluster_of(evidence):
            open_questions.append(_no_reference_question(cluster, reference))
        results = {member.name: _result_without_reference(member, reference) for member in evidence.members}
    open_questions += [result.question for result in results.values() if result.question is not None]
    return _decide(evidence, reference, results, open_questions)


def _result_without_reference(member: MemberEvidence, reference: MemberEvidence | None) -> _MemberResult:
    """Return a member's standing when the WAL position of the reference (the named primary) is unknown.

    Usually the standing is just UNKNOWN. But if the reference is ruined, it will never serve again. Then
    any commit of the member may exist nowhere else, so all of its WAL is reported as its own branch, with an
    unknown number of commits.
    """
    if member.seeding:
        return _MemberResult(Standing.SEEDING)
    is_reference_ruined = reference is not None and _is_ruined(reference)
    if is_reference_ruined and isinstance(member.position, Absent):
        return _MemberResult(Standing.NOTHING)
    if is_reference_ruined and isinstance(member.position, Known):
        position = member.position.value
        return _MemberResult(
            Standing.UNKNOWN, branch=Branch(f"timeline {position.timeline} up to {position.end}", None)
        )
    return _MemberResult(Standing.UNKNOWN, _question_if_unread(member, risk=""))


def _is_illegible(member: MemberEvidence) -> bool:
    """Return whether the member was read but does not show its WAL position, so that no retry helps."""
    return isinstance(member.position, Illegible)


def _is_ruined(member: MemberEvidence) -> bool:
    """Return whether the member was read, and has no position, no data, or data that no server can use."""
    return _is_illegible(member) or bool(member.damage)


def _no_reference_question(cluster: ClusterFacts, reference: MemberEvidence | None) -> OpenQuestion:
    """Return the open question that explains why there is no primary to compare the members with."""
    named = cluster.current_primary
    if cluster.creating:
        text = "the cluster is being created and has no primary yet"
    elif reference is None:
        text = f"the Cluster names {named} as its primary, which does not exist"
    elif reference.damage:
        text = f"{named}, which the Cluster names as its primary, cannot start: {reference.damage}"
    else:
        text = f"the data of {named}, which the Cluster names as its primary, could not be read"
    illegible = reference is not None and _is_ruined(reference)
    return OpenQuestion(Uncertainty.NO_PRIMARY, text, named, illegible=illegible)


# --- one member against the reference ---------------------------------------------------------------------


def _question_if_unread(member: MemberEvidence, risk: str) -> OpenQuestion | None:
    """Return an obstacle to the proof of the latest data if the member's WAL position could not be read.

    `risk` is appended to its text, as in "; it may have commits that the primary lacks".
    """
    match member.position:
        case Known() | Absent():
            return None
        case Unread(position_reason):
            is_serving = isinstance(member.pod, Known) and member.pod.value.serving
            may_be_up = is_serving or isinstance(member.pod, Unread)
            kind = Uncertainty.MEMBER_UNREAD if may_be_up else Uncertainty.MEMBER_DOWN
            server_reason = short_cause(member.server) if isinstance(member.server, Unread) else ""
            distinct_reasons = dict.fromkeys((server_reason, position_reason))
            reasons = "; ".join(reason for reason in distinct_reasons if reason)
            text = f"{member.name} could not be read ({reasons}){risk}"
            return OpenQuestion(kind, text, member.name, illegible=_is_illegible(member))


def _compare_member(
    member: MemberEvidence, reference: MemberEvidence, reference_position: Position
) -> _MemberResult:
    """Return whether the member is level with, behind, ahead of or diverged from `reference`.

    A standby that streams from the reference needs no further proof. Otherwise their WAL is compared. A
    member with another system identifier can never be compared, which `illegible` records.
    """
    if member.name == reference.name:
        return _MemberResult(Standing.REFERENCE)
    if member.seeding:
        return _MemberResult(Standing.SEEDING)
    streamed = _result_by_streaming(member, reference)
    if streamed is not None:
        return streamed
    match member.position:
        case Unread():
            risk = "; it may have commits that the primary lacks"
            return _MemberResult(Standing.UNKNOWN, _question_if_unread(member, risk))
        case Absent():
            return _MemberResult(Standing.NOTHING)
        case Known(member_position):
            pass
    if member.system_id != reference.system_id:
        text = (
            f"{member.name} has another system identifier ({member.system_id},"
            f" the primary {reference.system_id})"
        )
        question = OpenQuestion(Uncertainty.OTHER_SYSTEM, text, member.name, illegible=True)
        return _MemberResult(Standing.UNKNOWN, question)
    return _result_by_wal(member, reference, member_position, reference_position)


def _result_by_streaming(member: MemberEvidence, reference: MemberEvidence) -> _MemberResult | None:
    """Return the standing of a standby that streams from `reference`; None if streaming proves nothing.

    Such a standby has only the reference's WAL, whatever its files say, so it is level or behind. If it seems
    to be ahead, or a position is unknown, the caller has to compare their WAL.
    """
    if not isinstance(reference.server, Known):
        return None
    if is_damaged_but_streaming(member, reference.server.value):
        return _MemberResult(Standing.BEHIND)
    if not isinstance(member.server, Known) or not follows(member, reference):
        return None
    member_lsn = member.server.value.reached
    reference_lsn = reference.server.value.reached
    if (
        member.system_id != reference.system_id
        or member_lsn is None
        or reference_lsn is None
        or member_lsn > reference_lsn
    ):
        return None
    return _MemberResult(Standing.COMPLETE if member_lsn == reference_lsn else Standing.BEHIND)


def _result_by_wal(
    member: MemberEvidence, reference: MemberEvidence, member_position: Position, reference_position: Position
) -> _MemberResult:
    """Return a member's standing from the comparison of its WAL with the reference's WAL.

    The commits past the fork of their histories decide. But members that were promoted separately have equal
    timeline numbers and different WAL. So if the member has WAL past the fork (`relation.mine` bytes) or was
    a primary, the WAL before the fork must also be proven identical (`comparison.alike`).
    """
    relation = compare(member_position, reference_position)
    comparison = member.against(reference.name)
    if comparison is None or comparison.fork != relation.fork:
        return _unknown_result(member, f"its WAL was not compared with that of {reference.name}", None)
    match comparison.alike:
        case Known(alike) if not alike:
            return _result_with_different_wal(member, reference, comparison)
        case Absent(why) | Unread(why) if relation.mine > 0 or member.writes:
            return _unknown_result(
                member,
                f"its WAL up to {relation.fork} could not be compared with that of {reference.name}: {why}",
                comparison,
            )
        case Known() | Absent() | Unread():
            pass
    if relation.mine == 0:
        return _MemberResult(_complete_or_behind(relation, comparison))
    return _result_with_own_wal(member, reference, comparison, member_position, reference_position)


def _complete_or_behind(relation: Relation, comparison: Comparison) -> Standing:
    """Return COMPLETE if the reference has no commit past the end of the member's WAL, otherwise BEHIND.

    `relation.theirs` is the reference's further WAL in bytes, and `comparison.theirs` counts the commits in
    it.
    """
    lacks_no_commit = isinstance(comparison.theirs, Known) and comparison.theirs.value.commits == 0
    return Standing.COMPLETE if relation.theirs == 0 or lacks_no_commit else Standing.BEHIND


def _result_with_own_wal(
    member: MemberEvidence,
    reference: MemberEvidence,
    comparison: Comparison,
    member_position: Position,
    reference_position: Position,
) -> _MemberResult:
    """Return the standing of a member that has WAL past its fork from the reference.

    The member is AHEAD if it alone has commits past the fork, and DIVERGED if both have. `comparison.mine`
    counts the member's commits there, and `comparison.theirs` the reference's.
    """
    relation = compare(member_position, reference_position)
    where = f"past {relation.fork}, where its WAL diverges from that of {reference.name}"
    match comparison.mine:
        case Absent(why) | Unread(why):
            return _unknown_result(member, f"its commits {where}: {why}", comparison)
        case Known(tally):
            branch = _describe_branch(member_position, relation.fork, tally)
    if tally.commits == 0:
        return _MemberResult(Standing.WITHOUT_COMMITS, branch=branch)
    own_commits = (
        f"{member.name} has {counted(tally.commits, 'commit')} that {reference.name} lacks ({branch.text})"
    )
    match comparison.theirs:
        case Absent(why) | Unread(why) if relation.theirs > 0:
            undecided = _unknown_result(member, f"the commits of {reference.name} {where}: {why}", comparison)
            return _MemberResult(Standing.UNKNOWN, undecided.question, branch)
        case Known(lacked) if relation.theirs > 0 and lacked.commits > 0:
            text = f"{own_commits}, and lacks {counted(lacked.commits, 'commit')} that {reference.name} has"
            question = OpenQuestion(Uncertainty.DIVERGED, text, member.name)
            return _MemberResult(
                Standing.DIVERGED,
                question,
                branch,
                lacks=_describe_branch(reference_position, relation.fork, lacked),
            )
        case _ if member.damage or Trouble.NO_CHECKPOINT in member.troubles:
            # It cannot be promoted, so a person must be able to give these commits up.
            text = f"{own_commits}, but no server can recover them: {member.damage or Trouble.NO_CHECKPOINT}"
            question = OpenQuestion(Uncertainty.NOT_COMPARED, text, member.name, illegible=True)
            return _MemberResult(Standing.UNKNOWN, question, branch)
        case Known() | Absent() | Unread():
            return _MemberResult(
                Standing.AHEAD,
                OpenQuestion(Uncertainty.AHEAD, own_commits, member.name),
                branch,
                tally.commits,
            )


def _result_with_different_wal(
    member: MemberEvidence, reference: MemberEvidence, comparison: Comparison
) -> _MemberResult:
    """Return an UNKNOWN standing for a member that has the reference's timelines but different WAL.

    Either both were promoted separately, or one is a copy that kept running. Nothing shows where they
    diverged.
    """
    text = (
        f"it and {reference.name} have the same timelines up to {comparison.fork} but different WAL;"
        " where they diverged is unknown"
    )
    return _unknown_result(member, text, comparison)


def _unknown_result(member: MemberEvidence, text: str, comparison: Comparison | None) -> _MemberResult:
    """Return an UNKNOWN standing, with `text` as the reason why the comparison of WAL is inconclusive.

    `comparison` is None if none was made. If it was made and none of its reads failed, repeating it cannot
    help, and the question is marked as `illegible`.
    """
    illegible = comparison is not None and not any(
        failed(reading) for reading in (comparison.alike, comparison.mine, comparison.theirs)
    )
    text = f"unknown for {member.name}: {text}"
    return _MemberResult(
        Standing.UNKNOWN, OpenQuestion(Uncertainty.NOT_COMPARED, text, member.name, illegible)
    )


def _describe_branch(position: Position, fork: Lsn, tally: Tally) -> Branch:
    """Describe the WAL between `fork` and `position`, in which `tally` has counted the commits."""
    size = f"{counted(tally.commits, 'commit')} in {rounded_size(position.end - fork)} of WAL"
    last = f", the last at {tally.last}" if tally.last else ""
    return Branch(f"timeline {position.timeline}: {size} after {fork}{last}", tally.commits)


# --- the cluster ------------------------------------------------------------------------------------------

_UNREAD = frozenset({Uncertainty.MEMBER_DOWN, Uncertainty.MEMBER_UNREAD})
_PRIMARY_LACKS_COMMITS = frozenset({Uncertainty.AHEAD, Uncertainty.DIVERGED})


def _decide(
    evidence: Evidence,
    reference: MemberEvidence | None,
    results: Mapping[str, _MemberResult],
    questions: list[OpenQuestion],
) -> AuthorityDecision:
    """Decide which members have the latest data, and whether that is proven.

    `results` compares each member with the `reference`, the primary that the Cluster names. `questions` are
    the obstacles to the proof. If any of them is an unknown fact, the decision is UNDETERMINABLE.
    """
    questions = [*_split_brain_questions(evidence), *questions]
    standing = {name: result.standing for name, result in results.items()}
    branches = _branches(reference, results)
    # These kinds of question are bad news, but certain. Every other kind is an unknown fact.
    established = {*_PRIMARY_LACKS_COMMITS, Uncertainty.TWO_PRIMARIES}
    unknown = [question for question in questions if question.kind not in established]
    # Members that are ahead of the primary are also compared with the furthest one, which can fail too.
    leader, others_ahead = _find_leader(evidence, results)
    unknown += [
        result.question
        for result in others_ahead.values()
        if result.standing is Standing.UNKNOWN and result.question is not None
    ]
    authority, newest = _decide_among_compared(standing, leader, others_ahead)
    illegible: tuple[str, ...] = ()
    if unknown or reference is None:
        authority = Authority.UNDETERMINABLE
        reason = _why_undeterminable([*questions, *unknown])
        # A member is "illegible" if it was read in full and still cannot be compared, so no retry helps.
        # If nothing else is unknown, `newest` still names the best of the other members: one of them can
        # be promoted once the data of the illegible members is saved.
        if all(question.illegible for question in unknown):
            illegible = tuple(dict.fromkeys(question.member for question in unknown))
        if not illegible:
            newest = ()
    elif authority is Authority.PROVABLE:
        reason = f"the Cluster names {reference.name}, and no other member has a commit that it lacks"
    else:
        reason = "; ".join(question.text for question in questions if question.kind in _PRIMARY_LACKS_COMMITS)
    return AuthorityDecision(authority, reason, tuple(questions), standing, branches, newest, illegible)


def _split_brain_questions(evidence: Evidence) -> list[OpenQuestion]:
    """Return an open question if more than one member accepts writes."""
    writers = accepting_writes(evidence)
    if len(writers) <= 1:
        return []
    names = ", ".join(member.name for member in writers)
    count = "two" if len(writers) == 2 else str(len(writers))  # noqa: PLR2004  explained by its context
    return [OpenQuestion(Uncertainty.TWO_PRIMARIES, f"{count} members accept writes: {names}")]


def _branches(reference: MemberEvidence | None, results: Mapping[str, _MemberResult]) -> dict[str, Branch]:
    """Return, by member, its branch: the WAL past a fork, which is lost if the member is overwritten.

    If members have diverged, the reference (the named primary) has a branch too. They may have forked at
    different points, so the branch with the most commits is used.
    """
    branches = {name: result.branch for name, result in results.items() if result.branch is not None}
    lacked = [result.lacks for result in results.values() if result.lacks]
    if reference is not None and lacked:
        branches[reference.name] = max(lacked, key=lambda branch: branch.commits or 0)
    return branches


def _why_undeterminable(questions: list[OpenQuestion]) -> str:
    """Join the open questions into one reason, without repetitions.

    An unreadable primary raises two questions; only the question that gives the cause is kept.
    """
    explained = {question.member for question in questions if question.kind in _UNREAD}
    texts = [
        question.text
        for question in questions
        if question.kind is not Uncertainty.NO_PRIMARY or question.member not in explained
    ]
    return "; ".join(dict.fromkeys(texts))


def _decide_among_compared(
    standing: Mapping[str, Standing], leader: MemberEvidence | None, others_ahead: Mapping[str, _MemberResult]
) -> tuple[Authority, tuple[str, ...]]:
    """Return the authority and the members with the latest data, ignoring members that could not be compared.

    `leader` is the member furthest ahead of the named primary, if any. `others_ahead` compares the other
    members that are ahead with this leader.
    """
    if Standing.DIVERGED in standing.values():
        return Authority.DIVERGED, ()
    if leader is not None:
        return _decide_with_leader(leader, others_ahead)
    complete = {Standing.REFERENCE, Standing.COMPLETE}
    return Authority.PROVABLE, tuple(
        name for name, member_standing in standing.items() if member_standing in complete
    )


def leader_of(evidence: Evidence) -> MemberEvidence | None:
    """Return the member that is the most commits ahead of the named primary; None if no member is ahead."""
    reference = reference_of(evidence)
    if reference is None or not isinstance(reference.position, Known):
        return None
    position = reference.position.value
    results = {member.name: _compare_member(member, reference, position) for member in evidence.members}
    leader, _ = _find_leader(evidence, results)
    return leader


def _find_leader(
    evidence: Evidence, results: Mapping[str, _MemberResult]
) -> tuple[MemberEvidence | None, dict[str, _MemberResult]]:
    """Return the member furthest ahead of the reference, and how the others that are ahead compare with it.

    Two members can both be ahead of the reference and still have diverged from each other.
    """
    ahead = [
        (member, member.position.value)
        for member in evidence.members
        if results[member.name].standing is Standing.AHEAD and isinstance(member.position, Known)
    ]
    if not ahead:
        return None, {}
    leader, position = max(ahead, key=lambda pair: results[pair[0].name].commits)
    others = [member for member, _ in ahead if member.name != leader.name]
    return leader, {member.name: _compare_member(member, leader, position) for member in others}


def _decide_with_leader(
    leader: MemberEvidence, others: Mapping[str, _MemberResult]
) -> tuple[Authority, tuple[str, ...]]:
    """Return the authority and the members with the latest data when `leader` is ahead of the primary.

    `others` compares the other members that are ahead with the leader. If any of them has a commit that the
    leader lacks, the cluster has diverged.
    """
    if {Standing.AHEAD, Standing.DIVERGED} & {other.standing for other in others.values()}:
        return Authority.DIVERGED, ()
    complete = [name for name, other in others.items() if other.standing is Standing.COMPLETE]
    return Authority.LEADER_NOT_PRIMARY, (leader.name, *complete)


def _inventory_questions(evidence: Evidence) -> list[OpenQuestion]:
    """Return open questions if the list of members may be incomplete: an unseen member could have newer
    data.
    """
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


def _switchover_questions(evidence: Evidence) -> list[OpenQuestion]:
    """Return an open question if a switchover is in progress, so that the primary is about to change."""
    cluster = cluster_of(evidence)
    if cluster is None or not cluster.switching:
        return []
    text = (
        f"a switchover is in progress: currentPrimary is {cluster.current_primary},"
        f" targetPrimary {cluster.target_primary or 'not set'}"
    )
    return [OpenQuestion(Uncertainty.SWITCHOVER, text)]
