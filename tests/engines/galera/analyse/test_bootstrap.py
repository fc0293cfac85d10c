"""A cluster starts from a member that has all data, or from a chosen one with the rest captured."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

import pytest

from hasteward import Remediation, Target
from hasteward_galera.analyse.authority import decide_authority
from hasteward_galera.analyse.bootstrap import (
    BootstrapChoice,
    NoChoice,
    choose_bootstrap_member,
    confirm_chosen,
    joining_positions,
    objection,
    operator_agrees,
)
from hasteward_galera.evidence import MemberEvidence, OperatorState, Position

from tests.engines.galera.support.galera_evidence import (
    damaged,
    empty,
    files,
    innodb,
    member,
    recovering,
    seen,
    serving,
    stopped,
    unfinished,
    unjoined,
)

TEN = Position("U", 10)
STAIRS = seen(stopped(0, 8), stopped(1, 9), stopped(2, 10))


def chosen(*members: MemberEvidence, **request: Any) -> BootstrapChoice | NoChoice:
    return choose_bootstrap_member(seen(*members), decide_authority(seen(*members)), **request)


def test_the_remains_of_a_transfer_are_captured_and_need_no_force() -> None:
    start = chosen(stopped(0, 9), stopped(1, 10), unfinished(2), empty(3))

    assert start == BootstrapChoice("db-1", TEN, ("db-2",), "db-1 is the most advanced (U:10)")
    assert not start.needs_force


def test_no_second_cluster_is_started_beside_one_that_runs() -> None:
    assert chosen(
        serving(0, 1, "a"), serving(1, 2, "b"), stopped(2, 9), force=True, wanted="db-2"
    ) == NoChoice("a Primary component runs: db-0 (1 member, at U:1) and db-1 (1 member, at U:2)")


@pytest.mark.parametrize(
    ("other", "asked"),
    [
        (member(1), {"force": True, "wanted": "db-0"}),
        (damaged(1), {"force": True}),
        (damaged(1), {"wanted": "db-0"}),
    ],
)
def test_an_unknown_position_is_passed_only_by_name_with_force_after_every_read(
    other: MemberEvidence, asked: dict[str, Any]
) -> None:
    assert chosen(stopped(0, 10), other, **asked) == NoChoice(
        decide_authority(seen(stopped(0, 10), other)).reason
    )


def test_force_does_not_choose_between_histories() -> None:
    assert chosen(stopped(0, 10), stopped(1, 5, uuid="V"), force=True) == NoChoice(
        "a person must decide which history to keep: db-1 has another history (V:5) than db-0"
    )


def test_a_member_that_may_have_gone_on_alone_is_not_overwritten_without_force() -> None:
    assert chosen(stopped(0, 10, "a"), stopped(1, 5, "b")) == NoChoice(
        "db-0 is the most advanced (U:10), but db-1 may have data that it lacks"
    )


@pytest.mark.parametrize(
    "other", [stopped(1, 11), stopped(1, 5, "AB"), stopped(1, 5, uuid="V"), damaged(1), unjoined(1)]
)
def test_whatever_the_chosen_member_may_lack_is_captured_and_does_not_join_as_it_is(
    other: MemberEvidence,
) -> None:
    members = (stopped(0, 10), other, stopped(2, 9), empty(3))

    start = chosen(*members, force=True, wanted="db-0")

    assert start == BootstrapChoice("db-0", TEN, ("db-1",), "db-0 was requested (U:10)", ("db-1",))
    assert start.needs_force
    assert joining_positions(decide_authority(seen(*members)), start) == {
        "db-0": TEN,
        "db-2": Position("U", 9),
    }


#: InnoDB opens, and has no position although grastate.dat has one
CONTRADICTORY = member(1, files=files(7), recovered=innodb(-1))


@pytest.mark.parametrize(
    "members",
    [(stopped(0, 1), unjoined(1)), (stopped(0, 1), CONTRADICTORY), (damaged(0), damaged(1), empty(2))],
)
def test_a_start_without_a_position_captures_all_other_data(members: tuple[MemberEvidence, ...]) -> None:
    start = chosen(*members, force=True, wanted="db-1")

    assert start == BootstrapChoice(
        "db-1", None, ("db-0",), "db-1 was requested (without a position)", ("db-0",)
    )
    assert joining_positions(decide_authority(seen(*members)), start) == {}


@pytest.mark.parametrize("other", [stopped(1, 1), CONTRADICTORY])
def test_files_that_do_not_open_are_not_chosen_while_others_do(other: MemberEvidence) -> None:
    assert chosen(damaged(0), other, force=True, wanted="db-0") == NoChoice(
        "no server can start on the files of db-0: corrupt page"
    )


@pytest.mark.parametrize("name", ["db-1", "db-2", "db-9"])
def test_no_force_starts_a_cluster_without_data(name: str) -> None:
    assert chosen(stopped(0, 1), empty(1), unfinished(2), force=True, wanted=name) == NoChoice(
        f"{name} has no usable data of a Galera cluster"
    )


@pytest.mark.parametrize(("seqno", "name"), [(10, "db-1"), (9, "db-0")])
def test_a_full_volume_is_avoided_but_not_at_the_cost_of_a_transaction(seqno: int, name: str) -> None:
    assert chosen(replace(stopped(0, 10), disk_full=True), stopped(1, seqno)) == BootstrapChoice(
        name, TEN, (), f"{name} is the most advanced (U:10)"
    )


UNCAPTURED = "may have data that it lacks and that would not be captured"


@pytest.mark.parametrize(
    ("number", "how", "captures", "why"),
    [
        (2, Remediation.BOOTSTRAP, (), ""),
        (
            1,
            Remediation.BOOTSTRAP,
            ("db-2",),
            "db-1 was requested (U:9), but db-2 may have data that it lacks",
        ),
        (0, Remediation.PROMOTE, (), f"db-1, db-2 {UNCAPTURED}"),
        (0, Remediation.PROMOTE, ("db-1",), f"db-2 {UNCAPTURED}"),
        (0, Remediation.PROMOTE, ("db-2",), ""),  # that capture has the data of db-1 too
    ],
)
def test_a_planned_start_is_confirmed_only_if_every_transaction_is_kept(
    number: int, how: Remediation, captures: tuple[str, ...], why: str
) -> None:
    assert (
        objection(
            STAIRS, decide_authority(STAIRS), Target(f"db-{number}", number, how, "", captures=captures)
        )
        == why
    )


def test_data_without_a_history_is_started_only_by_a_person() -> None:
    evidence = seen(unjoined(0), empty(1))

    assert (
        objection(evidence, decide_authority(evidence), Target("db-0", 0, Remediation.BOOTSTRAP, ""))
        == "db-0 does not have the latest data"
    )


def test_once_a_split_is_stopped_only_the_chosen_member_must_be_read_and_all_others_get_its_data() -> None:
    evidence = seen(stopped(0, 10), CONTRADICTORY, member(2, files=files(7)), member(3, recovered=innodb(7)))
    verdict = decide_authority(evidence)

    assert [
        confirm_chosen(evidence, verdict, Target(f"db-{n}", n, Remediation.PROMOTE, "asked"))
        for n in range(5)
    ] == [
        BootstrapChoice("db-0", TEN, ("db-1", "db-2", "db-3"), "asked"),
        BootstrapChoice("db-1", None, ("db-0", "db-2", "db-3"), "asked"),
        *[NoChoice(f"its files could not be read: {verdict.reason}")] * 3,
    ]


@pytest.mark.parametrize(
    ("facts", "first"),
    [
        ({}, "db-2"),
        ({"bootstrap_pod": "db-1"}, "db-1"),
        ({"bootstrap_pod": "db-3"}, "db-2"),
        ({"reason": "Suspended"}, "db-0"),
        ({"state": {}}, "db-0"),
    ],
)
def test_among_equals_a_running_recovery_gets_its_way(facts: dict[str, Any], first: str) -> None:
    members = (stopped(0, 10), stopped(1, 10), stopped(2, 10), stopped(3, 9))
    evidence = recovering(*members, **{"state": {"db-0": OperatorState("U", -1)}, **facts})

    assert choose_bootstrap_member(evidence, decide_authority(evidence)) == BootstrapChoice(
        first, Position("U", 10), (), f"{first} is the most advanced (U:10)"
    )


@pytest.mark.parametrize(
    ("facts", "agrees"),
    [
        ({}, True),
        ({"recovered": {"db-0": OperatorState("U", 10)}}, True),
        ({"recovered": {"db-0": OperatorState("U", 0)}}, False),
        ({"state": {"db-0": OperatorState("V", 10)}}, False),
        ({"state": {}}, False),
        ({"bootstrap_pod": "db-1"}, False),
        ({"forced_pod": "db-1"}, False),
    ],
)
def test_the_operator_agrees_if_it_starts_the_same_member_at_no_other_position(
    facts: dict[str, Any], agrees: bool
) -> None:
    evidence = recovering(**{"bootstrap_pod": "db-0", "state": {"db-0": OperatorState("U", -1)}, **facts})

    assert operator_agrees(evidence.cluster, "db-0", Position("U", 10)) is agrees
