"""A member's pod is deleted only if its StatefulSet recreates it."""

from __future__ import annotations

import pytest

from hasteward import (
    PODS,
    RECREATED,
    Act,
    ClusterRef,
    Json,
    Refused,
    Remediation,
    RepairPlan,
    Reversal,
    Target,
    Treatment,
    delete_pod,
    testing,
)
from hasteward.ports.kubernetes import STATEFUL_SETS
from hasteward_kubernetes.plan_admission import require_admission

from tests.support.workloads import running, stateful_set

CLUSTER = ClusterRef("toy", "db", "db")


def world_with(*pods: Json, replicas: int = 3) -> testing.World:
    api = testing.FakeKubernetes()
    api.add(STATEFUL_SETS, stateful_set(replicas=replicas))
    for pod in pods:
        api.add(PODS, pod)
    return testing.World(CLUSTER, api, content=list, damage=lambda: None)


def uid_of(world: testing.World, name: str) -> str:
    return str(world.kubernetes.get(PODS, "db", name)["metadata"]["uid"])


def restarts(*names: str) -> RepairPlan:
    treatments = []
    for name in names:
        restart = Act("restart", "restart", name, "", Reversal.FORWARD_ONLY, {RECREATED: name})
        treatments.append(Treatment(Target(name, int(name[-1]), Remediation.RESTART, ""), (restart,)))
    return RepairPlan(tuple(treatments))


def test_a_pod_behind_one_that_stays_unready_is_not_deleted() -> None:
    world = world_with(running("db-0", ready=False), running("db-1"))

    with pytest.raises(Refused, match="db-0 is not ready") as refusal:
        delete_pod(world.context(), CLUSTER, "db-1", uid_of(world, "db-1"))

    assert (refusal.value.code, world.kubernetes.writes) == ("plan.not_recreated", [])


@pytest.mark.parametrize(("is_replaced", "writes"), [(False, ["delete pods db-1"]), (True, [])])
def test_the_deletion_waits_a_moment_for_the_pod_before_and_spares_a_replacement(
    is_replaced: bool, writes: list[str]
) -> None:
    world = world_with(running("db-0", ready=False), running("db-1"))
    context = world.context()
    begun = context.clock.monotonic()

    def become_ready(_call: str) -> None:
        if context.clock.monotonic() > begun + 5:
            world.kubernetes.add(PODS, running("db-0"))
            if is_replaced:
                world.kubernetes.remove(PODS, "db", "db-1")
                world.kubernetes.add(PODS, running("db-1"))

    world.on_call = become_ready

    delete_pod(context, CLUSTER, "db-1", uid_of(world, "db-1"))

    assert world.kubernetes.writes == writes


@pytest.mark.parametrize(("name", "uid"), [("db-1", "older"), ("db-2", "planned"), ("db-2", "")])
def test_a_pod_that_is_gone_or_replaced_needs_no_deletion(name: str, uid: str) -> None:
    world = world_with(running("db-1"))

    delete_pod(world.context(), CLUSTER, name, uid)

    assert world.kubernetes.writes == []


def test_a_plan_is_refused_unless_it_repairs_the_pods_in_their_order() -> None:
    world = world_with(running("db-0"), running("db-1", ready=False), running("db-2", ready=False))

    require_admission(world.context(), CLUSTER, restarts("db-1", "db-2"))
    with pytest.raises(Refused, match=r"pod db-2 is not deleted.*db-1 is not ready"):
        require_admission(world.context(), CLUSTER, restarts("db-2", "db-1"))


def test_a_plan_is_refused_for_a_surplus_pod_but_not_for_a_missing_one() -> None:
    world = world_with(running("db-1"), replicas=1)

    require_admission(world.context(), CLUSTER, restarts("db-2"))
    with pytest.raises(Refused, match="scaled to 1") as refusal:
        require_admission(world.context(), CLUSTER, restarts("db-1"))

    assert refusal.value.hint == "kubectl get statefulsets,pods -n db"
