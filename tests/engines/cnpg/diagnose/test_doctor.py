"""The checks that doctor runs on a PostgreSQL cluster."""

from __future__ import annotations

import pytest

from hasteward import Check, CheckStatus, testing
from hasteward.testing import HEALTHY
from hasteward_cnpg.plugin import plugin
from hasteward_cnpg.resources import CLUSTERS
from hasteward_testing.conformance import ChecksConformance, DiscoverConformance

from tests.engines.cnpg.support import heal_kit


@pytest.mark.timeout(300)
class TestCnpg(ChecksConformance, DiscoverConformance):
    engine = plugin
    stride = 7

    def world(self, state: str = HEALTHY) -> testing.World:
        return heal_kit.make(state)[1]


def checked(world: testing.World) -> dict[str, Check]:
    return {one.id: one for one in plugin.checks(world.context(), heal_kit.CLUSTER)}


def test_a_cluster_that_is_well_is_ready() -> None:
    found = checked(heal_kit.make()[1])

    assert (found["operator"].verdict, found["capacity"].verdict) == (CheckStatus.OK, CheckStatus.OK)
    assert found["operator"].what.startswith("CloudNativePG 1.")


def test_paused_reconciliation_is_reported() -> None:
    world = heal_kit.make()[1]
    change = {"metadata": {"annotations": {"cnpg.io/reconciliationLoop": "disabled"}}}
    world.kubernetes.patch(CLUSTERS, "db", "pg", change)

    found = checked(world)["operator"]

    assert found.verdict is CheckStatus.WARNING
    assert found.remedy.endswith("cnpg.io/reconciliationLoop-")


def test_a_volume_without_room_for_a_restore_is_named_before_there_is_an_accident() -> None:
    truth, world = heal_kit.make()
    truth.free = 10 * 1024

    found = checked(world)["capacity"]

    assert found.verdict is CheckStatus.WARNING
    assert "has 10 MiB free" in found.what
