"""Tells whether the member with `safe_to_bootstrap` really stopped last, without stopping a server. Pure.

The flag alone proves nothing: an empty volume has it, and so has a member that ran alone in a split. There
are two other signs. Its position is the highest; and it was still in the component when each of the others
left. One sign is needed for every other member, and no sign may speak against it.

This only decides whether mariadb-operator is left alone. A repair that starts the cluster reads all volumes.
"""

from __future__ import annotations

from collections.abc import Collection
from dataclasses import replace
from enum import StrEnum

from hasteward import Known
from hasteward_galera.analyse.components import components, possible_writers, server_of
from hasteward_galera.analyse.standing import contents_of
from hasteward_galera.evidence import ClusterFacts, Evidence, LastStop, MemberEvidence, Position
from hasteward_galera.resources import ZERO


class LastStopProof(StrEnum):
    """What the evidence says of the claim that a member stopped last."""

    PROVEN = "proven"
    MISSING = "missing"
    REFUTED = "refuted"


def flagged_member(evidence: Evidence) -> MemberEvidence | None:
    """Return the member that the operator bootstraps, or will, because it has `safe_to_bootstrap`.

    Once the operator has chosen a member, only that member is considered. A member that this run has already
    proven to have stopped last counts even if its flag is no longer visible. Return None if there is none.
    """
    facts = evidence.cluster
    for member in evidence.members:
        if facts.chosen_pod not in {"", member.name}:
            continue
        if _has_bootstrap_flag(member, facts) or member.name == evidence.proven_last:
            return member
    return None


def stopped_last(evidence: Evidence, candidate: MemberEvidence) -> LastStopProof:
    """Try to prove that the candidate stopped after every member that would lose its data by joining it."""
    proofs = {outlived(evidence, candidate, member) for member in members_at_stake(evidence, candidate)}
    if LastStopProof.REFUTED in proofs:
        return LastStopProof.REFUTED
    # The operator replaces pods during its recovery, and their logs go with them.
    if LastStopProof.MISSING in proofs and candidate.name != evidence.proven_last:
        return LastStopProof.MISSING
    return LastStopProof.PROVEN


def members_at_stake(evidence: Evidence, first: MemberEvidence) -> list[MemberEvidence]:
    """Return the members that still have their own data, which they lose when they join `first`.

    `first` is the member that starts the cluster. All others are at stake, except for those that have already
    joined it after the operator's bootstrap.
    """
    others = [member for member in evidence.members[: evidence.cluster.replicas] if member is not first]
    if first.name != evidence.cluster.chosen_pod:
        return others
    if not _is_in_component(evidence, first):
        return others
    return [member for member in others if not _has_followed(evidence, member)]


def outlived(evidence: Evidence, candidate: MemberEvidence, other: MemberEvidence) -> LastStopProof:
    """Try to prove that the candidate has all the data that `other` had when `other` stopped.

    There are two proofs: the candidate's position is not lower, or it was still in the component when `other`
    shut down cleanly. Another history, a bootstrap flag on `other`, or a sign of a split refutes the claim.
    """
    candidate_stop = stop_of(evidence, candidate)
    other_stop = stop_of(evidence, other)
    if candidate_stop is None or other_stop is None:
        return LastStopProof.MISSING
    if candidate_stop.uuid != other_stop.uuid or _has_bootstrap_flag(other, evidence.cluster):
        return LastStopProof.REFUTED
    if other_stop.position is None:
        return LastStopProof.MISSING
    if _went_on_without(candidate.name, candidate_stop, other_stop) or _missed_a_view(evidence, other_stop):
        return LastStopProof.REFUTED
    # A lower position was refuted above, so a known position is high enough.
    if candidate_stop.position is not None:
        return LastStopProof.PROVEN
    # Only a clean shutdown shows the order: members that were killed together are in each other's last view.
    left_before = other_stop.view is not None and _was_shut_down(other)
    return LastStopProof.PROVEN if left_before else LastStopProof.MISSING


