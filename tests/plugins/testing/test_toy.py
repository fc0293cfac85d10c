"""The toy engine passes all conformance tests, which the tests that use it rely on."""

from __future__ import annotations

import sys
from concurrent.futures import ThreadPoolExecutor
from typing import ClassVar

import pytest

from hasteward.domain.repair import RepairRequest
from hasteward.testing import HEALTHY, EngineConformance, ToyEngine, ToyWorld
from hasteward_testing.conformance import (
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


def test_after_the_test_of_info_two_threads_can_set_their_tracers_at_once() -> None:
    def set_tracers() -> None:
        for _ in range(100_000):
            sys.settrace(None)

    TestToy().test_info_is_the_same_every_time_and_touches_nothing()
    with ThreadPoolExecutor() as pool:
        threads = [pool.submit(set_tracers), pool.submit(set_tracers)]

    assert [thread.exception() for thread in threads] == [None, None]
