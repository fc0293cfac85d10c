"""A fence that a person has set goes only by a confirmed plan, and only once the member is repaired."""

from __future__ import annotations

from collections.abc import Callable

import pytest

from hasteward import Depth, testing
from hasteward.domain.errors import Refused
from hasteward.domain.plan import Plan
from hasteward.domain.repair import RepairRequest
from hasteward.pipelines.repair.advice import with_advice
from hasteward_cnpg.resources import CLUSTERS, FENCED_INSTANCES
from hasteward_testing.faults import Killed

from tests.engines.cnpg.support import promote_kit, space_kit
from tests.engines.cnpg.support.heal_kit import STUCK, Truth, make
from tests.engines.cnpg.support.repair_kit import ENGINE, REPAIR, annotate, repair, touched

THEIRS = '["pg-9","pg-3"]'


def fenced(state: str, names: str = THEIRS) -> tuple[Truth, testing.World]:
    truth, world = make(state)
    annotate(world, FENCED_INSTANCES, names)
    truth.tick(world.kubernetes)
    return truth, world


def advice(world: testing.World) -> str:
    """The first command of a deep triage that changes something."""
    found = with_advice(ENGINE, world.context(), world.triage(ENGINE, Depth.DEEP)).diagnoses
    return next(one.remedy for one in found if one.remedy and "kubectl describe" not in one.remedy)


@pytest.mark.parametrize("state", ["stuck", "stray", "empty"])
def test_a_member_that_needs_new_data_gets_it_only_if_named_and_then_loses_its_fence(state: str) -> None:
    truth, world = fenced(state)
    assert advice(world) == f"{REPAIR} -i 3"
    assert (repair(world).treated, touched(world)) == ((), [])

    assert repair(world, instance=3).well
    assert [plan.replaced for plan in world.approval.plans] == [("the data and the fence of pg-3",)]
    assert truth.annotations(world.kubernetes) == {FENCED_INSTANCES: '["pg-9"]'}


def test_a_recent_failover_does_not_hide_what_it_needs() -> None:
    _, world = fenced("stuck")
    status = world.kubernetes.objects[CLUSTERS.title, "db", "pg"]["status"]
    status["currentPrimaryTimestamp"] = world.clock.now().isoformat()

    assert advice(world) == f"{REPAIR} -i 3"


def test_a_sound_member_only_needs_its_fence_lifted() -> None:
    assert advice(fenced(testing.HEALTHY)[1]).endswith("""--overwrite cnpg.io/fencedInstances='["pg-9"]'""")


def test_a_diverged_member_is_captured_while_it_is_still_fenced() -> None:
    _, world = fenced("diverged")
    assert f"{REPAIR} -i 3 --force" in advice(world)

    result = world.repair(ENGINE, RepairRequest(instance=3, force=True))

    assert result.well
    assert result.saved[-1].member == "pg-3"


def test_a_server_that_hangs_in_spite_of_its_fence_is_stopped_and_stays_fenced() -> None:
    truth, world = fenced("hanging")
    assert advice(world).endswith("--deep=stop")

    world.triage(ENGINE, Depth.STOP)

    assert truth.annotations(world.kubernetes) == {FENCED_INSTANCES: THEIRS}
    assert advice(world).startswith("kubectl annotate")


def kill_after(script: str, truth: Truth, world: testing.World) -> None:
    def die(_call: str) -> None:
        if script in truth.ran:
            raise Killed

    world.on_call = die
    with pytest.raises(Killed):
        repair(world, instance=3)
    world.on_call = lambda _call: None
    world.clock.sleep(600)  # the Lease expires


def test_an_undo_leaves_the_fence() -> None:
    truth, world = fenced("stuck")
    kill_after("clone", truth, world)

    world.undo(ENGINE)

    assert truth.annotations(world.kubernetes) == {FENCED_INSTANCES: THEIRS}
    assert truth.volumes["pg-3"] == {"pgdata": STUCK}


@pytest.mark.parametrize(("script", "left"), [("clone", THEIRS), ("adopt", '["pg-9"]')])
def test_a_plain_repair_after_a_kill_lifts_it_only_past_the_point_of_no_return(
    script: str, left: str
) -> None:
    truth, world = fenced("stuck")
    kill_after(script, truth, world)

    repair(world)

    assert (truth.annotations(world.kubernetes), world.unfinished) == ({FENCED_INSTANCES: left}, False)


def test_two_fenced_members_are_repaired_one_after_the_other() -> None:
    truth, world = fenced("stuck", '["pg-2", "pg-3"]')
    truth.volumes["pg-2"]["pgdata"] = STUCK

    repair(world, instance=3)

    assert (
        "the operator creates no pod for pg-3 while pg-2 is fenced; that fence stays"
        in world.approval.plans[0].notes
    )
    assert advice(world) == f"{REPAIR} -i 2"
    assert repair(world, instance=2).well
    assert (truth.residue(), world.unfinished) == ({}, False)


@pytest.mark.parametrize(("names", "lifted"), [('["pg-1"]', ("pg-1",)), ('["*"]', ("pg-1", "pg-2"))])
def test_a_promotion_needs_no_fence_lifted_beforehand(names: str, lifted: tuple[str, ...]) -> None:
    truth, world = promote_kit.make("ahead")
    annotate(world, FENCED_INSTANCES, names)
    truth.tick(world.kubernetes)
    content = truth.content()

    assert world.repair(ENGINE, RepairRequest(promote=3)).well
    assert (truth.named(), truth.content(), truth.annotations(world.kubernetes)) == ("pg-3", content, {})
    assert world.approval.plans[0].replaced[-len(lifted) :] == tuple(
        f"the data and the fence of {name}" for name in lifted
    )


@pytest.mark.parametrize(
    ("make_world", "repair_request"),
    [
        pytest.param(lambda: make("stuck")[1], RepairRequest(escrow=False), id="replica"),
        pytest.param(lambda: space_kit.make()[1], RepairRequest(escrow=False), id="full primary"),
        pytest.param(lambda: promote_kit.make("ahead")[1], RepairRequest(promote=3), id="promotion"),
    ],
)
def test_a_fence_annotation_that_became_invalid_is_named_in_the_refusal(
    make_world: Callable[[], testing.World], repair_request: RepairRequest
) -> None:
    world = make_world()

    def break_annotation_and_approve(_plan: Plan) -> bool:
        annotate(world, FENCED_INSTANCES, "pg-9")
        return True

    world.approval = break_annotation_and_approve  # type: ignore[assignment]

    with pytest.raises(Refused, match=f"^the annotation {FENCED_INSTANCES} is not JSON") as caught:
        world.repair(ENGINE, repair_request)

    assert caught.value.code == "heal.fenced"
