"""A fence that protects data stays until it is repaired, and an overtaken repair is given up."""

from __future__ import annotations

import re
from dataclasses import replace

import pytest

from hasteward import (
    ClusterRef,
    Depth,
    Direction,
    EngineContext,
    HealRequest,
    Held,
    Overtaken,
    Refused,
    RepairRequest,
    RunFailed,
    hookimpl,
    walk,
)
from hasteward.pipelines.repair.journal_finding import with_unfinished_repair
from hasteward.pipelines.repair.rollback import undo
from hasteward.pipelines.repair.run import repair
from hasteward.pipelines.repair.unpause import unpause
from hasteward.testing import ToyEngine, ToyWorld
from hasteward_commands.repair.wording import repair_sentences
from hasteward_testing.toy.heal import Fence, handlers

REPAIR = "hasteward repair -e toy -c box -n db"
OVERWRITE = RepairRequest(instance=3, force=True)


class Careful(ToyEngine):
    """Lifts no fence in a rollback as long as box-3 has the data that it had at first."""

    world: ToyWorld
    own: bytes
    orders: list[HealRequest]

    @hookimpl
    def heal(self, context: EngineContext, cluster: ClusterRef, order: HealRequest) -> None:
        class Stays(Fence):
            def undo(self, *_: object) -> None:
                raise Held("box-3 stays fenced: it has rows of its own")

        self.orders.append(order)
        at_stake = self.world.servers.files["box-3"]["live"] == self.own and not order.force
        stays = {"fence": Stays(cluster)} if at_stake and order.direction is Direction.BACK else {}
        walk(context, order, {**handlers(cluster, order), **stays})


def careful(state: str) -> tuple[Careful, ToyWorld]:
    engine = Careful()
    world = ToyWorld(state, engine=engine)
    engine.world, engine.own, engine.orders = world, world.servers.files["box-3"]["live"], []
    return engine, world


def fail_once(world: ToyWorld, program: str, error: BaseException) -> None:
    def run(name: str) -> None:
        if name == program and "box-3" in world.fences:
            world.servers.on_run = lambda _name: None
            raise error

    world.servers.on_run = run


@pytest.fixture
def held() -> ToyWorld:
    """The capture of a diverged member has failed."""
    engine, world = careful("diverged")
    fail_once(world, "toytar", RunFailed("no space left", hint="df"))
    with pytest.raises(RunFailed, match="no space left; box-3 stays fenced") as caught:
        world.repair(world.engine, OVERWRITE)
    # The warning has the reason, and the error does not repeat it.
    assert caught.value.message.endswith("box-3 stays fenced")
    assert caught.value.hint == f"df\n{REPAIR}"
    assert engine.orders[-1].report is not None
    assert "undo.held" in world.reporter.warnings()
    world.next_run()
    return world


def test_undo_refuses_unless_it_is_forced(held: ToyWorld) -> None:
    with pytest.raises(Held):
        held.undo(held.engine)
    assert (held.unfinished, held.fences) == (True, "box-3,box-9")

    undo(held.engine, held.context(), held.cluster, force=True)

    assert (held.unfinished, held.fences) == (False, "box-9")


def test_a_refusal_names_its_choices_and_the_fence(held: ToyWorld) -> None:
    with pytest.raises(Refused, match=r"have diverged.*; box-3 stays fenced") as caught:
        held.repair(held.engine, RepairRequest())

    assert caught.value.hint.endswith("--force")
    assert held.fences == "box-3,box-9"


def test_the_next_repair_works_behind_the_fence_and_lifts_it(held: ToyWorld) -> None:
    assert held.repair(held.engine, OVERWRITE).well

    assert "planned again" in held.approval.plans[-2].notes[-1]
    assert held.approval.plans[-1].steps[-1].text == "take back: fence box-3"
    assert held.kubernetes.writes.count("replace configmaps fences") == 2
    assert (held.unfinished, held.fences) == (False, "box-9")


def test_a_repair_that_goes_on_behind_a_fence_is_never_called_an_undo(held: ToyWorld) -> None:
    held.approval.plans.clear()
    held.reporter.events.clear()

    result = held.repair(held.engine, OVERWRITE)

    assert result.undone == ()
    assert held.approval.plans[0].title == "continue what run 0000000000000001 began on box-3 of db/box"
    shown = repr((held.approval.plans, held.reporter.events, repair_sentences(result)))
    assert not re.search("undo|undid", shown, re.IGNORECASE)


def test_ctrl_c_keeps_the_fence_too() -> None:
    _, world = careful("diverged")
    fail_once(world, "toytar", KeyboardInterrupt())

    with pytest.raises(KeyboardInterrupt):
        world.repair(world.engine, OVERWRITE)

    assert (world.unfinished, world.fences) == (True, "box-3,box-9")


def test_a_triage_that_cannot_start_a_member_again_still_reports() -> None:
    _, world = careful("hanging")

    assert world.triage(world.engine, Depth.STOP).newest
    assert (world.unfinished, world.fences) == (True, "box-3,box-9")


def test_a_repair_that_leaves_a_fence_is_no_success() -> None:
    _, world = careful("hanging")
    context = replace(world.context(), depth=Depth.STOP)

    with pytest.raises(Held):
        repair(world.engine, context, world.cluster, None, RepairRequest(escrow=False))

    assert world.unfinished


def test_an_overtaken_repair_is_given_up_past_its_point_of_no_return() -> None:
    world = ToyWorld("torn")
    fail_once(world, "toywipe", Overtaken("box-3 has become the primary"))

    with pytest.raises(Overtaken):
        world.repair(world.engine, RepairRequest())

    assert (world.unfinished, world.fences) == (False, "box-9")


def test_a_resumed_repair_that_is_overtaken_is_planned_anew() -> None:
    world = ToyWorld("torn")
    fail_once(world, "toywipe", RunFailed("the connection broke"))
    with pytest.raises(RunFailed, match="point of no return"):
        world.repair(world.engine, RepairRequest())
    fail_once(world, "toywipe", Overtaken("the donor has changed"))

    assert world.repair(world.engine, OVERWRITE).well
    assert "heal.overtaken" in world.reporter.warnings()
    assert len(world.approval.plans) == 3


def test_unpause_keeps_the_fence_and_triage_says_why_also_after_a_refused_repair(held: ToyWorld) -> None:
    with pytest.raises(Held):
        unpause(held.engine, held.context(), held.cluster)
    with pytest.raises(Refused):
        held.repair(held.engine, RepairRequest())

    report = with_unfinished_repair(held.context(), held.triage(held.engine))

    assert held.fences == "box-3,box-9"
    assert "box-3 stays fenced: it has rows of its own" in report.diagnoses[0].evidence
