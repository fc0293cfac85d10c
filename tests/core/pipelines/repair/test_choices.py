"""Which choices a refusal offers, and with which commands."""

from __future__ import annotations

from dataclasses import replace

import pytest

from hasteward import Suggestion, kubectl
from hasteward.domain.errors import RunFailed
from hasteward.domain.repair import RepairPlan, RepairRequest, Target
from hasteward.domain.report import Assessment, Authority, Branch, Health, Remediation, TriageReport
from hasteward.pipelines.repair.choices import candidate_requests
from hasteward.pipelines.repair.decision import GateRefusal, GateRule, RepairChoice
from hasteward.pipelines.repair.feasibility import with_feasible_choices
from hasteward.pipelines.repair.run import _with_stop
from hasteward.ports.context import Depth
from hasteward.testing import ToyWorld


def split(world: ToyWorld) -> TriageReport:
    """Both members have commits of their own, and box-1 serves."""
    members = tuple(
        Assessment(
            f"box-{number}", "replica", Health.HEALTHY, (), ordinal=number, branch=Branch("2 commits", 2)
        )
        for number in (1, 2)
    )
    return TriageReport(
        world.cluster, Authority.DIVERGED, "", members, (), newest=(), primaries=("box-1",), donors=("box-1",)
    )


def test_a_primary_that_serves_is_not_offered_for_a_promotion() -> None:
    assert list(candidate_requests(split(ToyWorld()))) == [
        RepairRequest(instance=1, force=True),
        RepairRequest(instance=2, force=True),
        RepairRequest(promote=2, force=True),
    ]


def test_a_choice_whose_plan_cannot_be_read_stays_and_after_a_stop_needs_another(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    def unread(**_: object) -> RepairPlan:
        raise RunFailed("the connection was lost")

    world = ToyWorld()
    engine = world.engine
    monkeypatch.setattr(engine.hooks, "plan", unread)
    choice = RepairChoice(
        RepairRequest(instance=2), Target("box-2", 2, Remediation.RESEED, ""), "", "repair -i 2"
    )
    refusal = GateRefusal(GateRule.DIVERGED, "diverged", "", (choice,))

    left = with_feasible_choices(engine, replace(world.context(), depth=Depth.STOP), split(world), refusal)

    assert left.choices == (replace(choice, command="repair -i 2 --deep=stop"),)


@pytest.mark.parametrize(
    ("hint", "harmless", "then"),
    [
        (Suggestion("triage", deep=True), True, "hasteward triage --deep=stop"),
        (Suggestion("repair", cluster="a"), False, "hasteward repair -c a --deep=stop"),
        (Suggestion("repair", cluster="a"), True, "hasteward repair -c a"),
        (kubectl("get pods"), False, "kubectl get pods"),
    ],
)
def test_a_hint_asks_for_a_stop_unless_a_repair_makes_it_unasked(
    hint: str, harmless: bool, then: str
) -> None:
    assert _with_stop(hint, harmless=harmless) == then
