"""The extract conformance tests for galera, on fakes."""

from __future__ import annotations

import functools
from collections.abc import Sequence

import galera_heal
import pytest
import test_conformance as galera
from galera_sql import Database
from test_repair import engine

from hasteward.domain.repair import RepairRequest
from hasteward.ports.kubernetes import PodRef
from hasteward.testing import FakeRepository, Result, World
from hasteward.testing.conformance import ExtractConformance
from hasteward_galera.plugin import plugin

pytestmark = [pytest.mark.long, pytest.mark.timeout(600)]


@functools.cache
def repaired() -> FakeRepository:
    """The repository after a repair that gave up the branch of db-2."""
    _, world = galera_heal.make("diverged")
    world.repair(engine(), RepairRequest(instance=2, force=True))
    return world.repository


class TestExtract(ExtractConformance):
    engine = plugin

    def captured(self) -> World:
        world = galera.world()
        members = world.kubernetes.program
        scratch = Database(datadir="/scratch/data", galera=False)

        def program(pod: PodRef, argv: Sequence[str], stdin: bytes) -> Result:
            if "-scratch-" not in pod.name:
                return members(pod, argv, stdin)
            return scratch(pod, argv, stdin) or Result()

        world.kubernetes.program = program
        world.repository.files |= repaired().files
        world.repository.listed += [saved for saved in repaired().listed if "datadir.tar" in saved.path]
        world.context()  # the repair's context
        return world
