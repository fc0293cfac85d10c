"""Decides who provably has the latest data. Pure."""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping
from dataclasses import dataclass, replace
from itertools import combinations
from typing import NamedTuple

from hasteward import Absent, Authority, Known, Reading, Unread
from hasteward_galera.analyse.components import (
    Component,
    cannot_accept_writes,
    components,
    may_run,
    new_and_empty,
    primary_servers,
    server_of,
    serves_without_history,
)
from hasteward_galera.analyse.last_stop import LastStopProof, former_history, outlived
from hasteward_galera.analyse.missing_tables import without_incomplete
from hasteward_galera.analyse.questions import (
    OpenQuestion,
    Uncertainty,
    no_position_questions,
    own_data_question,
    questions_about,
    unread_data_question,
)
from hasteward_galera.analyse.standing import (
    DataKind,
    MemberContents,
    Reference,
    Standing,
    compare,
    compare_all,
    contents_of,
)
from hasteward_galera.evidence import Evidence, MemberEvidence, Position, View
from hasteward_galera.facts.formatting import listed


@dataclass(frozen=True, slots=True)
class AuthorityDecision:
    """The decision on which members have the latest data (`newest`), and its basis.

    `components` are the Primary components with data. `component` is set if there is exactly one. `leader` is
    the most advanced member if there is no Primary component, otherwise "".

    `illegible` are the members whose data was read but gives no position, provided nothing else is unknown.
    `newest` then covers only the other members.
    """

    authority: Authority
    reason: str
    questions: tuple[OpenQuestion, ...]
    standings: Mapping[str, Standing]
    #: what was read of each member's data, by member name
    holdings: Mapping[str, Reading[MemberContents]]
    components: tuple[Component, ...]
    component: Component | None
    leader: str
    newest: tuple[str, ...]
    illegible: tuple[str, ...] = ()


def decide_authority(evidence: Evidence) -> AuthorityDecision:
    """Decide which members provably have the latest data.

    Every member is compared with the running component, or with the most advanced member. Without a proof no
    member is named as the newest, with one exception: if the only obstacle is members whose files give no
    position ("illegible"), the newest of the other members are named, so that a person can choose.
    """
    decision = _explain_new_history(evidence, _compare_members(evidence))
    if decision.authority is Authority.PROVABLE:
        return decision
    illegible = (
        _illegible_members(evidence, decision) if decision.authority is Authority.UNDETERMINABLE else ()
    )
    others_agree = all(question.kind is Uncertainty.UNREAD for question in decision.questions)
    # A server that is Primary under the zero UUID has no position, but may have newer data than all others.
    has_zero_uuid = any(serves_without_history(member) for member in evidence.members)
    if not illegible or not others_agree or has_zero_uuid:
        return replace(decision, illegible=illegible, leader="", newest=())
    reason = decision.reason
    if decision.leader:
        position = _position_of(decision.holdings[decision.leader])
        # among equals, the first is the one that is offered as a choice
        first = next(member.name for member in evidence.members if member.name in decision.newest)
        reason += f"; of the others, {first} is the most advanced, at {position}"
    return replace(decision, illegible=illegible, reason=reason)


def _explain_new_history(evidence: Evidence, decision: AuthorityDecision) -> AuthorityDecision:
    """Add a note to the decision's reason if the operator's bootstrap has reset a member's seqno to 0.

    Without the note, a member at seqno 1 would look nearly empty beside an older member at 57.
    """
    first = evidence.member(evidence.cluster.chosen_pod)
    if first is None:
        return decision
    former = former_history(evidence, first)
    if not former:
        return decision
    note = f"{first.name} still has its data of {former[:8]}, but counts from 0 since its bootstrap"
    return replace(decision, reason=f"{decision.reason}; {note}")


