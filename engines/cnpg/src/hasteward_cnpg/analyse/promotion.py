"""Decides whether a member may be promoted, and how the others can follow it. Pure."""

from __future__ import annotations

from collections.abc import Collection

from hasteward import Authority, Known, Unread
from hasteward_cnpg.analyse.authority import CONTAINED, Verdict, follows, reference_of
from hasteward_cnpg.evidence import Evidence, Lsn, MemberEvidence, Trouble
from hasteward_cnpg.facts.lineage import compare

#: with these, no server can recover a member's files
UNRECOVERABLE_DAMAGE = frozenset({Trouble.NO_CONTROL, Trouble.NO_CHECKPOINT})


def not_promotable(verdict: Verdict, member: str, captures: Collection[str]) -> str:
    """Why promoting the member would lose commits; "" if every other commit is captured first."""
    if verdict.illegible:
        return _not_captured(verdict, member, captures)
    if verdict.authority is Authority.UNDETERMINABLE:
        return verdict.reason
    if verdict.authority is not Authority.DIVERGED and member not in verdict.newest:
        return f"it does not have the latest data: {verdict.reason}"
    kept = {member, *captures, *verdict.newest}
    lost = [
        f"{name} has commits that would be lost ({branch.text})"
        for name, branch in verdict.branches.items()
        if not branch.empty and name not in kept
    ]
    return "; ".join(lost)


def _not_captured(verdict: Verdict, member: str, captures: Collection[str]) -> str:
    """With illegible members, everybody must be captured who is not proven to have nothing of its own."""
    at_stake = set(verdict.illegible)
    if member not in verdict.newest:
        at_stake |= {name for name, found in verdict.standing.items() if found not in CONTAINED}
    lost = ", ".join(sorted(at_stake - {member, *captures}))
    return lost and f"{lost} may have commits that would be lost: {verdict.reason}"


def better_candidate(evidence: Evidence, verdict: Verdict, standby: MemberEvidence) -> str:
    """Name a member that could be promoted, and whose WAL continues that of the standby; "" if none does.

    A member that wrote its own WAL has none: members that were promoted separately have equal timeline
    numbers. Neither has a member with every commit, because the WAL that it lacks holds no data.
    """
    if standby.writes or standby.name in verdict.newest or not isinstance(standby.position, Known):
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
    """Of all members. A server knows its timeline even if it has lost the history, and so its position."""
    readings = [reading for member in evidence.members for reading in (member.position, member.server)]
    return max((one.value.timeline for one in readings if isinstance(one, Known)), default=1)


def rewind_point(evidence: Evidence, member: MemberEvidence, promoted: MemberEvidence) -> Lsn | None:
    """Their fork, if the two are proven to have the same WAL up to it, and to still have what follows.

    pg_rewind trusts the history files. Members that were promoted separately have equal ones, and it would
    leave a mixture of both.
    """
    mine, theirs, reference = member.position, promoted.position, reference_of(evidence)
    if not isinstance(mine, Known) or not isinstance(theirs, Known) or reference is None:
        return None
    fork = compare(mine.value, theirs.value).fork
    by_reference = all(_agrees(one, reference, fork) for one in (member, promoted))
    return fork if by_reference or _agrees(member, promoted, fork) else None


def _agrees(member: MemberEvidence, other: MemberEvidence, until: Lsn) -> bool:
    if member.name == other.name or follows(member, other):
        return True
    found = member.against(other.name)
    if found is None or any(isinstance(tally, Unread) for tally in (found.mine, found.theirs)):
        return False
    return found.fork >= until and isinstance(found.alike, Known) and found.alike.value
