"""A repair whose helper pods cannot start leaves the cluster to its operator. In memory."""

from __future__ import annotations

import pytest

from hasteward import Depth, HastewardError, RepairRequest, testing

from tests.engines.cnpg.support import heal_kit, promote_kit
from tests.engines.cnpg.support.repair_kit import ENGINE, repair, touched
from tests.support.workloads import NO_ROOM, without_room


def failed_repair(world: testing.World, pattern: str, **request: object) -> HastewardError:
    """Repair while the pods that match `pattern` find no node. The cause is named once."""
    world.on_call = without_room(world.kubernetes, pattern)
    with pytest.raises(HastewardError) as caught:
        repair(world, **request)
    assert caught.value.message.count(NO_ROOM) == 1
    assert "delete" not in caught.value.hint
    assert world.helpers == []
    return caught.value


def helper_verbs(world: testing.World, prefix: str) -> list[str]:
    writes = [write.split() for write in world.kubernetes.writes if not write.endswith("-trial")]
    return [verb for verb, _kind, name in writes if name.startswith(prefix)]


def test_no_member_is_fenced_for_a_helper_pod_that_would_not_start() -> None:
    _, world = heal_kit.make("stuck")

    assert failed_repair(world, "hasteward-heal").code == "helper.would_not_start"
    assert touched(world) == []


def test_a_replica_goes_back_to_the_operator_if_the_room_goes_after_the_trial() -> None:
    _, world = heal_kit.make("stuck")
    before = world.essence()
    begun = world.clock.monotonic()

    assert failed_repair(world, "hasteward-heal(?!.*-trial)").code == "helper.failed"
    assert world.clock.monotonic() - begun < 60
    assert (world.essence(), world.unfinished) == (before, False)


def test_members_that_cannot_be_read_are_waited_for_once() -> None:
    _, world = heal_kit.make("both down")
    begun = world.clock.monotonic()

    assert failed_repair(world, "hasteward-").code == "gate.undeterminable"
    assert world.clock.monotonic() - begun < 40


def test_the_members_of_a_deep_triage_are_read_side_by_side() -> None:
    _, world = heal_kit.make("both down")
    seen = []
    world.on_call = lambda call: seen.append(len(world.helpers)) if call == "exec" and world.helpers else None

    world.triage(ENGINE, Depth.DEEP)

    assert (set(seen), helper_verbs(world, "hasteward-pg")) == ({2}, ["create"] * 2 + ["delete"] * 2)


def test_a_promotion_starts_its_helper_pods_side_by_side() -> None:
    """The old primary is down, so it is read in a helper pod too. That runs only once the next one exists."""
    _, world = promote_kit.make("named, but down")
    pods = world.kubernetes.objects

    def start_together(_call: str) -> None:
        phase = "Running" if helper_verbs(world, "hasteward-heal-pg-3") else "Pending"
        for (_, _, name), body in pods.items():
            if name.startswith("hasteward-heal-pg-1"):
                body["status"] = {"phase": phase}

    world.on_call = start_together

    assert world.repair(ENGINE, RepairRequest(promote=3, force=True)).treated
