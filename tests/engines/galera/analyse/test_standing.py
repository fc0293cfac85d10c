"""A seqno proves nothing about another branch; a process that was in both components does."""

from __future__ import annotations

import pytest

from hasteward import Known, Unread
from hasteward_galera.analyse.standing import (
    DataKind,
    MemberContents,
    Reference,
    Standing,
    compare,
    compare_all,
    contents_of,
)
from hasteward_galera.evidence import MemberEvidence, Position, Provenance, Recovered
from hasteward_galera.resources import ZERO

from tests.engines.galera.support.galera_evidence import (
    NOTHING,
    empty,
    files,
    innodb,
    member,
    serving,
    stopped,
    unfinished,
    unjoined,
    view,
)

FILES = "the evidence of db-0"


@pytest.mark.parametrize(
    ("one", "provenance", "nodes", "view_read"),
    [
        (serving(0, 7), Provenance.LIVE, "abc", True),
        (serving(0, 7, ""), Provenance.LIVE, "", False),
        (member(0, files=files(7)), Provenance.CLEAN, "", False),
        (member(0, files=files(7, "ab", transfer=True)), Provenance.CLEAN, "ab", True),
        (member(0, files=files(99), recovered=innodb(7, "abc")), Provenance.RECOVERED, "abc", True),
        (member(0, files=files(grastate=None), recovered=innodb(7)), Provenance.RECOVERED, "", True),
        # gvwstate.dat is newer than the table, and counts also after grastate.dat was reset
        (member(0, files=files(-1, "a", ZERO), recovered=innodb(7, "abc")), Provenance.RECOVERED, "a", True),
        # a table that came from another history says nothing
        (
            member(
                0, files=files(), recovered=Known(Recovered(Position("U", 7), view("abc", "V")), "InnoDB")
            ),
            Provenance.RECOVERED,
            "",
            True,
        ),
    ],
)
def test_the_position_is_that_of_the_server_else_of_innodb_else_of_grastate(
    one: MemberEvidence, provenance: Provenance, nodes: str, view_read: bool
) -> None:
    held = MemberContents(DataKind.DATA, "U", Position("U", 7), provenance, view(nodes), view_read)

    assert contents_of(one) == Known(held, "query" if provenance is Provenance.LIVE else FILES)


def test_after_a_crash_grastate_tells_the_history_alone() -> None:
    assert contents_of(member(0, files=files())) == Known(MemberContents(DataKind.DATA, "U"), FILES)


@pytest.mark.parametrize(
    ("one", "kind", "proof"),
    [
        (member(0, claim=NOTHING), DataKind.EMPTY, NOTHING.proof),
        (empty(0), DataKind.EMPTY, NOTHING.proof),
        (member(0, files=files(grastate=None, schemas=())), DataKind.EMPTY, FILES),
        (member(0, files=files(uuid=ZERO, schemas=()), recovered=innodb(-1)), DataKind.EMPTY, FILES),
        (unjoined(0), DataKind.UNJOINED, FILES),
        (unfinished(0), DataKind.UNFINISHED, FILES),
    ],
)
def test_a_member_without_a_position_is_empty_only_without_schemas(
    one: MemberEvidence, kind: DataKind, proof: str
) -> None:
    assert contents_of(one) == Known(MemberContents(kind, view_read=True), proof)
    assert compare(contents_of(one), reference("abc")) is Standing(kind)
    assert Standing(kind).holds_nothing_else is (kind is DataKind.EMPTY)


@pytest.mark.parametrize(
    ("one", "why"),
    [
        (member(0), "timed out"),
        (member(0, files=Unread("403")), "timed out; 403"),
        (serving(0, -1, state="Joining"), "db-0 runs but has no position yet (Joining)"),
        (serving(0, 3, uuid=ZERO), "db-0 serves under the zero UUID"),
        (
            member(0, files=files(7), recovered=innodb(-1)),
            "grastate.dat of db-0 has position U:7, but InnoDB has none",
        ),
        (
            member(0, files=files(uuid=ZERO)),
            "grastate.dat of db-0 has no history, and the position in InnoDB was not recovered: timed out",
        ),
    ],
)
def test_missing_or_contradictory_evidence_is_not_taken_for_no_data(one: MemberEvidence, why: str) -> None:
    assert contents_of(one) == Unread(why)
    assert compare(contents_of(one), reference("abc")) is Standing.UNKNOWN


def reference(nodes: str, *, running: bool = False, replicas: int = 3) -> Reference:
    return Reference("U", 10, view(nodes), running, replicas)


@pytest.mark.parametrize(
    ("one", "other", "standing"),
    [
        (stopped(0, 10), reference("bc"), Standing.CONTAINED),
        (stopped(0, 11), reference("bc"), Standing.OWN),
        (member(0, files=files(-1, "abc")), reference("bc"), Standing.UNKNOWN),
        # a process that still runs has lost nothing
        (member(0, files=files(-1, "abc")), reference("bc", running=True), Standing.CONTAINED),
        (stopped(0, 1, uuid="V"), reference("bc", running=True), Standing.OWN),
        (member(0, files=files(11)), reference("bc"), Standing.UNKNOWN),
        (stopped(0, 9), reference(""), Standing.UNKNOWN),
        # without a common process, both must have been a majority; half is none
        (stopped(0, 9, "ab"), reference("BC", running=True), Standing.PRESUMED),
        (stopped(0, 9, "ab"), reference("BCD", replicas=4), Standing.OWN),
        (stopped(0, 9, "abc"), reference("BC", replicas=4), Standing.OWN),
        (stopped(0, 9, ""), reference("B", replicas=1), Standing.OWN),
    ],
)
def test_a_lower_seqno_alone_does_not_prove_that_the_data_is_elsewhere(
    one: MemberEvidence, other: Reference, standing: Standing
) -> None:
    assert compare(contents_of(one), other) is standing


@pytest.mark.parametrize(
    ("first", "standing"),
    [
        (stopped(0, 8, "ab"), Standing.CONTAINED),
        (stopped(0, 9, "ab"), Standing.PRESUMED),
        (stopped(0, 8, "a"), Standing.OWN),
        (stopped(0, 8, ""), Standing.OWN),
        (stopped(0, 8, "ab", "V"), Standing.OWN),
        (member(0, files=files(-1, "ab", "V")), Standing.OWN),
    ],
)
def test_data_is_carried_from_one_component_to_the_next(first: MemberEvidence, standing: Standing) -> None:
    members = (first, stopped(1, 8, "bc"), stopped(2, 9, "cd"), stopped(3, 10, "de"))

    found = compare_all(
        {one.name: contents_of(one) for one in members}, reference("de"), {"db-3": Standing.IN}
    )

    assert [found[one.name] for one in members] == [
        standing,
        Standing.CONTAINED,
        Standing.CONTAINED,
        Standing.IN,
    ]
