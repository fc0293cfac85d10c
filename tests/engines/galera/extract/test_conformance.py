"""The extract conformance tests for galera, on fakes."""

from __future__ import annotations

from collections.abc import Sequence

import pytest

from hasteward import Algorithm, DumpProof, DumpSink, PodRef, SectionWriter
from hasteward.pipelines.backup.escrow import Escrow
from hasteward.testing import Result, World
from hasteward_galera.plugin import plugin
from hasteward_testing.conformance import ExtractConformance

from tests.engines.galera.support import galera_kit
from tests.engines.galera.support.galera_kit import CLUSTER, ENGINE
from tests.engines.galera.support.galera_sql import Database

pytestmark = [pytest.mark.long, pytest.mark.timeout(600)]


def add_capture(world: World) -> None:
    """Save files of db-2 in the format that all releases have written."""
    context = world.context()

    def produce(sink: DumpSink) -> DumpProof:
        writer = SectionWriter(context, sink, Algorithm.SHA256)
        writer.text("files", "", b"the files of db-2\n" * 40)
        catalog = {"member": "db-2", "image": "mariadb:11.8", "bytes": 1024, "position": ""}
        return DumpProof("db-2", "11.8", writer.sections, catalog)

    escrow = Escrow(ENGINE, context, CLUSTER, world.repository, identity={})
    escrow.save(2, "datadir.tar", "mariadb-datadir-tar-1", produce)


class TestExtract(ExtractConformance):
    engine = plugin

    def captured(self) -> World:
        database = Database()
        api = galera_kit.World(database=database).kubernetes()
        members = api.program
        scratch = Database(datadir="/scratch/data", galera=False)

        def program(pod: PodRef, argv: Sequence[str], stdin: bytes) -> Result:
            if "-scratch-" not in pod.name:
                return members(pod, argv, stdin)
            return scratch(pod, argv, stdin) or Result()

        api.program = program
        world = World(CLUSTER, api, content=lambda: database.live, damage=database.damage)
        add_capture(world)
        return world
