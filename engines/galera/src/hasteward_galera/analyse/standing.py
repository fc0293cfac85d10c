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
    ServerFacts,
    View,
)
from hasteward_galera.facts.client_errors import short_cause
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


class DataKind(StrEnum):
    """The kind of data that a member has."""

    DATA = "data"
    EMPTY = "empty"
    UNFINISHED = "unfinished"
    UNJOINED = "unjoined"


@dataclass(frozen=True, slots=True)
class MemberContents:
    """The data of a member. `position` is None if only the history is known.

    `view` is the last Primary component that it was in; `view_read` is set if that was looked up.
    """

    kind: DataKind
    uuid: str = ""
    position: Position | None = None
    provenance: Provenance | None = None
    view: View | None = None
    view_read: bool = False


@dataclass(frozen=True, slots=True)
class Reference:
    """The running component, or the most advanced stopped member, that other members are compared with."""

    uuid: str
    seqno: int
    view: View | None
    running: bool
    replicas: int


def contents_of(member: MemberEvidence) -> Reading[MemberContents]:
    """Determine what data a member has, from its running server or else from its volume.

    Only authoritative evidence counts; hints are not used.
    """
    source = f"the evidence of {member.name}"
    match member.server:
        case Known(server):
            return _data_of_running(member, server, member.server.source)
        case Absent(why) | Unread(why):
            unanswered = short_cause(why)
    if isinstance(member.claim, Absent):
        return Known(MemberContents(DataKind.EMPTY, view_read=True), member.claim.proof)
    match member.files:
        case Absent(proof):
            return Known(MemberContents(DataKind.EMPTY, view_read=True), proof)
        case Unread(why):
            return Unread(f"{unanswered}; {why}" if why != unanswered else why)
        case Known(files):
            return _data_of_stopped(member.name, files, member.recovered, source)


def _data_of_running(member: MemberEvidence, server: ServerFacts, source: str) -> Reading[MemberContents]:
    """Determine a member's data from its server's answer. Return Unread if the server has no position."""
    if server.position is None:
        if serves_without_history(member):
            return Unread(f"{member.name} serves under the zero UUID")
        return Unread(f"{member.name} runs but has no position yet ({server.state})")
    data = MemberContents(
        kind=DataKind.DATA,
        uuid=server.position.uuid,
        position=server.position,
        provenance=Provenance.LIVE,
        view=server.view,
        view_read=server.view is not None,
    )
    return Known(data, source)


def _data_of_stopped(
    name: str, files: FileFacts, recovered: Reading[Recovered], source: str
) -> Reading[MemberContents]:
    """Determine the data of a stopped member from its files.

    The position recovered from InnoDB takes precedence over ``grastate.dat``, which can be edited. Schemas
    for which neither has a position are UNJOINED: data without a Galera history. `source` labels the result.
    """
    grastate = files.grastate
    has_zero_uuid = grastate is not None and grastate.uuid == ZERO
    if files.transfer and has_zero_uuid:
        return Known(MemberContents(DataKind.UNFINISHED, view_read=True), source)
    match recovered:
        case Known(innodb) if innodb.position is not None:
            return Known(_data_by_innodb(innodb.position, files, innodb), source)
        case Known() if grastate is not None and grastate.position is not None:
            return Unread(f"grastate.dat of {name} has position {grastate.position}, but InnoDB has none")
        case Known():
            kind = DataKind.UNJOINED if files.schemas else DataKind.EMPTY
            return Known(MemberContents(kind, view_read=True), source)
        case Absent(why) | Unread(why):
            return _data_without_recovery(name, files, source, why)


def _data_without_recovery(name: str, files: FileFacts, source: str, why: str) -> Reading[MemberContents]:
    """Determine a stopped member's data without a position from InnoDB; `why` says why there is none."""
    grastate = files.grastate
    if grastate is not None and grastate.uuid != ZERO:
        return Known(_data_by_grastate(grastate, files), source)
    if not files.schemas:
        return Known(MemberContents(DataKind.EMPTY, view_read=True), source)
    return Unread(
        f"grastate.dat of {name} has no history, and the position in InnoDB was not recovered: {why}"
    )