def _illegible_members(evidence: Evidence, decision: AuthorityDecision) -> tuple[str, ...]:
    """Return the members whose position stays unknown although everything about them was read.

    Return () if another attempt might tell more: a read has failed or was not made, or the running components
    could not be identified. Also return () if a server is Primary under the zero UUID (an unknown history)
    beside a regular component.
    """
    if any(
        question.kind in {Uncertainty.INVENTORY, Uncertainty.UNSETTLED} for question in decision.questions
    ):
        return ()
    unknown = [
        evidence.member(question.member)
        for question in decision.questions
        if question.kind is Uncertainty.UNREAD
    ]
    members = [member for member in unknown if member is not None]
    # A question that names no member is about servers of a component that did not answer.
    if len(members) < len(unknown) or any(component.view is None for component in decision.components):
        return ()
    # The others cannot be compared with a leader whose last component is unknown because a read has failed.
    leader = evidence.member(decision.leader)
    if leader is not None and leader.read_error:
        return ()
    has_zero_uuid = any(map(serves_without_history, members))
    if decision.components and has_zero_uuid:
        return ()
    # A server that tries to join a zero-UUID component never succeeds. Its files can be read only when
    # all are stopped, and then they are captured.
    all_were_read = all(
        _was_read(member) or (has_zero_uuid and cannot_accept_writes(member)) for member in members
    )
    return tuple(member.name for member in members) if all_were_read else ()


def _was_read(member: MemberEvidence) -> bool:
    """Tell whether no more can be learnt about a member: its files were read, or it serves without a UUID."""
    files_were_read = isinstance(member.files, Known) and not isinstance(member.recovered, Unread)
    return files_were_read or serves_without_history(member)


def _compare_members(evidence: Evidence) -> AuthorityDecision:
    """Compare the members' data, for a cluster with several, one or no Primary components.

    A component that is a new, empty cluster does not count. `leader` and `newest` are filled in as if no
    question were open; the caller clears them if necessary.
    """
    running = components(evidence)
    empty = new_and_empty(evidence, running)
    with_data = tuple(component for component in running if component not in empty)
    holdings = {member.name: contents_of(member) for member in evidence.members}
    questions = _inventory_questions(evidence)
    if len(with_data) > 1:
        return _judge_split(evidence, with_data, holdings, questions)
    if not with_data:
        return _judge_outage(evidence, without_incomplete(evidence, holdings), questions)
    empty_members: dict[str, Standing] = {}
    for component in empty:
        empty_members |= dict.fromkeys(component.members, Standing.EMPTY)
    return _judge_one_component(evidence, with_data[0], holdings, questions, empty_members)


def _inventory_questions(evidence: Evidence) -> list[OpenQuestion]:
    """Return an open question if the pods and PVCs could not be listed."""
    match evidence.inventory:
        case Known():
            return []
        case Absent(why) | Unread(why):
            return [OpenQuestion(Uncertainty.INVENTORY, f"the pods and PVCs could not be listed ({why})")]


def _judge_split(
    evidence: Evidence,
    running: tuple[Component, ...],
    holdings: Mapping[str, Reading[MemberContents]],
    questions: list[OpenQuestion],
) -> AuthorityDecision:
    """Judge a cluster in which several Primary components accept writes.

    The reference is the component that the operator directs clients to, or else the largest, which is the
    first in `running`. Members of other components count as having data of their own. The data of each
    remaining member (`holdings`) is compared with every component. The split is added to `questions`.
    """
    questions.append(_split_question(evidence, running))
    with_clients = [component for component in running if evidence.cluster.primary in component.members]
    reference = with_clients[0] if with_clients else running[0]
    standings = {}
    for member in evidence.members:
        if member.name in reference.members:
            standings[member.name] = Standing.IN
        elif any(member.name in component.members for component in running):
            standings[member.name] = Standing.OWN
        else:
            data = holdings[member.name]
            per_component = [compare(data, _reference(evidence, component)) for component in running]
            standings[member.name] = _combine_standings(per_component)
    return _conclude(questions, standings, holdings, running)