def may_lack_data(evidence: Evidence, chosen: MemberEvidence) -> bool:
    """Tell whether another member went on without `chosen`, which the operator picked for its seqno."""
    chosen_stop = stop_of(evidence, chosen)
    if chosen_stop is None:
        return False
    other_stops = [stop_of(evidence, member) for member in members_at_stake(evidence, chosen)]
    return any(_went_on_without(chosen.name, chosen_stop, stop) for stop in other_stops if stop is not None)


def member_ahead_of(evidence: Evidence, member: MemberEvidence, incomplete: Collection[str] = ()) -> str:
    """Return a member that is known to have all data of this member and more; "" if none is known.

    The `incomplete` members have lost files, so they do not have all that their position says.
    """
    stop = stop_of(evidence, member)
    if stop is None or stop.position is None:
        return ""
    for other in evidence.members:
        other_stop = stop_of(evidence, other)
        if other.damaged or other.name in incomplete or other_stop is None or other_stop.position is None:
            continue
        is_further = other_stop.uuid == stop.uuid and other_stop.position > stop.position
        if is_further and _were_together(other.name, other_stop, stop):
            return other.name
    return ""


def former_history(evidence: Evidence, member: MemberEvidence) -> str:
    """Return the UUID that the member had before the operator's current recovery gave it a new one, or "".

    A member that is bootstrapped with seqno -1 keeps its data, but counts from 0 under a new UUID.
    """
    facts = evidence.cluster
    first = evidence.member(facts.chosen_pod)
    noted = facts.state.get(facts.chosen_pod)
    if first is None or noted is None or noted.uuid == ZERO or _is_empty(first):
        return ""
    new_history = _history_uuid(first)
    if new_history in {"", noted.uuid} or _history_uuid(member) != new_history:
        return ""
    return noted.uuid


def stop_of(evidence: Evidence, member: MemberEvidence) -> LastStop | None:
    """Return where the member stopped before the current recovery, or None if that is unknown.

    The sources are, best first: its server or files, its log, and the operator's status. If the best source
    has no position, the position is taken from the next source with the same history.
    """
    facts = evidence.cluster
    is_chosen = member.name == facts.chosen_pod
    # Once the operator has bootstrapped the member, its server and files no longer show where it stopped.
    has_gone_on = is_chosen and (_is_in_component(evidence, member) or former_history(evidence, member))
    stops = []
    data = contents_of(member)
    if isinstance(data, Known) and not has_gone_on:
        stops.append(LastStop(data.value.uuid or ZERO, data.value.position, view=data.value.view))
    # A member that has joined since has more data than its log says. That is no harm in the chosen member.
    if member.last_stop is not None and (is_chosen or not member.last_stop.joined):
        stops.append(member.last_stop)
    stops += _noted_stops(facts, member.name)
    if has_gone_on and member.name in facts.state:
        stops = [stop for stop in stops if stop.uuid == facts.state[member.name].uuid]
    if not stops:
        return None
    best = stops[0]
    positions = [stop.position for stop in stops if stop.position is not None and stop.uuid == best.uuid]
    return replace(best, position=positions[0]) if positions else best


def _noted_stops(facts: ClusterFacts, name: str) -> list[LastStop]:
    """Return the positions that the operator's current recovery has recorded for the named member.

    The status keeps the positions of a finished recovery until the next begins; these are ignored.
    """
    stops = []
    for notes in (facts.recovered, facts.state):
        if facts.latched and name in notes:
            noted = notes[name]
            has_position = noted.uuid != ZERO and noted.seqno >= 0
            stops.append(LastStop(noted.uuid, Position(noted.uuid, noted.seqno) if has_position else None))
    return stops


def _has_bootstrap_flag(member: MemberEvidence, facts: ClusterFacts) -> bool:
    """Tell whether the member had `safe_to_bootstrap`, by the operator's status, its files or its log."""
    noted = facts.state.get(member.name) if facts.latched else None
    # The operator itself sets the flag in the file of the member that it has chosen.
    if noted is not None and (noted.safe or facts.chosen_pod):
        return noted.safe
    if isinstance(member.files, Known):
        return member.files.value.grastate is not None and member.files.value.grastate.safe
    return member.last_stop is not None and member.only_waits and member.last_stop.safe


