"""Decides who provably has the latest data. Pure."""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping
from dataclasses import dataclass, replace

from hasteward import Absent, Authority, Known, Reading, Unread
from hasteward_galera.analyse.components import (
    Component,
    cannot_accept_writes,
    components,
    new_and_empty,
    server_of,
    serves_without_history,
)
from hasteward_galera.analyse.last_stop import Proof, former_history, outlived
from hasteward_galera.analyse.questions import OpenQuestion, Uncertainty, ask, own, unread, without_position
from hasteward_galera.analyse.standing import (
    Holding,
    Kind,
    Reference,
    Standing,
    compare,
    compare_all,
    holding,
)
from hasteward_galera.evidence import Evidence, MemberEvidence, Position, View
from hasteward_galera.facts.formatting import listed


@dataclass(frozen=True, slots=True)
class Verdict:
    """The verdict and its basis.

    `components` are the Primary components with data; `component` is the only one, else None. `leader` is the
    most advanced member if there is no Primary component, else empty.

    `illegible` are the members whose data was read, but gives no position, if nothing else is unknown. Then
    `newest` is said of the others only.
    """

    authority: Authority
    reason: str
    questions: tuple[OpenQuestion, ...]
    standings: Mapping[str, Standing]
    holdings: Mapping[str, Reading[Holding]]
    components: tuple[Component, ...]
    component: Component | None
    leader: str
    newest: tuple[str, ...]
    illegible: tuple[str, ...] = ()


def judge(evidence: Evidence) -> Verdict:
    """Compare every member with the running component, or with the most advanced member."""
    verdict = _explain_new_history(evidence, _compare(evidence))
    if verdict.authority is Authority.PROVABLE:
        return verdict
    illegible = _illegible(evidence, verdict) if verdict.authority is Authority.UNDETERMINABLE else ()
    agreed = illegible and all(question.kind is Uncertainty.UNREAD for question in verdict.questions)
    # those that serve under the zero UUID have gone on from any position that the others have
    agreed = agreed and not any(serves_without_history(member) for member in evidence.members)
    if not agreed:
        return replace(verdict, illegible=illegible, leader="", newest=())
    reason = verdict.reason
    if verdict.leader:
        at = _at(verdict.holdings[verdict.leader])
        # among equals, the first is the one that is offered as a choice
        first = next(member.name for member in evidence.members if member.name in verdict.newest)
        reason += f"; of the others, {first} is the most advanced, at {at}"
    return replace(verdict, illegible=illegible, reason=reason)


def _explain_new_history(evidence: Evidence, verdict: Verdict) -> Verdict:
    """Without this note, a member at seqno 1 would look nearly empty beside an older one at 57."""
    first = evidence.member(evidence.cluster.chosen_pod)
    if first is None or not (former := former_history(evidence, first)):
        return verdict
    note = f"{first.name} still has its data of {former[:8]}, but counts from 0 since its bootstrap"
    return replace(verdict, reason=f"{verdict.reason}; {note}")


def _illegible(evidence: Evidence, verdict: Verdict) -> tuple[str, ...]:
    """The members of which nothing more can be read; none if a read has failed, or was not made."""
    if any(question.kind in {Uncertainty.INVENTORY, Uncertainty.UNSETTLED} for question in verdict.questions):
        return ()
    unknown = [evidence.member(one.member) for one in verdict.questions if one.kind is Uncertainty.UNREAD]
    members = [member for member in unknown if member is not None]
    if len(members) < len(unknown) or any(one.view is None for one in verdict.components):
        return ()
    zero = any(map(serves_without_history, members))
    if verdict.components and zero:
        return ()
    # A server that tries to join those under the zero UUID never gets there. Its files can be read only when
    # all are stopped, and then they are captured.
    known = all(_was_read(member) or (zero and cannot_accept_writes(member)) for member in members)
    return tuple(member.name for member in members) if known else ()


def _was_read(member: MemberEvidence) -> bool:
    files = isinstance(member.files, Known) and not isinstance(member.recovered, Unread)
    return files or serves_without_history(member)


def _compare(evidence: Evidence) -> Verdict:
    """The verdict, with `leader` and `newest` as if no question were open."""
    found = components(evidence)
    new = new_and_empty(evidence, found)
    found = tuple(one for one in found if one not in new)
    holdings = {member.name: holding(member) for member in evidence.members}
    inventory = _inventory(evidence)
    if len(found) > 1:
        return _split(evidence, found, holdings, inventory)
    if found:
        empty = dict.fromkeys((name for one in new for name in one.members), Standing.EMPTY)
        return _running(evidence, found[0], holdings, inventory, empty)
    return _none_running(evidence, holdings, inventory)


def _inventory(evidence: Evidence) -> list[OpenQuestion]:
    match evidence.inventory:
        case Known():
            return []
        case Absent(why) | Unread(why):
            return [OpenQuestion(Uncertainty.INVENTORY, f"the pods and claims could not be listed ({why})")]


