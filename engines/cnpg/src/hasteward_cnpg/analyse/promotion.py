"""Decides whether a member may be promoted, and how the others can follow it. Pure."""

from __future__ import annotations

from collections.abc import Collection

from hasteward import Authority, Known, Unread
from hasteward_cnpg.analyse.authority import CONTAINED, AuthorityDecision, follows, reference_of
from hasteward_cnpg.evidence.cluster import Evidence, MemberEvidence, Trouble
from hasteward_cnpg.evidence.lsn import Lsn
from hasteward_cnpg.facts.lineage import compare

#: with these, no server can recover a member's files
UNRECOVERABLE_DAMAGE = frozenset({Trouble.NO_CONTROL, Trouble.NO_CHECKPOINT, Trouble.INCOMPLETE})


def why_not_promotable(decision: AuthorityDecision, member: str, captures: Collection[str]) -> str:
    """Return why promoting the member would lose commits; "" if it would not.

    `captures` are the members whose data is saved before the promotion, so that their commits are not lost.
    In a diverged cluster no member has all commits, so any may be promoted if the other branches are saved.
    `decision.illegible` are members whose WAL cannot be compared at all.
    """
    if decision.illegible:
        return _why_unsafe_with_illegible(decision, member, captures)
    if decision.authority is Authority.UNDETERMINABLE:
        return decision.reason
    if decision.authority is not Authority.DIVERGED and member not in decision.newest:
        return f"it does not have the latest data: {decision.reason}"
    preserved = {member, *captures, *decision.newest}
    lost = [
        f"{name} has commits that would be lost ({branch.text})"
        for name, branch in decision.branches.items()
        if not branch.empty and name not in preserved
    ]
    return "; ".join(lost)


def _why_unsafe_with_illegible(decision: AuthorityDecision, member: str, captures: Collection[str]) -> str:
    """Return why promoting `member` may lose commits while some members are illegible; "" if it is safe.

    An illegible member's WAL cannot be compared, so it may have unique commits. It must be among `captures`,
    the members whose data is saved first. If `member` is not the newest of the rest either, the same holds
    for the primary and for every member that may have commits which the primary lacks.
    """
    at_risk = set(decision.illegible)
    if member not in decision.newest:
        at_risk |= {name for name, standing in decision.standing.items() if standing not in CONTAINED}
    uncaptured = ", ".join(sorted(at_risk - {member, *captures}))
    if not uncaptured:
        return ""
    return f"{uncaptured} may have commits that would be lost: {decision.reason}"


def better_candidate(evidence: Evidence, decision: AuthorityDecision, standby: MemberEvidence) -> str:
    """Return a member that is a better choice for promotion than `standby`; "" if there is none.

    A better member can start, and has all the WAL of `standby` and more. None is named if `standby` already
    has every commit. None is named for a former primary either: members that were promoted separately have
    equal timeline numbers, so their positions do not prove a shared history.
    """
    if standby.writes or standby.name in decision.newest or not isinstance(standby.position, Known):
        return ""
    for other in evidence.members:
        usable = other.system_id == standby.system_id and not other.troubles & UNRECOVERABLE_DAMAGE
        if not usable or not isinstance(other.position, Known):
            continue
        comparison = standby.against(other.name)
        if comparison is not None and isinstance(comparison.alike, Known) and not comparison.alike.value:
            continue
        relation = compare(standby.position.value, other.position.value)
        if relation.mine == 0 and relation.theirs > 0:
            return other.name
    return ""


def highest_timeline(evidence: Evidence) -> int:
    """Return the highest timeline that any member is known to be on, or 1 if no timeline is known.

    A running server knows its timeline even if it has lost the history file, and with it its position.
    """
    timelines = []
    for member in evidence.members:
        for reading in (member.position, member.server):
            if isinstance(reading, Known):
                timelines.append(reading.value.timeline)
    return max(timelines, default=1)


def rewind_point(evidence: Evidence, member: MemberEvidence, promoted: MemberEvidence) -> Lsn | None:
    """Return the fork to which `member` can safely be rewound to follow `promoted`; None if there is none.

    Both must be proven to have the same WAL up to the fork, and to still have the WAL after it. pg_rewind
    only trusts the history files. Members that were promoted separately have equal history files, and
    pg_rewind would leave a mixture of their data.
    """
    member_position = member.position
    promoted_position = promoted.position
    reference = reference_of(evidence)
    if (
        not isinstance(member_position, Known)
        or not isinstance(promoted_position, Known)
        or reference is None
        or member.damage
    ):
        return None
    fork = compare(member_position.value, promoted_position.value).fork
    both_match_reference = _has_same_wal(member, reference, fork) and _has_same_wal(promoted, reference, fork)
    return fork if both_match_reference or _has_same_wal(member, promoted, fork) else None


def _has_same_wal(member: MemberEvidence, other: MemberEvidence, until: Lsn) -> bool:
    """Return whether two members provably have the same WAL up to `until`, as a safe pg_rewind requires.

    Streaming proves that. Otherwise their WAL must have been compared and found `alike`, and the WAL of both
    past the fork (`mine`, `theirs`) must have been readable.
    """
    if member.name == other.name or follows(member, other):
        return True
    comparison = member.against(other.name)
    if comparison is None or any(isinstance(tally, Unread) for tally in (comparison.mine, comparison.theirs)):
        return False
    return comparison.fork >= until and isinstance(comparison.alike, Known) and comparison.alike.value
