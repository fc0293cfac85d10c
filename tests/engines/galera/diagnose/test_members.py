"""What a person is told of a member before choosing between data, and how its server is stopped."""

from __future__ import annotations

import pytest

from hasteward import Act, Branch, Refused, Remediation, Target
from hasteward_galera.analyse.analysis import analyse
from hasteward_galera.analyse.operator_activity import OperatorWork, work_of
from hasteward_galera.evidence import Condition, Evidence, MemberEvidence, View
from hasteward_galera.plan.kinds import StepKind
from hasteward_galera.plan.repair import repair_plan

from tests.engines.galera.support.galera_evidence import (
    files,
    innodb,
    member,
    pod,
    seen,
    serving,
    stopped,
    unfinished,
    unjoined,
)
from tests.engines.galera.support.galera_kit import CLUSTER

PAIR = (serving(0, 10, "ab"), serving(1, 10, "ab"))


def acts(evidence: Evidence, how: Remediation) -> tuple[Act, ...]:
    return (
        repair_plan(CLUSTER, evidence, analyse(evidence), (Target("db-2", 2, how, ""),), "run")
        .treatments[0]
        .acts
    )


@pytest.mark.parametrize(
    ("third", "text"),
    [
        (stopped(2, 5, "c"), "its data at U:5, last with db-2"),
        (
            member(2, files=files(view=View("U", frozenset("c"))), recovered=innodb(5)),
            "its data at U:5, last with 1 member",
        ),
        (member(2, files=files(uuid="0123abcd-ef")), "its data at 0123abcd, position unknown"),
        (unjoined(2), "data without a history"),
        (unfinished(2), "the remains of an incomplete state transfer"),
        (member(2), "its data, which could not be read"),
    ],
)
def test_what_would_be_lost_with_a_member_is_named(third: MemberEvidence, text: str) -> None:
    assert analyse(seen(*PAIR, third)).assessments[2].branch == Branch(text, None)


def test_the_json_has_the_position_with_its_source_and_null_for_what_is_unknown() -> None:
    assert analyse(seen(*PAIR)).assessments[0].details == {
        "running": True,
        "standing": "in",
        "uuid": "U",
        "seqno": 10,
        "provenance": "live",
        "volumeBytes": None,
        "volumeFreeBytes": None,
        "serverVersion": "11",
        "clusterStatus": "Primary",
        "state": "Synced",
        "clusterSize": 2,
        "receiveQueue": 0,
        "flowControlPaused": 0.0,
        "desynced": False,
    }


@pytest.mark.parametrize(("updated", "work"), [("False", OperatorWork.UPDATING), ("True", None)])
def test_a_rolling_update_goes_on_between_two_restarts(updated: str, work: OperatorWork | None) -> None:
    assert work_of(seen(*PAIR, updating=True, conditions={"Updated": Condition(updated, "", "")})) is work


@pytest.mark.parametrize("stalled", [True, False])
def test_the_operator_is_suspended_for_a_restart_only_if_the_server_must_be_killed(stalled: bool) -> None:
    evidence = seen(serving(0, 10), serving(1, 10), serving(2, 9, stalled=stalled))

    assert acts(evidence, Remediation.RESTART)[0].kind == (StepKind.SUSPEND if stalled else StepKind.RESTART)


def test_a_split_is_ended_for_the_very_process_that_was_chosen_and_only_if_all_servers_answer() -> None:
    chosen = serving(2, 11, "c", node="c")

    steps = acts(seen(*PAIR, chosen, forced_pod="db-0"), Remediation.PROMOTE)

    assert [act.args for act in steps if act.kind == StepKind.REJECT] == [
        {"members": "db-0,db-1,db-2", "process": "c"}
    ]
    assert len({act.id for act in steps if act.id and act.member}) == len(steps), (
        "the journal tells them apart"
    )
    with pytest.raises(Refused, match="db-1 did not answer and may accept writes") as refusal:
        acts(seen(PAIR[0], member(1, pod=pod()), chosen), Remediation.PROMOTE)
    assert refusal.value.code == "plan.unasked"


def test_a_member_that_the_operator_restarts_is_left_to_it() -> None:
    found = analyse(seen(*PAIR, stopped(2, 9), updating=True)).assessments[2]

    assert (found.remediation, found.reason) == (Remediation.WAIT, OperatorWork.UPDATING)


@pytest.mark.parametrize(("primary", "donors"), [("db-0", "db-1,db-0"), ("db-1", "db-0,db-1")])
def test_the_primary_is_the_last_choice_as_a_donor(primary: str, donors: str) -> None:
    evidence, target = seen(*PAIR, stopped(2, 9), primary=primary), Target("db-2", 2, Remediation.RESEED, "")

    (treatment,) = repair_plan(CLUSTER, evidence, analyse(evidence), (target,), "run").treatments

    assert treatment.preconditions["others"] == donors
