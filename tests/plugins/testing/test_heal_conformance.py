"""The repair and stop conformance tests catch each deliberate fault.

`test_toy.py` runs the correct engine.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, ClassVar

import pytest

from hasteward import hookimpl
from hasteward.domain.errors import HastewardError, RunFailed
from hasteward.domain.repair import RepairPlan, RepairRequest, Target, Treatment
from hasteward.domain.report import Remediation
from hasteward.ports.context import EngineContext
from hasteward.testing import HEALTHY, ToyEngine, ToyWorld
from hasteward_testing.conformance import Conformance, HealConformance, StopConformance
from hasteward_testing.toy import heal, triage

pytestmark = pytest.mark.no_cover

Patch = pytest.MonkeyPatch
Defects = list[tuple[Callable[[Patch], None], str, str]]


class Repairs(HealConformance):
    engine = ToyEngine()
    repairs: ClassVar = {"torn": RepairRequest(instance=3)}

    def world(self, state: str = HEALTHY) -> ToyWorld:
        return ToyWorld(state)


class Stops(StopConformance):
    engine = ToyEngine()
    hangs = ("hanging",)
    stride = 3  # each fault shows at many points

    def world(self, state: str = HEALTHY) -> ToyWorld:
        return ToyWorld(state)


def found(kit: Conformance, test: str) -> str:
    """Run a conformance test that must fail, and return its message."""
    with pytest.raises((AssertionError, HastewardError)) as caught:
        getattr(kit, test)()
    return str(caught.value)


def fenced(context: EngineContext, cluster: Any, *names: str) -> None:
    """Fence these members; with no names, unfence all."""
    body, known = triage.fences(context, cluster)
    heal.set_fences(context, cluster, body, known | set(names) if names else set())


def the_fence_is_forgotten(patch: Patch) -> None:
    patch.setattr(heal.Fence, "undo", lambda *_: None)


def every_fence_is_taken_down(patch: Patch) -> None:
    patch.setattr(heal.Fence, "undo", lambda self, context, *_: fenced(context, self.cluster))


def a_clone_cannot_be_done_again(patch: Patch) -> None:
    honest = heal.ProgramStep.do

    def do(self: Any, context: EngineContext, act: Any, *rest: Any) -> None:
        if act.kind == "toyclone" and heal.tell(context, triage.pod(self.cluster, act.member), "toytar"):
            raise RunFailed("it was there already")
        honest(self, context, act, *rest)

    patch.setattr(heal.ProgramStep, "do", do)


def the_fence_is_set_while_planning(patch: Patch) -> None:
    honest = ToyEngine.plan

    def plan(self: Any, context: EngineContext, cluster: Any, report: Any, targets: Any) -> RepairPlan:
        fenced(context, cluster, "box-3")
        return honest(self, context, cluster, report, targets)

    patch.setattr(ToyEngine, "plan", hookimpl(plan))


def the_journal_is_not_kept(patch: Patch) -> None:
    """The engine fences a member itself, before the journaled acts begin."""
    honest = ToyEngine.heal

    def walks(self: Any, context: EngineContext, cluster: Any, order: Any) -> None:
        fenced(context, cluster, "box-3")
        honest(self, context, cluster, order)

    patch.setattr(ToyEngine, "heal", hookimpl(walks))


def the_donor_is_wiped(patch: Patch) -> None:
    honest = heal.ProgramStep.do

    def do(self: Any, context: EngineContext, *rest: Any) -> None:
        for donor in ("box-1", "box-2"):
            heal.tell(context, triage.pod(self.cluster, donor), "toywipe")
        honest(self, context, *rest)

    patch.setattr(heal.ProgramStep, "do", do)


def it_is_called_healthy_whatever_it_is(patch: Patch) -> None:
    patch.setattr(triage, "_remedy", lambda **_: (Remediation.NONE, ""))


HEALS = "test_a_repair_makes_it_healthy_and_keeps_the_data"
ENDED = "test_a_repair_that_fails_or_is_killed_is_ended_by_the_next"
UNDO = "test_undo_takes_back_what_was_done_or_names_what_finishes_it"
DRY = "test_a_dry_run_of_a_repair_touches_nothing_and_shows_the_plan"
DEFECTS: Defects = [
    (the_fence_is_forgotten, HEALS, "healthy"),
    (the_fence_is_forgotten, UNDO, "undo did not bring back what was there"),
    (every_fence_is_taken_down, HEALS, "box-9"),
    (a_clone_cannot_be_done_again, ENDED, "it was there already"),
    (the_fence_is_set_while_planning, DRY, "box-3,box-9"),
    (the_journal_is_not_kept, UNDO, "undo did not bring back what was there"),
    (the_donor_is_wiped, HEALS, "b''"),
    (it_is_called_healthy_whatever_it_is, HEALS, "treated"),
]


@pytest.mark.parametrize(
    ("defect", "test", "said"), DEFECTS, ids=[f"{s.__name__}-{t[5:25]}" for s, t, _ in DEFECTS]
)
def test_each_faulty_repair_is_caught(
    defect: Callable[[Patch], None], test: str, said: str, monkeypatch: Patch
) -> None:
    defect(monkeypatch)

    assert said in found(Repairs(), test)


def it_is_fenced_while_planning_the_stop(patch: Patch) -> None:
    honest = ToyEngine.plan_stop

    def plan_stop(self: Any, context: EngineContext, cluster: Any, report: Any) -> RepairPlan:
        fenced(context, cluster, "box-3")
        return honest(self, context, cluster, report)

    patch.setattr(ToyEngine, "plan_stop", hookimpl(plan_stop))


def a_healthy_box_is_stopped_too(patch: Patch) -> None:
    def plan_stop(self: Any, context: EngineContext, cluster: Any, report: Any) -> RepairPlan:
        target = Target("box-3", 3, Remediation.NONE, "it may hang")
        return RepairPlan((Treatment(target, (heal.fence("box-3"),)),))

    patch.setattr(ToyEngine, "plan_stop", hookimpl(plan_stop))


def it_is_not_stopped_at_all(patch: Patch) -> None:
    def plan_stop(self: Any, context: EngineContext, cluster: Any, report: Any) -> RepairPlan:
        return RepairPlan(())

    patch.setattr(ToyEngine, "plan_stop", hookimpl(plan_stop))


TOLD = "test_what_could_not_be_told_is_told_once_it_was_stopped"
LET_GO = "test_who_was_stopped_is_let_go_or_one_command_lets_it_go"
STOP_DRY = "test_a_dry_run_of_a_stop_touches_nothing_and_shows_the_plan"
STOP_DEFECTS: Defects = [
    (it_is_not_stopped_at_all, TOLD, "undeterminable"),
    (the_fence_is_forgotten, TOLD, "box-3,box-9"),
    (the_fence_is_forgotten, LET_GO, "undo left something behind"),
    (the_journal_is_not_kept, LET_GO, "undo left something behind"),
    (it_is_fenced_while_planning_the_stop, STOP_DRY, "box-3,box-9"),
    (a_healthy_box_is_stopped_too, "test_nobody_is_stopped_who_can_be_read", "=="),
]


@pytest.mark.parametrize(
    ("defect", "test", "said"), STOP_DEFECTS, ids=[f"{s.__name__}-{t[5:25]}" for s, t, _ in STOP_DEFECTS]
)
def test_each_faulty_stop_is_caught(
    defect: Callable[[Patch], None], test: str, said: str, monkeypatch: Patch
) -> None:
    defect(monkeypatch)

    assert said in found(Stops(), test)