def _split_question(evidence: Evidence, running: tuple[Component, ...]) -> OpenQuestion:
    """Report several components as a split-brain, unless they may be one component that was seen twice.

    The servers are not queried at the same instant. If two views share a server, the component has changed
    between the queries.
    """
    if any(server.view is None for server in primary_servers(evidence).values()):
        text = "the components could not be told apart: not every server has a view of its component"
        return OpenQuestion(Uncertainty.UNSETTLED, text)
    views = [component.view for component in running if component.view]
    if any(view.meets(other) for view, other in combinations(views, 2)):
        server_count = sum(len(component.members) for component in running)
        text = f"the component changed while its {server_count} servers were queried"
        return OpenQuestion(Uncertainty.UNSETTLED, text)
    sides = " and ".join(str(component) for component in running)
    text = f"{len(running)} Primary components accept writes independently: {sides}"
    return OpenQuestion(Uncertainty.TWO_COMPONENTS, text)


def _combine_standings(standings: list[Standing]) -> Standing:
    """Reduce the results of comparing one member with each of several components to one standing.

    CONTAINED wins, because data that any component has is not the member's alone. If no comparison shows that
    the data is contained, missing, unusable or unknown, the member counts as having data of its OWN.
    """
    for standing in (
        Standing.CONTAINED,
        Standing.EMPTY,
        Standing.UNFINISHED,
        Standing.UNJOINED,
        Standing.UNKNOWN,
    ):
        if standing in standings:
            return standing
    return Standing.OWN


def _reference(evidence: Evidence, component: Component) -> Reference:
    """Return a running component as the reference that other members' data is compared with."""
    replicas = evidence.cluster.replicas
    return Reference(component.uuid, component.seqno, component.view, running=True, replicas=replicas)


def _judge_one_component(
    evidence: Evidence,
    component: Component,
    holdings: Mapping[str, Reading[MemberContents]],
    questions: list[OpenQuestion],
    empty: Mapping[str, Standing],
) -> AuthorityDecision:
    """Judge a cluster with one Primary component, by comparing every other member with that component.

    `holdings` is what was read of each member's data. `empty` has the members that run a new, empty cluster
    of their own. New questions are added to `questions`.
    """
    reference = _reference(evidence, component)
    if len(component.members) > component.size:
        text = (
            f"{listed(component.members)} report a component of {component.size}, so not all are in the"
            " same one"
        )
        questions.append(OpenQuestion(Uncertainty.UNSETTLED, text))
    known = dict.fromkeys(component.members, Standing.IN)
    # members that did not answer us, but are in the component's view
    known |= {
        member.name: Standing.CONTAINED
        for member in evidence.members
        if _is_only_listed_in_view(member, component)
    }
    known |= empty
    known |= _left_in_former_history(evidence, holdings, component.members)
    standings = compare_all(holdings, reference, known)
    for member in evidence.members:
        standing = standings[member.name]
        questions += questions_about(member, standing, holdings[member.name], str(component), component.uuid)
    if any(question.kind is Uncertainty.OWN_BRANCH for question in questions):
        # members of the component that we could not query may have more data
        questions += _unanswered_questions(component)
    proof = f"{component} is the only Primary component and has the data of {_describe_coverage(standings)}"
    return _conclude(
        questions,
        standings,
        holdings,
        (component,),
        component=component,
        newest=tuple(
            name for name in component.members if _has_applied_everything(evidence.member(name), component)
        ),
        proof=proof,
    )


def _left_in_former_history(
    evidence: Evidence, holdings: Mapping[str, Reading[MemberContents]], reference: tuple[str, ...]
) -> dict[str, Standing]:
    """Return the standing PRESUMED for members that still have the cluster's UUID from before a bootstrap.

    The operator's bootstrap can give the `reference` members a new UUID although they keep their data. A
    member with the old UUID has not diverged if the bootstrapped member (`first`) had all its data. Only the
    operator's status links the two UUIDs, so that is presumed and not proven: such a member is still captured
    before it is overwritten.
    """
    first = evidence.member(evidence.cluster.chosen_pod)
    renumbered = [member.name for member in evidence.members if former_history(evidence, member)]
    if first is None or reference[0] not in renumbered:
        return {}
    standings = {}
    for member in evidence.members:
        has_old_position = member.name not in renumbered and _position_of(holdings[member.name]) is not None
        if has_old_position and outlived(evidence, first, member) is LastStopProof.PROVEN:
            standings[member.name] = Standing.PRESUMED
    return standings


