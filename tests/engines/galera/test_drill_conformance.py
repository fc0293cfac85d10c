"""The drill conformance tests for galera."""

from __future__ import annotations

from collections.abc import Sequence

import pytest
import sweeps

from hasteward.ports.kubernetes import PodRef
from hasteward.testing import HEALTHY, Program, Result, World
from hasteward_galera.plugin import plugin
from hasteward_kit.scratch.port import DrillOptions
from hasteward_testing.conformance import DrillConformance

from tests.engines.galera import test_conformance as galera
from tests.engines.galera.support.galera_sql import Database


class ScratchServers:
    """Each scratch pod has a MariaDB of its own, which starts empty; `others` are the members."""

    def __init__(self, others: Program) -> None:
        self.others = others
        self.databases: dict[str, Database] = {}

    def __call__(self, pod: PodRef, argv: Sequence[str], stdin: bytes) -> Result:
        if "-drill-" not in pod.name:
            return self.others(pod, argv, stdin)
        if any("--no-defaults --version" in word for word in argv):
            return Result(b"/usr/sbin/mariadbd\tmariadbd  Ver 11.8.2-MariaDB for debian-linux-gnu\n")
        empty = Database({}, accounts={}, datadir="/scratch/data", galera=False)
        database = self.databases.setdefault(pod.name, empty)
        return database(pod, argv, stdin) or Result()


@pytest.mark.timeout(600)
class TestGalera(DrillConformance):
    engine = plugin
    stride = 41

    def world(self, state: str = HEALTHY) -> World:
        world = galera.world(state)
        world.kubernetes.program = ScratchServers(world.kubernetes.program)
        world.drill = DrillOptions(namespace="drills", image="mariadb:11.8")
        return world


@pytest.mark.long
@pytest.mark.timeout(3600)
class TestEveryPlace(TestGalera):
    """The same tests at more failure points."""

    stride = sweeps.stride(12)
