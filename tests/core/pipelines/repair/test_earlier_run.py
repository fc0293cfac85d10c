"""What a repair says about the dead run that it finishes first."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

import pytest

from hasteward import hookimpl
from hasteward.domain.cluster import ClusterRef
from hasteward.domain.plan import Plan, Reversal, Step
from hasteward.domain.repair import HOLD, Act, RepairPlan, RepairRequest, Target
from hasteward.domain.report import TriageReport
from hasteward.pipelines.repair.run import RepairResult, repair
from hasteward.ports.context import EngineContext, HealRequest
from hasteward.testing import Killed, ToyEngine, ToyWorld
from hasteward_kit.repair.steps import walk
from hasteward_testing.toy.heal import Fence, handlers


def run(world: ToyWorld, **request: Any) -> RepairResult:
    return repair(world.engine, world.context(), world.cluster, world.repository, RepairRequest(**request))


@pytest.mark.parametrize(
    ("call", "title"),
    [
        ("delete configmaps", "finish what run 0000000000000001 began on box-2 of db/box"),
        ("replace configmaps", "continue what run 0000000000000001 began on db/box"),
    ],
)
def test_a_run_that_left_only_its_journal_is_not_said_to_have_left_more(
    world: ToyWorld, call: str, title: str
) -> None:
    """It was killed after its last act, or before its first."""
    world.harm("torn", "box-2")

    def kill(name: str) -> None:
        if name == call:
            raise Killed(name)

    world.kubernetes.on_call = kill
    with pytest.raises(Killed):
        run(world)
    world.kubernetes.on_call = lambda _name: None
    world.next_run()
    world.approval.answer = False

    run(world)

    assert world.approval.plans[-1] == Plan(title, (Step("remove its journal; nothing else is left of it"),))


class Holding(ToyEngine):
    """Passes the point of no return before it captures, as Galera does."""

    @hookimpl
    def plan(
        self, context: EngineContext, cluster: ClusterRef, report: TriageReport, targets: tuple[Target, ...]
    ) -> RepairPlan:
        (one,) = super().plan(context, cluster, report, targets).treatments
        hold = Act("hold", HOLD, one.target.member, "hold it", Reversal.FORWARD_ONLY)
        return RepairPlan((replace(one, acts=(one.acts[0], hold, *one.acts[1:])),))

    @hookimpl
    def heal(self, context: EngineContext, cluster: ClusterRef, order: HealRequest) -> None:
        walk(context, order, {**handlers(cluster, order), HOLD: Fence(cluster)})


@pytest.mark.parametrize(
    ("request_", "members"), [({"instance": 3, "force": True}, ["box-3"]), ({}, ["box-3", ""])]
)
def test_what_is_captured_while_a_dead_run_is_finished_is_in_the_result(
    request_: dict[str, Any], members: list[str]
) -> None:
    world = ToyWorld(engine=Holding())
    world.harm("diverged", "box-3")

    def interrupt(program: str) -> None:
        if program == "toytar":
            raise KeyboardInterrupt

    world.servers.on_run = interrupt
    with pytest.raises(KeyboardInterrupt):
        run(world, instance=3, force=True)
    world.servers.on_run = lambda _program: None
    world.next_run()
    world.harm("torn", "box-2")

    result = run(world, **request_)

    (captured,) = [one.id for one in world.repository.listed if one.path == "db/box/3-toy.tar"]
    assert [one.member for one in result.saved] == members
    assert result.snapshots == tuple(one.snapshot for one in result.saved)
    assert result.snapshots[0] == captured