def _describe_coverage(standings: Mapping[str, Standing]) -> str:
    """Describe whose data the decision covers: all members, except any with data but no history.

    Such data raises no open question, but overwriting it needs --force.
    """
    unjoined = [name for name, standing in standings.items() if standing is Standing.UNJOINED]
    if not unjoined:
        return "all members"
    return f"all members except {listed(unjoined)} (data without a history cannot be compared)"


def _unanswered_questions(component: Component) -> list[OpenQuestion]:
    """Return an open question if some servers of the component did not answer."""
    if len(component.members) == component.size:
        return []
    text = f"only {len(component.members)} of the {component.size} servers of the component answered"
    return [OpenQuestion(Uncertainty.UNREAD, text)]


def _has_applied_everything(member: MemberEvidence | None, component: Component) -> bool:
    """Tell whether the member is Synced and has applied all of the component's write-sets.

    Write-sets that are still in its receive queue would be lost with its process.
    """
    server = server_of(member)
    if server is None or not server.synced:
        return False
    return server.queue == 0 or server.seqno == component.seqno


def _is_only_listed_in_view(member: MemberEvidence, component: Component) -> bool:
    """Tell whether a member that reported no position is running and listed in the component's view.

    Such a member belongs to the component although it did not tell us so, and has no data of its own. If its
    files were read, they are better evidence, and the answer is False.
    """
    if member.name in component.members or member.name not in component.names:
        return False
    if isinstance(member.files, Known):
        return False
    server = server_of(member)
    return may_run(member) and (server is None or server.position is None)


def _judge_outage(
    evidence: Evidence, holdings: Mapping[str, Reading[MemberContents]], questions: list[OpenQuestion]
) -> AuthorityDecision:
    """Judge a cluster without a Primary component, by comparing all members with the most advanced.

    `holdings` is what was read of each member's data. Each member that is unread, or may have data of its
    own, adds an open question to `questions`.
    """
    unknown = [
        unread_data_question(member, holdings[member.name])
        for member in evidence.members
        if _position_is_unknown(holdings[member.name])
    ]
    leader = _most_advanced(evidence, holdings)
    if leader is None:
        questions += unknown or no_position_questions(holdings)
        standings = {name: _standing_without_reference(reading) for name, reading in holdings.items()}
        return _conclude(questions, standings, holdings, ())
    name = leader.member.name
    position = leader.position
    reference = Reference(
        position.uuid, position.seqno, leader.view, running=False, replicas=evidence.cluster.replicas
    )
    known = {name: Standing.IN} | _left_in_former_history(evidence, holdings, (name,))
    standings = compare_all(holdings, reference, known)
    for member in evidence.members:
        if standings[member.name] is Standing.OWN:
            questions.append(own_data_question(member, holdings[member.name], name, position.uuid))
    already_reported = {question.member for question in unknown}
    unknown += [
        unread_data_question(member, holdings[member.name])
        for member in evidence.members
        if standings[member.name] is Standing.UNKNOWN and member.name not in already_reported
    ]
    questions += unknown
    # an equal seqno in another branch is different data
    linked = (other for other, standing in standings.items() if standing in {Standing.IN, Standing.CONTAINED})
    damaged = {member.name for member in evidence.members if member.damaged} - {name}
    newest = tuple(
        other for other in linked if _position_of(holdings[other]) == position and other not in damaged
    )
    return _conclude(
        questions,
        standings,
        holdings,
        (),
        leader=name,
        newest=newest,
        proof=f"there is no Primary component, and {name} has the data of {_describe_coverage(standings)},"
        f" up to {position}",
    )