def _data_by_grastate(grastate: Grastate, files: FileFacts) -> MemberContents:
    """Describe a member's data by ``grastate.dat`` alone. With seqno -1 the position is unknown."""
    provenance = Provenance.CLEAN if grastate.position is not None else None
    return MemberContents(
        kind=DataKind.DATA,
        uuid=grastate.uuid,
        position=grastate.position,
        provenance=provenance,
        view=files.view,
        view_read=files.view is not None,
    )


def _data_by_innodb(position: Position, files: FileFacts, innodb: Recovered) -> MemberContents:
    """Describe a member's data by the position recovered from InnoDB, with its last known view.

    A view from InnoDB is dropped if it belongs to another history. A view from ``gvwstate.dat`` is always
    kept, under the UUID of the position.
    """
    # gvwstate.dat is written at once, the table with a transaction, so the file is newer
    view = files.view if files.view is not None else innodb.view
    if view is not None and view.uuid != position.uuid:
        view = View(position.uuid, view.nodes, view.names) if view is files.view else None
    return MemberContents(DataKind.DATA, position.uuid, position, Provenance.RECOVERED, view, view_read=True)


def compare(reading: Reading[MemberContents], reference: Reference) -> Standing:
    """Return how the data of a member outside the reference relates to the reference's data."""
    match reading:
        case Absent() | Unread():
            return Standing.UNKNOWN
        case Known(data):
            pass
    match data.kind:
        case DataKind.EMPTY:
            return Standing.EMPTY
        case DataKind.UNFINISHED:
            return Standing.UNFINISHED
        case DataKind.UNJOINED:
            return Standing.UNJOINED
        case DataKind.DATA:
            return _compare_data(data, reference)


def compare_all(
    holdings: Mapping[str, Reading[MemberContents]], reference: Reference, known: Mapping[str, Standing]
) -> dict[str, Standing]:
    """Compare every member's data with the reference. `known` has the standings that are already decided.

    Containment is transitive: a member whose data is contained in a contained member is contained too.
    """
    standings = dict(known)
    for name, reading in holdings.items():
        if name not in known:
            standings[name] = compare(reading, reference)
    readable = {name: reading.value for name, reading in holdings.items() if isinstance(reading, Known)}
    # Each round follows one more link, and no chain is longer than the number of members.
    for _ in holdings:
        contained = [
            data for name, data in readable.items() if standings[name] in {Standing.IN, Standing.CONTAINED}
        ]
        for name, data in readable.items():
            is_unproven = standings[name] in {Standing.OWN, Standing.PRESUMED}
            if is_unproven and any(_is_contained_in(data, other) for other in contained):
                standings[name] = Standing.CONTAINED
    return standings


def _is_contained_in(data: MemberContents, other: MemberContents) -> bool:
    """Tell whether `other` provably includes `data`: same history, no lower seqno, and a common process."""
    return (
        data.position is not None
        and other.position is not None
        and data.view is not None
        and other.view is not None
        and data.uuid == other.uuid
        and data.position.seqno <= other.position.seqno
        and data.view.meets(other.view)
    )


def _compare_data(data: MemberContents, reference: Reference) -> Standing:
    """Compare data that has a Galera history with the reference, by UUID, last view and seqno.

    Only a server process that was in both components proves containment. A lower seqno alone does not,
    because both sides of a split count on from the same number.
    """
    if data.uuid != reference.uuid:
        return Standing.OWN
    shares_a_process = (
        data.view is not None and reference.view is not None and data.view.meets(reference.view)
    )
    if shares_a_process and reference.running:
        return Standing.CONTAINED  # a process in both components carried the data over
    if data.position is None:
        return Standing.UNKNOWN
    if data.position.seqno > reference.seqno and data.view_read:  # else only grastate.dat says so
        return Standing.OWN
    return Standing.CONTAINED if shares_a_process else _standing_by_majority(data, reference)


def _standing_by_majority(data: MemberContents, reference: Reference) -> Standing:
    """Judge data that is not ahead of the reference, but shares no server process with it.

    It is presumed to be contained only if both components were majorities. A minority may have accepted
    writes by itself.
    """
    if not data.view_read or reference.view is None:
        return Standing.UNKNOWN
    component_size = len(data.view.nodes) if data.view is not None else 0
    both_were_majorities = (
        2 * component_size > reference.replicas and 2 * len(reference.view.nodes) > reference.replicas
    )
    return Standing.PRESUMED if both_were_majorities else Standing.OWN
