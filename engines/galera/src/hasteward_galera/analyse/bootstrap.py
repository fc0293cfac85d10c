"""Chooses the member from which a cluster without a Primary component can be bootstrapped. Pure.

A choice requires that every member was read, and uses only authoritative positions. Neither
``safe_to_bootstrap`` nor the status of the operator counts (mariadb-operator#1701).
"""

from __future__ import annotations

from dataclasses import dataclass

from hasteward import Absent, Authority, Known, Reading, Remediation, Target, Unread
from hasteward_galera.analyse.questions import Uncertainty
from hasteward_galera.analyse.space import is_full
from hasteward_galera.analyse.standing import Holding, Kind, Reference, Standing, compare_all
from hasteward_galera.analyse.verdict import Verdict
from hasteward_galera.evidence import ClusterFacts, Evidence, Position
from hasteward_galera.facts.formatting import listed

#: compared with this, data counts as contained only if a common process has carried it to the chosen member
_NO_DATA = Reference("", -1, None, running=False, replicas=0)


@dataclass(frozen=True, slots=True)
class Choice:
    """Bootstrap from `member`, which is at `position`; None if its data never had one.

    Joining would overwrite the data of the members in `captures`, so they are captured first. `contested` are
    those of them that may have transactions which `member` lacks; the others only have the remains of an
    incomplete state transfer. All other members are proven to have nothing else, and can join with their own
    data.
    """

    member: str
    position: Position | None
    captures: tuple[str, ...]
    reason: str
    contested: tuple[str, ...] = ()

    @property
    def needs_force(self) -> bool:
        """Whether a person must confirm the choice."""
        return bool(self.contested)


@dataclass(frozen=True, slots=True)
class NoChoice:
    """No member can be chosen; `reason` says what is missing, or that no bootstrap is needed."""

    reason: str


def choose(
    evidence: Evidence, verdict: Verdict, *, force: bool = False, wanted: str = ""
) -> Choice | NoChoice:
    """The most advanced member, or the `wanted` one.

    With `force`, other members may have commits of their own; those are captured.
    """
    if verdict.components:
        running = " and ".join(str(one) for one in verdict.components)
        return NoChoice(f"a Primary component runs: {running}")
    if verdict.authority is Authority.UNDETERMINABLE and not (verdict.illegible and wanted and force):
        return NoChoice(verdict.reason)
    if not wanted and any(question.kind is Uncertainty.OTHER_HISTORY for question in verdict.questions):
        return NoChoice(f"a person must decide which history to keep: {verdict.reason}")
    name = wanted or _first(evidence, verdict)
    held = _usable(evidence, verdict, name)
    if isinstance(held, NoChoice):
        return held
    at = held.position
    standings = compare_all(verdict.holdings, _NO_DATA, {name: Standing.IN})
    captures = tuple(one for one, standing in standings.items() if not standing.holds_nothing_else)
    contested = tuple(one for one in captures if standings[one] is not Standing.UNFINISHED)
    where = at or "without a position"
    reason = f"{name} is the most advanced ({where})" if not wanted else f"{name} was requested ({where})"
    if contested and not force:
        return NoChoice(f"{reason}, but {listed(contested)} may have data that it lacks")
    return Choice(name, at, captures, reason, contested)


def _usable(evidence: Evidence, verdict: Verdict, name: str) -> Holding | NoChoice:
    """The data of a member, if a server can be started on it.

    If no server could open the files of any member, the reason may be ours: a helper pod has no keys.
    """
    member, held = evidence.member(name), verdict.holdings.get(name)
    if member is not None and isinstance(member.recovered, Absent) and member.damaged:
        others = (one for one in evidence.members if not one.damaged)
        if any(_has_data(verdict.holdings[one.name]) or one.name in verdict.illegible for one in others):
            return NoChoice(f"no server can start on the files of {name}: {member.recovered.proof}")
    if isinstance(held, Known) and _has_data(held):
        return held.value
    if name in verdict.illegible:
        return Holding(Kind.UNJOINED)
    return NoChoice(f"{name} has no usable data of a Galera cluster")


