"""A killed repair of the toy cluster under the operator. The toy's fence stands for a pause."""

from __future__ import annotations

from dataclasses import replace

import pytest
from fast_operator import FastOperator

from hasteward import ClusterRef, EngineContext, FoundCluster, Known, Reading, RepairRequest, hookimpl
from hasteward.ports.kubernetes import LEASES
from hasteward.testing import ToyEngine, ToyWorld
from hasteward_kubernetes.lease import lease_name
from hasteward_testing.entry import FakeEntryPoint
from hasteward_testing.faults import Killed
from hasteward_testing.toy.engine import BOXES
from hasteward_testing.toy.world import CLUSTER


class PausingToy(ToyEngine):
    """A toy engine that reports failover as off while box-3 is fenced."""

    world: ToyWorld
    scratch: tuple[str, ...] = ()

    @hookimpl
    def discover(self, context: EngineContext, namespace: str) -> Reading[tuple[FoundCluster, ...]]:
        cluster = FoundCluster.of("toy", BOXES, context.kubernetes.get(BOXES, "db", "box"))
        is_paused = "box-3" in self.world.fences
        cluster = replace(cluster, failover_off=is_paused, scratch_clusters=self.scratch)
        return Known((cluster,), "the shelf")


def use_pausing_toy(site: FastOperator, *, scratch: tuple[str, ...] = ()) -> None:
    engine = PausingToy()
    engine.world = site.toy
    engine.scratch = scratch
    site.entries = [FakeEntryPoint("toy", engine)]
    site.restart()


def kill_repair(world: ToyWorld, *, past_return: bool = False) -> str:
    """Kill a forced repair of box-3 once it is fenced, or when its data is deleted. Returns the run's id."""
    programs: list[str] = []

    def kill(_call: str) -> None:
        if "box-3" in world.fences and ("toywipe" in programs or not past_return):
            raise Killed

    world.on_call = kill
    world.servers.on_run = programs.append
    with pytest.raises(Killed):
        world.repair(world.engine, RepairRequest(instance=3, force=True, escrow=False))
    world.next_run()
    world.kubernetes.patch(BOXES, "db", "box", {"status": {"runs": world.runs}})
    return f"{world.runs:016x}"


def hold_lease(site: FastOperator, run: str, *, minutes: int, cluster: ClusterRef = CLUSTER) -> None:
    """Let a run on another machine hold the cluster's Lease for `minutes`."""
    spec = {
        "holderIdentity": f"run={run} host=elsewhere",
        "renewTime": site.clock.now().isoformat(),
        "leaseDurationSeconds": 60 * minutes + 1,
    }
    site.api.add(LEASES, {"metadata": {"name": lease_name(cluster), "namespace": "db"}, "spec": spec})