def _went_on_without(name: str, stop: LastStop, other_stop: LastStop) -> bool:
    """Tell whether another member continued their history without member `name`, which stopped at `stop`.

    If so, `name` may lack commits. Any of three signs counts: `name` is not in the other's last view; `name`
    ran alone, and the other got past the seqno at which they parted; or the other's position is higher.
    """
    if other_stop.position is None or other_stop.uuid != stop.uuid:
        return False
    if other_stop.view is not None and not _were_together(name, stop, other_stop):
        return True
    # After a kill, the other member's view can still be the one from before a split.
    ran_alone = stop.view is not None and len(stop.view.nodes) == 1
    if ran_alone and stop.view_since is not None and other_stop.position.seqno > stop.view_since:
        return True
    return stop.position is not None and other_stop.position > stop.position


def _missed_a_view(evidence: Evidence, stop: LastStop) -> bool:
    """Tell whether the member that ended at `stop` has missed a membership change that another member saw.

    The change was missed if it lies between the seqno at which this member's last view formed (`view_since`)
    and its final seqno. Then the member either ran apart in a split, or was killed with an outdated view. In
    both cases its view proves nothing.
    """
    if stop.view_since is None or stop.position is None:
        return False
    for member in evidence.members:
        witness = member.last_stop
        if witness is None or witness.view_since is None or witness.uuid != stop.uuid:
            continue
        if stop.view_since < witness.view_since < stop.position.seqno:
            return True
    return False


def _were_together(name: str, stop: LastStop, other_stop: LastStop) -> bool:
    """Tell whether member `name`, which stopped at `stop`, was in the last component of another member."""
    if other_stop.view is None:
        return False
    if stop.view is not None:
        return stop.view.meets(other_stop.view)
    return name in other_stop.view.names


def _was_shut_down(member: MemberEvidence) -> bool:
    """Tell whether a member whose last view is known was shut down cleanly, rather than killed."""
    if isinstance(member.files, Known):
        return member.files.value.view is None  # a clean shutdown removes gvwstate.dat
    return server_of(member) is None  # then the view is from `last_stop`, which has none after a crash


def _is_in_component(evidence: Evidence, member: MemberEvidence) -> bool:
    """Tell whether the member's server is in a Primary component.

    A server joins before it opens its socket. So a running server without a socket counts too, if its log or
    another server's view shows that it has joined.
    """
    server = server_of(member)
    if server is not None:
        return server.primary
    runs = (
        isinstance(member.pod, Known)
        and member.pod.value.running
        and member.name not in possible_writers(evidence)
    )
    has_joined = member.last_stop is not None and member.last_stop.joined
    is_listed = any(member.name in component.names for component in components(evidence))
    return runs and (has_joined or is_listed)


def _has_followed(evidence: Evidence, member: MemberEvidence) -> bool:
    """Tell whether the member has joined the bootstrapped member, or has begun a state transfer from it.

    A transfer first erases the member's UUID, so a UUID that has changed counts too.
    """
    if _is_in_component(evidence, member) or member.transfer_failed:
        return True
    stop = stop_of(evidence, member)
    noted = evidence.cluster.state.get(member.name)
    return stop is not None and noted is not None and noted.uuid not in {ZERO, stop.uuid}


def _history_uuid(member: MemberEvidence) -> str:
    """Return the UUID of the member's Galera history, or "" if it is unknown."""
    data = contents_of(member)
    return data.value.uuid if isinstance(data, Known) else ""


def _is_empty(member: MemberEvidence) -> bool:
    """Tell whether the member is known to have no user schema."""
    if isinstance(member.files, Known):
        return not member.files.value.schemas
    server = server_of(member)
    return server is not None and server.empty