def _has_data(held: Reading[Holding]) -> bool:
    return isinstance(held, Known) and held.value.kind in {Kind.DATA, Kind.UNJOINED}


def _first(evidence: Evidence, verdict: Verdict) -> str:
    """The most advanced member. Of those with the same data, one whose volume has space left."""
    leader = next(one for one, standing in verdict.standings.items() if standing is Standing.IN)
    equals = [*_operator_favourites(evidence, verdict), leader, *verdict.newest]
    return next((name for name in equals if not is_full(evidence.member(name))), leader)


def _operator_favourites(evidence: Evidence, verdict: Verdict) -> list[str]:
    """Return the newest members in the order in which a running recovery of the operator prefers them.

    If we start the member that it has chosen, we need not wait until it gives up.
    """
    facts = evidence.cluster
    if not facts.latched or not facts.state or facts.idle:
        return []
    highest_ordinal_first = [member.name for member in reversed(evidence.members)]
    return [name for name in (facts.chosen_pod, *highest_ordinal_first) if name in verdict.newest]


def operator_agrees(facts: ClusterFacts, member: str, position: Position | None) -> bool:
    """Tell whether the operator's recovery has chosen this member, and will not start it at another position.

    It writes the position that it has noted into ``grastate.dat``, even if the member has served since.
    """
    if facts.chosen_pod != member or facts.forced_pod:
        return False
    noted = [notes[member] for notes in (facts.state, facts.recovered) if member in notes]
    return bool(noted) and all(row.seqno < 0 or Position(row.uuid, row.seqno) == position for row in noted)


def confirm(evidence: Evidence, verdict: Verdict, target: Target) -> Choice | NoChoice:
    """The start from the target, or why the cluster must not be started from it.

    The target must have the data of all others. If a person has chosen it, what it may lack must be captured
    instead; a member whose data is contained in the most advanced one needs no capture if that one gets one.
    """
    chosen = target.remediation is Remediation.PROMOTE
    start = choose(evidence, verdict, force=chosen, wanted=target.member)
    if isinstance(start, NoChoice):
        return start
    if not chosen and target.member not in verdict.newest:
        return NoChoice(f"{target.member} does not have the latest data")
    standings = verdict.standings
    leaders = [one for one, standing in standings.items() if standing is Standing.IN]
    lost = [
        one
        for one in start.captures
        if one not in target.captures
        and not (standings[one] is Standing.CONTAINED and set(leaders) <= set(target.captures))
    ]
    if lost:
        return NoChoice(f"{listed(lost)} may have data that it lacks and that would not be captured")
    return start


def objection(evidence: Evidence, verdict: Verdict, target: Target) -> str:
    """The reason why `confirm` refuses; "" if it does not."""
    start = confirm(evidence, verdict, target)
    return start.reason if isinstance(start, NoChoice) else ""


def confirm_chosen(evidence: Evidence, verdict: Verdict, target: Target) -> Choice | NoChoice:
    """The start from a member that a person chose while servers accepted writes, now that all are stopped.

    All that served are captured, and all others receive its data, so only its own position matters.
    """
    member, held = evidence.member(target.member), verdict.holdings.get(target.member)
    if member is None or not isinstance(member.files, Known) or isinstance(member.recovered, Unread):
        return NoChoice(f"its files could not be read: {verdict.reason}")
    others = tuple(one.name for one in evidence.members if one is not member)
    return Choice(
        member.name, held.value.position if isinstance(held, Known) else None, others, target.reason
    )


def positions(verdict: Verdict, start: Choice) -> dict[str, Position]:
    """The members that can join with their own data, and `start.member`, with their positions.

    The others receive all data, also if Galera would accept their position: after a split, both sides count
    on from the same number.
    """
    found = {}
    for name, held in verdict.holdings.items():
        at = held.value.position if isinstance(held, Known) else None
        if at is not None and name not in start.captures:
            found[name] = at
    return found
