"""The engine conformance tests for vault, on fakes."""

from __future__ import annotations

from types import MappingProxyType

import pytest
import sweeps

from hasteward import testing
from hasteward.domain.repair import RepairRequest
from hasteward.testing import HEALTHY, EngineConformance
from hasteward_testing.conformance.heal import HealConformance
from hasteward_testing.conformance.sequence import SequenceConformance
from hasteward_vault.plugin import plugin

from tests.engines.vault.support.vault_kit import CLUSTER, World, archive


def _stale_leader(world: World) -> None:
    world.servers["bao-0"].marks = ""


def _sealed(world: World) -> None:
    world.servers["bao-2"].sealed = True
    world.contact["bao-2"] = "1m0s"


def _does_not_follow(world: World) -> None:
    world.servers["bao-2"].follows = ""


def _stray(world: World) -> None:
    world.voters.remove("bao-2")
    world.servers["bao-2"].follows = ""


def _dead_peer(world: World) -> None:
    world.voters.append("bao-7")
    world.contact["bao-7"] = "2h0m0s"


def _majority_lost(world: World) -> None:
    world.lose("bao-1", "bao-2")


SICK = {
    "majority lost": _majority_lost,
    "stale leader": _stale_leader,
    "sealed member": _sealed,
    "member that does not follow": _does_not_follow,
    "stray member": _stray,
    "dead peer": _dead_peer,
}


@pytest.mark.timeout(600)
class TestVault(EngineConformance):
    engine = plugin
    states = tuple(SICK)
    repairs = MappingProxyType({"dead peer": RepairRequest()})
    stride = 3

    def world(self, state: str = HEALTHY) -> testing.World:
        truth = World()
        if state != HEALTHY:
            SICK[state](truth)

        def damage() -> None:
            truth.snapshot = archive(index=51, state=b"\x09" * 900)

        return testing.World(
            cluster=CLUSTER, kubernetes=truth.kubernetes(), content=lambda: truth.snapshot, damage=damage
        )


class TestSequences(SequenceConformance):
    engine = plugin
    world = TestVault.world

    def write(self, world: testing.World) -> None:
        world.damage()


class _AtLength(HealConformance):
    """Repairs with many acts, which have thousands of points at which to fail or be killed."""

    engine = plugin
    world = TestVault.world


@pytest.mark.long
@pytest.mark.timeout(1800)
class TestEveryPlace(TestVault):
    """The same tests at more failure points."""

    stride = sweeps.stride(2)


@pytest.mark.long
@pytest.mark.timeout(1800)
class TestRepairsAtLength(_AtLength):
    """Repairs of a cluster that has a leader."""

    repairs = MappingProxyType(
        dict.fromkeys(("member that does not follow", "stray member"), RepairRequest())
    )
    stride = sweeps.stride(8)


@pytest.mark.long
@pytest.mark.timeout(3600)
class TestMajorityLostAtLength(_AtLength):
    """Repairs without a leader: about 800 calls and 5,000 failure points."""

    repairs = MappingProxyType({"majority lost": RepairRequest(instance=0, force=True)})
    stride = sweeps.stride(15)
