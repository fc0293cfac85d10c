"""Helper pods that dead runs left are deleted by the next repair or undo, and no others."""

from __future__ import annotations

from typing import Any

import pytest

from hasteward.domain.repair import RepairRequest
from hasteward.pipelines.repair.rollback import undo
from hasteward.pipelines.repair.run import repair
from hasteward.ports.kubernetes import PODS
from hasteward_kubernetes.helper_pods import Helper, Mount, manifest

LEFT = "delete helper pod hasteward-box-2-dead, which another run left"


@pytest.fixture
def left(world: Any, cluster: Any) -> Any:
    helper = Helper("hasteward-box-2-dead", "box:1", (Mount("box-2", "/data"),), cluster=cluster)
    world.kubernetes.add(PODS, manifest("db", helper, "dead"))
    return world


def pods(world: Any) -> list[str]:
    return sorted(name for kind, _, name in world.kubernetes.objects if kind == "pods")


def run(world: Any, cluster: Any) -> Any:
    return repair(world.engine, world.context(), cluster, None, RepairRequest(escrow=False))


def test_leftover_pods_are_deleted_when_nothing_needs_repair(left: Any, cluster: Any) -> None:
    result = run(left, cluster)

    assert (result.treated, result.dry_run) == ((), False)
    assert [step.text for plan in left.approval.plans for step in plan.steps] == [LEFT]
    assert pods(left) == ["box-1", "box-2", "box-3"]


def test_leftover_pods_are_deleted_before_a_member_is_repaired(left: Any, cluster: Any) -> None:
    left.harm("torn", "box-2")

    assert run(left, cluster).after.healthy
    assert pods(left) == ["box-1", "box-2", "box-3"]


def test_leftover_pods_are_deleted_by_an_undo_with_nothing_to_revert(left: Any, cluster: Any) -> None:
    result = undo(left.engine, left.context(), cluster)

    assert (result.run, result.undone, result.dry_run) == ("", (), False)
    assert pods(left) == ["box-1", "box-2", "box-3"]


def test_a_dry_run_keeps_leftover_pods(left: Any, cluster: Any) -> None:
    left.approval.answer = False
    before = left.picture()

    assert run(left, cluster).dry_run
    assert undo(left.engine, left.context(), cluster).dry_run
    assert left.picture() == before


def test_a_diverged_cluster_is_backed_up_by_the_branch_that_is_kept(world: Any, cluster: Any) -> None:
    """Otherwise it would be undefined which branch the dump comes from."""
    world.harm("diverged", "box-3")
    world.servers.live = b"the branch that is kept\n-- the end\n"

    request = RepairRequest(instance=3, force=True)
    repair(world.engine, world.context(), cluster, world.repository, request)

    (escrow,) = [one for one in world.repository.listed if one.path == "db/box/toy.txt"]
    assert world.repository.files[escrow.id] == b"-- head\n" + world.servers.live