def _split(
    evidence: Evidence,
    found: tuple[Component, ...],
    holdings: Mapping[str, Reading[Holding]],
    questions: list[OpenQuestion],
) -> Verdict:
    """Several components accept writes; the reference is the one that the operator directs clients to."""
    seen = sum(len(one.members) for one in found)
    if any(server.view is None for m in evidence.members if (server := server_of(m)) and server.primary):
        text = "the components could not be told apart: not every server has a view of its component"
        questions.append(OpenQuestion(Uncertainty.UNSETTLED, text))
    elif any(a.view and b.view and a.view.meets(b.view) for a in found for b in found if a is not b):
        text = f"the component changed while its {seen} servers were queried"
        questions.append(OpenQuestion(Uncertainty.UNSETTLED, text))
    else:
        words = " and ".join(str(one) for one in found)
        text = f"{len(found)} Primary components accept writes independently: {words}"
        questions.append(OpenQuestion(Uncertainty.TWO_COMPONENTS, text))
    kept = next((one for one in found if evidence.cluster.primary in one.members), found[0])
    standings = {}
    for member in evidence.members:
        if member.name in kept.members:
            standings[member.name] = Standing.IN
        elif any(member.name in one.members for one in found):
            standings[member.name] = Standing.OWN
        else:
            standings[member.name] = _weakest(
                [compare(holdings[member.name], _reference(evidence, one)) for one in found]
            )
    return _conclude(questions, standings, holdings, found)


def _weakest(found: list[Standing]) -> Standing:
    """Compared with several components: data that is in any of them counts as contained."""
    for wanted in (
        Standing.CONTAINED,
        Standing.EMPTY,
        Standing.UNFINISHED,
        Standing.UNJOINED,
        Standing.UNKNOWN,
    ):
        if wanted in found:
            return wanted
    return Standing.OWN


def _reference(evidence: Evidence, component: Component) -> Reference:
    replicas = evidence.cluster.replicas
    return Reference(component.uuid, component.seqno, component.view, running=True, replicas=replicas)


def _running(
    evidence: Evidence,
    component: Component,
    holdings: Mapping[str, Reading[Holding]],
    questions: list[OpenQuestion],
    empty: Mapping[str, Standing],
) -> Verdict:
    reference = _reference(evidence, component)
    if len(component.members) > component.size:
        text = (
            f"{listed(component.members)} report a component of {component.size}, so not all are in the"
            " same one"
        )
        questions.append(OpenQuestion(Uncertainty.UNSETTLED, text))
    inside = dict.fromkeys(component.members, Standing.IN)
    # members that did not answer us, but are in the component's view
    inside |= {m.name: Standing.CONTAINED for m in evidence.members if _counted_in(m, component)}
    inside |= empty
    inside |= _left_in_former_history(evidence, holdings, component.members)
    standings = compare_all(holdings, reference, inside)
    for member in evidence.members:
        standing = standings[member.name]
        questions += ask(member, standing, holdings[member.name], str(component), component.uuid)
    if any(question.kind is Uncertainty.OWN_BRANCH for question in questions):
        # members of the component that we could not query may have more data
        questions += _unseen(component)
    words = f"{component} is the only Primary component and has the data of {_compared(standings)}"
    return _conclude(
        questions,
        standings,
        holdings,
        (component,),
        component=component,
        newest=tuple(name for name in component.members if _complete(evidence.member(name), component)),
        words=words,
    )


def _left_in_former_history(
    evidence: Evidence, holdings: Mapping[str, Reading[Holding]], reference: tuple[str, ...]
) -> dict[str, Standing]:
    """Return the members that differ from the reference only because a bootstrap has changed its UUID.

    That is no split brain. But the link rests on the operator's status, so they are captured all the same.
    """
    first = evidence.member(evidence.cluster.chosen_pod)
    renumbered = [member.name for member in evidence.members if former_history(evidence, member)]
    if first is None or reference[0] not in renumbered:
        return {}
    return {
        member.name: Standing.PRESUMED
        for member in evidence.members
        if member.name not in renumbered and _at(holdings[member.name]) is not None
        if outlived(evidence, first, member) is Proof.PROVEN
    }


def _compared(standings: Mapping[str, Standing]) -> str:
    """Whose data the verdict covers. Data without a history opens no question, but needs --force."""
    unjoined = [name for name, standing in standings.items() if standing is Standing.UNJOINED]
    if not unjoined:
        return "all members"
    return f"all members except {listed(unjoined)} (data without a history cannot be compared)"


def _unseen(component: Component) -> list[OpenQuestion]:
    if len(component.members) == component.size:
        return []
    text = f"only {len(component.members)} of the {component.size} servers of the component answered"
    return [OpenQuestion(Uncertainty.UNREAD, text)]


def _complete(member: MemberEvidence | None, component: Component) -> bool:
    """Whether it has applied all write-sets: those in its receive queue are lost with its process."""
    server = server_of(member)
    if server is None or not server.synced:
        return False
    return server.queue == 0 or server.seqno == component.seqno


