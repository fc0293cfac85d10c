"""A primary that starts only at the cost of a replica: a person's choice, which overwrites nothing."""

from __future__ import annotations

import itertools
from dataclasses import replace

import pytest

from hasteward.domain.cluster import ClusterRef
from hasteward.domain.repair import RepairRequest
from hasteward.domain.report import Assessment, Authority, ForcedRelief, Health, Remediation, TriageReport
from hasteward.pipelines.repair.decision import GateRefusal, GateRule, RepairDecision
from hasteward.pipelines.repair.gates import decide

STOPPED = TriageReport(
    ClusterRef("toy", "db", "box"),
    Authority.PROVABLE,
    "box-3 was not read",
    tuple(Assessment(f"box-{n}", "", Health.DOWN, (), ordinal=n, reason="it is full") for n in (1, 2, 3)),
    (),
    primaries=("box-1",),
    forced_relief=ForcedRelief("box-1", ("box-3",), "the log for box-3", "the ways out"),
)
UNREAD = replace(STOPPED, authority=Authority.UNDETERMINABLE)
REQUESTS = [
    RepairRequest(instance, force, escrow)
    for instance, force, escrow in itertools.product([None, 1, 2, 3, 9], [False, True], [False, True])
]


@pytest.mark.parametrize("report", [STOPPED, UNREAD], ids=["read", "unread"])
def test_only_the_named_replica_with_force_passes_and_no_member_is_overwritten(report: TriageReport) -> None:
    for request in REQUESTS:
        found = decide(report, request)
        assert isinstance(found, RepairDecision) == (request.instance == 3 and request.force), request
        if isinstance(found, RepairDecision):
            targets = [(one.member, one.remediation, one.gives_up) for one in found.targets]
            assert targets == [("box-1", Remediation.RELIEF, "the log for box-3")]


def test_an_unread_member_still_stops_every_promotion_and_its_own_clone_afterwards() -> None:
    afterwards = replace(UNREAD, forced_relief=None, donors=("box-1",))
    answers = [decide(afterwards, request) for request in REQUESTS]
    answers += [decide(UNREAD, RepairRequest(promote=number, force=True)) for number in (1, 2, 3)]

    assert {isinstance(one, GateRefusal) and one.rule for one in answers} == {GateRule.UNDETERMINABLE}


def test_the_refusal_has_the_cause_the_doubt_and_the_ways_out() -> None:
    text = "box-1 cannot start, because it is full"

    assert decide(STOPPED, RepairRequest()) == GateRefusal(GateRule.RETAINED, text, "the ways out")
    assert decide(UNREAD, RepairRequest()) == GateRefusal(
        GateRule.RETAINED, f"{text}; box-3 was not read", "the ways out"
    )


def test_it_is_one_of_the_choices_if_the_files_of_the_replica_give_no_position() -> None:
    found = decide(replace(UNREAD, illegible=("box-3",)), RepairRequest())

    assert isinstance(found, GateRefusal)
    assert (found.choices[0].text, found.choices[0].command) == (
        "repair box-1 first (relief), which gives up the log for box-3",
        "hasteward repair -e toy -c box -n db -i 3 --force",
    )
