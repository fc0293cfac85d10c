"""The toy engine passes all conformance tests, which the tests that use it rely on."""

from __future__ import annotations

from typing import ClassVar

import pytest

from hasteward.domain.repair import RepairRequest
from hasteward.testing import HEALTHY, EngineConformance, ToyEngine, ToyWorld
from hasteward.testing.conformance import (
    ChecksConformance,
    DiscoverConformance,
    DrillConformance,
    IdentifyConformance,
    StopConformance,
    ViaConformance,
)

pytestmark = pytest.mark.no_cover


class TestToy(
    EngineConformance,
    StopConformance,
    IdentifyConformance,
    DiscoverConformance,
    ChecksConformance,
    DrillConformance,
):
    engine = ToyEngine()
    stride = 2
    database, table = "box", "row"
    states = ("torn", "stopped", "diverged", "newer", "hanging", "illegible")
    hangs = ("hanging",)
    repairs: ClassVar = {
        "torn": RepairRequest(),
        "diverged": RepairRequest(instance=3, force=True),
        "illegible": RepairRequest(instance=3, force=True),
    }

    def world(self, state: str = HEALTHY) -> ToyWorld:
        return ToyWorld(state)

    def captured(self) -> ToyWorld:
        return ToyWorld().with_capture()


class TestToyOnAHost(ViaConformance):
    engine = ToyEngine()

    def world(self, state: str = HEALTHY) -> ToyWorld:
        return ToyWorld(state).on_a_host()
