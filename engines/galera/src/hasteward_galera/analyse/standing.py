"""Compares a member's data with a reference: is it proven to be there too? Pure.

Two members with the same UUID and comparable seqnos may still have diverged: a minority that was forced to
become Primary continues with the same numbers (observed: two Primary components with one UUID, seqnos 10 and
11, and different rows). So a number proves nothing about another branch. A process does: Galera assigns a new
node UUID at every start of a server, and a process that was in two components carried the data of the first
into the second.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from enum import StrEnum

from hasteward import Absent, Known, Reading, Unread
from hasteward_galera.analyse.components import serves_without_history
from hasteward_galera.evidence import (
    FileFacts,
    Grastate,
    MemberEvidence,
    Position,
    Provenance,
    Recovered,
    View,
)
from hasteward_galera.resources import ZERO


class Standing(StrEnum):
    """A member compared with the reference: the running component, or the most advanced member."""

    #: part of the reference
    IN = "in"
    #: proven to have no data that the reference lacks
    CONTAINED = "contained"
    #: has a lower seqno and was last in a majority, but no process of that component still runs
    PRESUMED = "presumed"
    #: its volume is empty or gone
    EMPTY = "empty"
    #: a state transfer to it was never completed, so its data is unusable (mariadb-operator#1108)
    UNFINISHED = "unfinished"
    #: has data, but neither Galera nor InnoDB knows its history (mariadb-operator#1701)
    UNJOINED = "unjoined"
    #: has, or may have, data that the reference lacks
    OWN = "own"
    UNKNOWN = "unknown"

    @property
    def holds_nothing_else(self) -> bool:
        """Whether the member provably has no data of its own."""
        return self in {Standing.IN, Standing.CONTAINED, Standing.EMPTY}


class Kind(StrEnum):
    """The kind of data that a member has."""

    DATA = "data"
    EMPTY = "empty"
    UNFINISHED = "unfinished"
    UNJOINED = "unjoined"


@dataclass(frozen=True, slots=True)
class Holding:
    """The data of a member. `position` is None if only the history is known.

    `view` is the last Primary component that it was in; `view_read` is set if that was looked up.
    """

    kind: Kind
    uuid: str = ""
    position: Position | None = None
    provenance: Provenance | None = None
    view: View | None = None
    view_read: bool = False


@dataclass(frozen=True, slots=True)
class Reference:
    """What members are compared with. `seqno` is its position, `view` its component."""

    uuid: str
    seqno: int
    view: View | None
    running: bool
    replicas: int


def holding(member: MemberEvidence) -> Reading[Holding]:
    """The data of a member, from authoritative evidence only; hints are not used."""
    source = f"the evidence of {member.name}"
    match member.server:
        case Known(server):
            if server.position is None:
                why = f"runs but has no position yet ({server.state})"
                why = "serves under the zero UUID" if serves_without_history(member) else why
                return Unread(f"{member.name} {why}")
            view, read = server.view, server.view is not None
            at = server.position
            return Known(Holding(Kind.DATA, at.uuid, at, Provenance.LIVE, view, read), member.server.source)
        case Absent(why) | Unread(why):
            unanswered = why
    if isinstance(member.claim, Absent):
        return Known(Holding(Kind.EMPTY, view_read=True), member.claim.proof)
    match member.files:
        case Absent(proof):
            return Known(Holding(Kind.EMPTY, view_read=True), proof)
        case Unread(why):
            return Unread(f"{unanswered}; {why}" if why != unanswered else why)
        case Known(files):
            return _stopped(member.name, files, member.recovered, source)


def _stopped(name: str, files: FileFacts, recovered: Reading[Recovered], source: str) -> Reading[Holding]:
    """The data of a stopped server. InnoDB takes precedence over ``grastate.dat``, which can be edited."""
    saved = files.grastate
    zero = saved is not None and saved.uuid == ZERO
    if files.transfer and zero:
        return Known(Holding(Kind.UNFINISHED, view_read=True), source)
    match recovered:
        case Known(found) if found.position is not None:
            return Known(_recovered(found.position, files, found), source)
        case Known() if saved is not None and saved.position is not None:
            return Unread(f"grastate.dat of {name} has position {saved.position}, but InnoDB has none")
        case Known():
            kind = Kind.UNJOINED if files.schemas else Kind.EMPTY
            return Known(Holding(kind, view_read=True), source)
        case Absent(why) | Unread(why):
            return _unrecovered(name, files, source, why)


def _unrecovered(name: str, files: FileFacts, source: str, why: str) -> Reading[Holding]:
    """The data by its files only."""
    saved = files.grastate
    if saved is not None and saved.uuid != ZERO:
        return Known(_saved(saved, files), source)
    if not files.schemas:
        return Known(Holding(Kind.EMPTY, view_read=True), source)
    return Unread(
        f"grastate.dat of {name} has no history, and the position in InnoDB was not recovered: {why}"
    )


def _saved(saved: Grastate, files: FileFacts) -> Holding:
    """The data by ``grastate.dat`` only: with seqno -1 the position is unknown."""
    clean = Provenance.CLEAN if saved.position is not None else None
    return Holding(Kind.DATA, saved.uuid, saved.position, clean, files.view, files.view is not None)


def _recovered(at: Position, files: FileFacts, found: Recovered) -> Holding:
    # gvwstate.dat is written at once, the table with a transaction, so the file is newer
    view = files.view if files.view is not None else found.view
    if view is not None and view.uuid != at.uuid:
        view = View(at.uuid, view.nodes, view.names) if view is files.view else None
    return Holding(Kind.DATA, at.uuid, at, Provenance.RECOVERED, view, view_read=True)


def compare(held: Reading[Holding], reference: Reference) -> Standing:
    """Compare a member that is not part of the reference with it."""
    match held:
        case Absent() | Unread():
            return Standing.UNKNOWN
        case Known(holding_):
            pass
    match holding_.kind:
        case Kind.EMPTY:
            return Standing.EMPTY
        case Kind.UNFINISHED:
            return Standing.UNFINISHED
        case Kind.UNJOINED:
            return Standing.UNJOINED
        case Kind.DATA:
            return _compare_data(holding_, reference)


def compare_all(
    holdings: Mapping[str, Reading[Holding]], reference: Reference, known: Mapping[str, Standing]
) -> dict[str, Standing]:
    """Compare all members with the reference; `known` are those that are part of it.

    Containment is transitive: a member whose data is contained in a contained member is contained too.
    """
    found = dict(known) | {
        name: compare(held, reference) for name, held in holdings.items() if name not in known
    }
    for _ in holdings:
        carriers = [
            held.value
            for name, held in holdings.items()
            if found[name] in {Standing.IN, Standing.CONTAINED} and isinstance(held, Known)
        ]
        for name, held in holdings.items():
            open_ = found[name] in {Standing.OWN, Standing.PRESUMED}
            if open_ and isinstance(held, Known) and any(_within(held.value, one) for one in carriers):
                found[name] = Standing.CONTAINED
    return found


def _within(mine: Holding, other: Holding) -> bool:
    """Whether the other member has all data of this one."""
    return (
        mine.position is not None
        and other.position is not None
        and mine.view is not None
        and other.view is not None
        and mine.uuid == other.uuid
        and mine.position.seqno <= other.position.seqno
        and mine.view.meets(other.view)
    )


def _compare_data(held: Holding, reference: Reference) -> Standing:
    if held.uuid != reference.uuid:
        return Standing.OWN
    shared = held.view is not None and reference.view is not None and held.view.meets(reference.view)
    if shared and reference.running:
        return Standing.CONTAINED  # a process in both components carried the data over
    if held.position is None:
        return Standing.UNKNOWN
    if held.position.seqno > reference.seqno and held.view_read:  # else only grastate.dat says so
        return Standing.OWN
    return Standing.CONTAINED if shared else _by_number(held, reference)


def _by_number(held: Holding, reference: Reference) -> Standing:
    """A lower seqno and no common process: a minority may have accepted writes by itself."""
    if not held.view_read or reference.view is None:
        return Standing.UNKNOWN
    mine = len(held.view.nodes) if held.view is not None else 0
    majority = 2 * mine > reference.replicas and 2 * len(reference.view.nodes) > reference.replicas
    return Standing.PRESUMED if majority else Standing.OWN
