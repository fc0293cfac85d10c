"""A simple engine passes the published tests with the published fakes, on a host and in a pod."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import ExitStack, closing
from pathlib import Path

import pytest

from hasteward import DrillOptions
from hasteward.testing import (
    HEALTHY,
    DrillConformance,
    EngineConformance,
    ScratchPods,
    TriageConformance,
    ViaConformance,
    World,
)

from tests.plugins.kit.simple.notebook import SAVED, Notebook, notebook_world


class OnAHost:
    engine = Notebook()
    states = ("empty",)
    # Every attempt starts some fifty processes.
    stride = 13
    in_pod = False

    @pytest.fixture(autouse=True)
    def machine(self, tmp_path: Path) -> Iterator[None]:
        self.folder = tmp_path
        with ExitStack() as self.stack:
            yield

    def world(self, state: str = HEALTHY) -> World:
        world = notebook_world(self.folder, in_pod=self.in_pod, notes=SAVED if state == HEALTHY else "")
        world.kubernetes.program = self.stack.enter_context(closing(ScratchPods(world.kubernetes.program)))
        return world


class TestOnAHost(OnAHost, EngineConformance, ViaConformance, DrillConformance):
    pass


class TestInAPod(OnAHost, EngineConformance, DrillConformance):
    in_pod = True


class TestWithPrograms(OnAHost, DrillConformance):
    def world(self, state: str = HEALTHY) -> World:
        world = super().world(state)
        world.drill = DrillOptions(programs="/usr/bin")
        return world


def test_the_time_in_a_clients_error_does_not_count_as_another_report(tmp_path: Path) -> None:
    class Talkative(Notebook):
        health_command = "test -s notes || { date +%s.%N >&2; exit 1; }"

    class OfTalkative(OnAHost, TriageConformance):
        engine = Talkative()
        folder = tmp_path
        stack = ExitStack()

    tests = OfTalkative()
    first, second = (tests.world("empty").triage(tests.addressed()) for _ in range(2))

    assert first != second
    tests.test_the_same_evidence_gives_the_same_report()


@pytest.mark.long
@pytest.mark.timeout(1800)
class TestWithEveryFault(TestOnAHost):
    stride = 1
