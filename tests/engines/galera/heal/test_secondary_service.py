"""The secondary Service while the repair of a member has suspended the operator; in memory."""

from __future__ import annotations

from hasteward import PODS, RepairRequest, testing
from hasteward_galera.resources import ENDPOINT_SLICES

from tests.engines.galera.heal.test_fence import ENGINE, at
from tests.engines.galera.heal.test_lost_primary import warning
from tests.engines.galera.support import galera_heal
from tests.engines.galera.support.galera_heal import Truth, crashes

REBUILD = RepairRequest(instance=2, force=True)


def with_secondaries() -> tuple[Truth, testing.World]:
    truth, world = galera_heal.make()
    endpoints = [
        {"conditions": {"ready": True}, "targetRef": {"name": name, "uid": uid_of(truth, name)}}
        for name in ("db-1", "db-2")
    ]
    truth.api.add(
        ENDPOINT_SLICES, {"metadata": {"name": "db-secondary", "namespace": "db"}, "endpoints": endpoints}
    )
    return truth, world


def uid_of(truth: Truth, name: str) -> str:
    return str(truth.api.objects[PODS.title, "db", name]["metadata"]["uid"])


def reached(truth: Truth) -> list[str]:
    endpoints = truth.api.objects[ENDPOINT_SLICES.title, "db", "db-secondary"]["endpoints"]
    return [row["targetRef"]["name"] for row in endpoints if row["conditions"]["ready"]]


def test_a_member_leaves_the_service_before_its_pod_is_deleted() -> None:
    truth, world = with_secondaries()
    before_stop: list[str] = []

    def note(_call: str) -> None:
        if truth.has_pod("db-2") and not truth.ran:
            before_stop[:] = reached(truth)

    world.on_call = note

    world.repair(ENGINE, REBUILD)

    assert before_stop == ["db-1"]


def test_another_member_that_dies_meanwhile_leaves_it_too() -> None:
    truth, world = with_secondaries()
    at(world, "only join", lambda: (crashes(truth, "db-1"), truth.tick()))

    world.repair(ENGINE, REBUILD)

    assert "db-1" not in reached(truth)


def test_an_older_role_still_repairs_and_is_told_what_that_costs() -> None:
    truth, world = with_secondaries()
    truth.api.denied = {("patch", "endpointslices")}

    assert world.repair(ENGINE, REBUILD).well
    assert warning(world, "heal.failover_off").startswith("Service db-secondary may lead to the stopped db-2")