def _position_is_unknown(reading: Reading[MemberContents]) -> bool:
    """Tell whether a member's data could not be read, or has a history but no known position."""
    match reading:
        case Known(data):
            return data.kind is DataKind.DATA and data.position is None
        case Absent() | Unread():
            return True


def _position_of(reading: Reading[MemberContents]) -> Position | None:
    return reading.value.position if isinstance(reading, Known) else None


def _standing_without_reference(reading: Reading[MemberContents]) -> Standing:
    """Return a member's standing when there is nothing to compare with: only its kind of data counts.

    The kinds EMPTY, UNFINISHED and UNJOINED have a standing of the same name. Ordinary data is UNKNOWN.
    """
    match reading:
        case Known(data) if data.kind is not DataKind.DATA:
            return Standing(data.kind.value)
        case Known() | Absent() | Unread():
            return Standing.UNKNOWN


class _Candidate(NamedTuple):
    """A member with a known position, and its last view."""

    member: MemberEvidence
    position: Position
    view: View | None


def _most_advanced(evidence: Evidence, holdings: Mapping[str, Reading[MemberContents]]) -> _Candidate | None:
    """Return the most advanced member, or None if no member has a position.

    A member whose files no server could open ranks last, whatever ``grastate.dat`` says. Next the history
    decides, because seqnos of different histories cannot be compared: a history that the operator's bootstrap
    has just begun is preferred, then the most common. Then the highest seqno wins; among equals, the
    operator's primary, and then the lowest ordinal.
    """
    candidates = []
    for member in evidence.members:
        data = holdings[member.name]
        if isinstance(data, Known) and data.value.position is not None:
            candidates.append(_Candidate(member, data.value.position, data.value.view))
    members_per_history = Counter(candidate.position.uuid for candidate in candidates)

    def rank(candidate: _Candidate) -> tuple[int, ...]:
        return (
            not candidate.member.damaged,
            bool(former_history(evidence, candidate.member)),
            members_per_history[candidate.position.uuid],
            candidate.position.seqno,
            candidate.member.name == evidence.cluster.primary,
            -candidate.member.ordinal,
        )

    return max(candidates, key=rank, default=None)


def _proves_divergence(questions: list[OpenQuestion]) -> bool:
    """Tell whether the open questions show diverged members, rather than just missing evidence."""
    kinds = {question.kind for question in questions}
    # Nothing is proven if the members could not be listed, or the components could not be told apart.
    if kinds & {Uncertainty.INVENTORY, Uncertainty.UNSETTLED}:
        return False
    if kinds & {Uncertainty.TWO_COMPONENTS, Uncertainty.OTHER_HISTORY}:
        return True
    # An unread member could be the missing link between two branches.
    return Uncertainty.OWN_BRANCH in kinds and Uncertainty.UNREAD not in kinds


def _conclude(
    questions: list[OpenQuestion],
    standings: Mapping[str, Standing],
    holdings: Mapping[str, Reading[MemberContents]],
    running: tuple[Component, ...],
    *,
    component: Component | None = None,
    leader: str = "",
    newest: tuple[str, ...] = (),
    proof: str = "",
) -> AuthorityDecision:
    """Build the decision: PROVABLE, with `proof` as its reason, only if no question is open.

    A member's standing is PRESUMED if it probably has no data of its own. That opens no question, but the
    reason mentions it.
    """
    if not questions:
        authority = Authority.PROVABLE
        reason = proof
        presumed = [name for name, standing in standings.items() if standing is Standing.PRESUMED]
        if presumed:
            reason += (
                f" (for {listed(presumed)} this is only likely, by its seqno; it is not overwritten without"
                " --force)"
            )
    else:
        authority = Authority.DIVERGED if _proves_divergence(questions) else Authority.UNDETERMINABLE
        reason = "; ".join(question.text for question in questions)
    return AuthorityDecision(
        authority=authority,
        reason=reason,
        questions=tuple(questions),
        standings=standings,
        holdings=holdings,
        components=running,
        component=component,
        leader=leader,
        newest=newest,
    )