def _counted_in(member: MemberEvidence, component: Component) -> bool:
    """Whether a member that could not be queried is in the component's view. Its files, if read, say more."""
    if member.name in component.members or member.name not in component.names:
        return False
    if isinstance(member.files, Known):
        return False
    server = server_of(member)
    runs = isinstance(member.pod, Unread) or (isinstance(member.pod, Known) and member.pod.value.alive)
    return runs and (server is None or server.position is None)


def _none_running(
    evidence: Evidence, holdings: Mapping[str, Reading[Holding]], questions: list[OpenQuestion]
) -> Verdict:
    """Without a Primary component: the most advanced member, if it provably has the data of all others."""
    unknown = [
        unread(member, holdings[member.name])
        for member in evidence.members
        if _unknown(holdings[member.name])
    ]
    leader = _furthest(evidence, holdings)
    if leader is None:
        questions += unknown or without_position(holdings)
        standings = {name: _alone(held) for name, held in holdings.items()}
        return _conclude(questions, standings, holdings, ())
    name, at, view = leader
    reference = Reference(at.uuid, at.seqno, view, running=False, replicas=evidence.cluster.replicas)
    known = {name: Standing.IN} | _left_in_former_history(evidence, holdings, (name,))
    standings = compare_all(holdings, reference, known)
    for member in evidence.members:
        if standings[member.name] is Standing.OWN:
            questions.append(own(member, holdings[member.name], name, at.uuid))
    asked = {question.member for question in unknown}
    unknown += [
        unread(member, holdings[member.name])
        for member in evidence.members
        if standings[member.name] is Standing.UNKNOWN and member.name not in asked
    ]
    questions += unknown
    # an equal seqno in another branch is different data
    linked = (one for one, standing in standings.items() if standing in {Standing.IN, Standing.CONTAINED})
    damaged = {member.name for member in evidence.members if member.damaged} - {name}
    newest = tuple(one for one in linked if _at(holdings[one]) == at and one not in damaged)
    return _conclude(
        questions,
        standings,
        holdings,
        (),
        leader=name,
        newest=newest,
        words=f"there is no Primary component, and {name} has the data of {_compared(standings)}, up to {at}",
    )


def _unknown(held: Reading[Holding]) -> bool:
    match held:
        case Known(found):
            return found.kind is Kind.DATA and found.position is None
        case Absent() | Unread():
            return True


def _at(held: Reading[Holding]) -> Position | None:
    return held.value.position if isinstance(held, Known) else None


def _alone(held: Reading[Holding]) -> Standing:
    match held:
        case Known(found) if found.kind is not Kind.DATA:
            return Standing(found.kind.value)
        case Known() | Absent() | Unread():
            return Standing.UNKNOWN


def _furthest(
    evidence: Evidence, holdings: Mapping[str, Reading[Holding]]
) -> tuple[str, Position, View | None] | None:
    """The most advanced member on the history that the operator has just begun, or that most share.

    Seqnos of different histories are not compared. Among equals, the operator's primary wins. Files that no
    server could open come last, whatever ``grastate.dat`` says.
    """
    known = [
        (member, held.value.position, held.value.view)
        for member in evidence.members
        if isinstance(held := holdings[member.name], Known) and held.value.position is not None
    ]
    if not known:
        return None
    shared = Counter(at.uuid for _, at, _ in known)
    member, at, view = max(
        known,
        key=lambda one: (
            not one[0].damaged,
            bool(former_history(evidence, one[0])),
            shared[one[1].uuid],
            one[1].seqno,
            one[0].name == evidence.cluster.primary,
            -one[0].ordinal,
        ),
    )
    return member.name, at, view


def _conclude(
    questions: list[OpenQuestion],
    standings: Mapping[str, Standing],
    holdings: Mapping[str, Reading[Holding]],
    found: tuple[Component, ...],
    *,
    component: Component | None = None,
    leader: str = "",
    newest: tuple[str, ...] = (),
    words: str = "",
) -> Verdict:
    if not questions:
        authority, reason = Authority.PROVABLE, words
        presumed = [name for name, standing in standings.items() if standing is Standing.PRESUMED]
        if presumed:
            reason += (
                f" (for {listed(presumed)} this is only likely, by its seqno; it is not overwritten without"
                " --force)"
            )
    else:
        kinds = {question.kind for question in questions}
        apart = kinds & {Uncertainty.TWO_COMPONENTS, Uncertainty.OTHER_HISTORY}
        # an unread member could be the missing link between two branches
        apart |= kinds & {Uncertainty.OWN_BRANCH} if Uncertainty.UNREAD not in kinds else set()
        settled = apart and not kinds & {Uncertainty.INVENTORY, Uncertainty.UNSETTLED}
        authority = Authority.DIVERGED if settled else Authority.UNDETERMINABLE
        reason = "; ".join(question.text for question in questions)
    return Verdict(
        authority=authority,
        reason=reason,
        questions=tuple(questions),
        standings=standings,
        holdings=holdings,
        components=found,
        component=component,
        leader=leader,
        newest=newest,
    )
