"""Chooses the member from which a cluster without a Primary component can be bootstrapped. Pure.

A choice requires that every member was read, and uses only authoritative positions. Neither
``safe_to_bootstrap`` nor the status of the operator counts (mariadb-operator#1701).
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass

from hasteward import Absent, Authority, Known, Reading, Remediation, Target, Unread
from hasteward_galera.analyse.authority import AuthorityDecision
from hasteward_galera.analyse.questions import Uncertainty
from hasteward_galera.analyse.space import is_full
from hasteward_galera.analyse.standing import DataKind, MemberContents, Reference, Standing, compare_all
from hasteward_galera.evidence import ClusterFacts, Evidence, MemberEvidence, Position
from hasteward_galera.facts.formatting import listed

#: A reference that contains nothing. In a comparison with it, a member's data counts as contained only if a
#: common server process has carried that data to the chosen member.
_NO_DATA = Reference("", -1, None, running=False, replicas=0)


@dataclass(frozen=True, slots=True)
class BootstrapChoice:
    """The decision to bootstrap from `member`. Its `position` is None if its data never had one.

    Joining would overwrite the data of the members in `captures`, so they are captured first. `contested` are
    the captured members that may have transactions which `member` lacks; the rest only have the remains of an
    incomplete state transfer. All other members provably have no data of their own, and can join with their
    existing files.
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


def choose_bootstrap_member(
    evidence: Evidence, verdict: AuthorityDecision, *, force: bool = False, wanted: str = ""
) -> BootstrapChoice | NoChoice:
    """Choose the member to bootstrap from: the `wanted` member, or by default the most advanced.

    Return NoChoice if a Primary component runs or if the bootstrap could lose data. With `force`, other
    members may have commits of their own; these members are then listed to be captured.
    """
    if verdict.components:
        running = " and ".join(str(component) for component in verdict.components)
        return NoChoice(f"a Primary component runs: {running}")
    # Illegible members were read but give no position. Reading again cannot help, so the user may decide.
    user_overrides = verdict.illegible and wanted and force
    if verdict.authority is Authority.UNDETERMINABLE and not user_overrides:
        return NoChoice(verdict.reason)
    if not wanted and any(question.kind is Uncertainty.OTHER_HISTORY for question in verdict.questions):
        return NoChoice(f"a person must decide which history to keep: {verdict.reason}")
    name = wanted or _best_candidate(evidence, verdict)
    data = _usable_data(evidence, verdict, name)
    if isinstance(data, NoChoice):
        return data
    # Compare the others with the chosen member alone. Data that it may lack must be captured (backed up).
    standings = compare_all(verdict.holdings, _NO_DATA, {name: Standing.IN})
    captures = tuple(other for other, standing in standings.items() if not standing.holds_nothing_else)
    contested = tuple(other for other in captures if standings[other] is not Standing.UNFINISHED)
    where = data.position or "without a position"
    reason = f"{name} was requested ({where})" if wanted else f"{name} is the most advanced ({where})"
    if contested and not force:
        return NoChoice(f"{reason}, but {listed(contested)} may have data that it lacks")
    return BootstrapChoice(
        member=name, position=data.position, captures=captures, reason=reason, contested=contested
    )


def startable_members(evidence: Evidence, decision: AuthorityDecision) -> list[MemberEvidence]:
    """Return the members on whose data a cluster could be started, however old that data is."""
    return [
        member
        for member in evidence.members
        if not isinstance(_usable_data(evidence, decision, member.name), NoChoice)
    ]


def _usable_data(evidence: Evidence, decision: AuthorityDecision, name: str) -> MemberContents | NoChoice:
    """Return the named member's data if a server can be started on it, otherwise NoChoice.

    Files that failed to open rule the member out only if another member has usable data. If no member's files
    could be opened, the fault may be ours: a helper pod has no encryption keys.
    """
    member = evidence.member(name)
    data = decision.holdings.get(name)
    if member is not None and isinstance(member.recovered, Absent) and member.damaged:
        others = (other for other in evidence.members if not other.damaged)
        if any(
            _has_data(decision.holdings[other.name]) or _may_start_anew(evidence, decision, other.name)
            for other in others
        ):
            return NoChoice(f"no server can start on the files of {name}: {member.recovered.proof}")
    if isinstance(data, Known) and _has_data(data):
        return data.value
    if _may_start_anew(evidence, decision, name):
        return MemberContents(DataKind.UNJOINED)
    return NoChoice(f"{name} has no usable data of a Galera cluster")


def _may_start_anew(evidence: Evidence, decision: AuthorityDecision, name: str) -> bool:
    """Tell whether a member whose files give no position (illegible) may start a new history with them.

    It may not if its volume has no user schema, while that of another member has.
    """
    has_schemas = {
        member.name: bool(member.files.value.schemas)
        for member in evidence.members
        if isinstance(member.files, Known)
    }
    is_emptied = has_schemas.get(name) is False and any(has_schemas.values())
    return name in decision.illegible and not is_emptied


def _has_data(data: Reading[MemberContents]) -> bool:
    """Tell whether a member is known to have complete data, with or without a Galera history."""
    return isinstance(data, Known) and data.value.kind in {DataKind.DATA, DataKind.UNJOINED}


def _best_candidate(evidence: Evidence, decision: AuthorityDecision) -> str:
    """Return the most advanced member. Among members with equal data, prefer one with free space."""
    # In an outage, the member with the standing IN is the most advanced, with which all others were compared.
    leader = next(member for member, standing in decision.standings.items() if standing is Standing.IN)
    candidates = [*_operator_favourites(evidence, decision), leader, *decision.newest]
    return next((name for name in candidates if not is_full(evidence.member(name))), leader)


def _operator_favourites(evidence: Evidence, decision: AuthorityDecision) -> list[str]:
    """Return the newest members in the order in which a running recovery of the operator prefers them.

    If we start the member that it has chosen, we need not wait until it gives up. The list is empty if no
    recovery is running, or if it has not read any member's state yet.
    """
    facts = evidence.cluster
    if not facts.latched or not facts.state or facts.idle:
        return []
    highest_ordinal_first = [member.name for member in reversed(evidence.members)]
    return [name for name in (facts.chosen_pod, *highest_ordinal_first) if name in decision.newest]


def operator_agrees(facts: ClusterFacts, member: str, position: Position | None) -> bool:
    """Tell whether the operator's recovery has chosen this member, and will not start it at another position.

    Then a repair need not wait for that recovery to end. The position matters because the operator writes the
    position from its status into ``grastate.dat``, even if the member has served since.
    """
    if facts.chosen_pod != member or facts.forced_pod:
        return False
    noted = [notes[member] for notes in (facts.state, facts.recovered) if member in notes]
    return bool(noted) and all(row.seqno < 0 or Position(row.uuid, row.seqno) == position for row in noted)


def confirm_bootstrap(
    evidence: Evidence, verdict: AuthorityDecision, target: Target
) -> BootstrapChoice | NoChoice:
    """Check that the cluster may be bootstrapped from the target, and return NoChoice if not.

    The target must have the data of all other members. If the user has chosen it (PROMOTE), any data that it
    may lack must be captured instead. A member whose data is contained in the most advanced member needs no
    capture of its own if the most advanced member is captured.
    """
    chosen_by_user = target.remediation is Remediation.PROMOTE
    start = choose_bootstrap_member(evidence, verdict, force=chosen_by_user, wanted=target.member)
    if isinstance(start, NoChoice):
        return start
    if not chosen_by_user and target.member not in verdict.newest:
        return NoChoice(f"{target.member} does not have the latest data")
    standings = verdict.standings
    leaders = [name for name, standing in standings.items() if standing is Standing.IN]
    leaders_are_captured = set(leaders) <= set(target.captures)
    lost = []
    for name in start.captures:
        is_saved_with_leaders = standings[name] is Standing.CONTAINED and leaders_are_captured
        if name not in target.captures and not is_saved_with_leaders:
            lost.append(name)
    if lost:
        return NoChoice(f"{listed(lost)} may have data that it lacks and that would not be captured")
    return start


def objection(evidence: Evidence, verdict: AuthorityDecision, target: Target) -> str:
    """Return why the cluster must not be bootstrapped from the target, or "" if it may be."""
    start = confirm_bootstrap(evidence, verdict, target)
    return start.reason if isinstance(start, NoChoice) else ""


def confirm_chosen(
    evidence: Evidence, verdict: AuthorityDecision, target: Target
) -> BootstrapChoice | NoChoice:
    """Confirm, now that all servers are stopped, a member that the user chose while they accepted writes.

    Every member that served is captured, and all other members receive the target's data. So only the
    target's own files have to be readable.
    """
    member = evidence.member(target.member)
    data = verdict.holdings.get(target.member)
    if member is None or not isinstance(member.files, Known) or isinstance(member.recovered, Unread):
        return NoChoice(f"its files could not be read: {verdict.reason}")
    others = tuple(other.name for other in evidence.members if other is not member)
    position = data.value.position if isinstance(data, Known) else None
    return BootstrapChoice(member=member.name, position=position, captures=others, reason=target.reason)


def joining_positions(verdict: AuthorityDecision, start: BootstrapChoice) -> dict[str, Position]:
    """Return the positions of the bootstrap member and of the members that can join with their own data.

    Captured members are left out, so that they receive a full transfer even if Galera would accept their
    position: after a split, both sides count on from the same seqno.
    """
    by_member = {}
    for name, data in verdict.holdings.items():
        position = data.value.position if isinstance(data, Known) else None
        if position is not None and name not in start.captures:
            by_member[name] = position
    return by_member


def restart_positions(
    verdict: AuthorityDecision,
    first: str,
    *,
    started: Mapping[str, Position],
    captured: Mapping[str, Position | None],
) -> dict[str, Position] | NoChoice:
    """Return the positions for a second bootstrap from `first`, or NoChoice if that could lose data.

    `started` are the `joining_positions` of the first bootstrap, and `captured` the members that it has
    captured. A member that is unchanged since then has nothing new, although no view shows that any more:
    `first` has replaced its own. A member without a position in the result receives all data.
    """
    now = {name: data.value.position for name, data in verdict.holdings.items() if isinstance(data, Known)}
    position, before = now.get(first), started.get(first)
    if position is None:
        return NoChoice(f"the position of {first} is unknown")
    if before is not None and (position.uuid != before.uuid or position.seqno < before.seqno):
        return NoChoice(f"{first} is at {position}, but was started at {before}")
    positions = {first: position}
    for name, standing in compare_all(verdict.holdings, _NO_DATA, {first: Standing.IN}).items():
        if name == first:
            continue
        current = now.get(name)
        was_read = name in now or name in verdict.illegible
        if standing is Standing.UNFINISHED or (was_read and name in captured and current == captured[name]):
            continue
        if not standing.holds_nothing_else and (current is None or current != started.get(name)):
            return NoChoice(f"{name} may have data that {first} lacks")
        if current is not None:
            positions[name] = current
    return positions
