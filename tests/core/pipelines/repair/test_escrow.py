"""A repair is refused if data that must be saved first cannot be."""

from __future__ import annotations

from typing import Any

import pytest
from made_engines import made_engine
from nightly_site import Site

from hasteward import Gap
from hasteward.domain.capability import EngineInfo
from hasteward.domain.cluster import ClusterRef
from hasteward.domain.errors import Refused
from hasteward.domain.repair import Target
from hasteward.domain.report import Remediation
from hasteward.pipelines.backup.escrow import Escrow, plan_steps

CLUSTER = ClusterRef("toy", "db", "box")
TARGET = Target("box-2", 2, Remediation.RESEED, "it lost its way", gives_up="branch 3 of box-2: 2 commits")
NOBODY: Any = None


def test_an_engine_that_cannot_dump_cannot_save_before_a_reseed() -> None:
    engine = made_engine(EngineInfo("toy", "a toy"), NOBODY, frozenset())

    with pytest.raises(Refused, match="cannot dump") as caught:
        plan_steps(engine, CLUSTER, (TARGET,), wanted=True)

    assert "--no-escrow" in caught.value.hint


def test_a_capture_without_a_repository_is_refused() -> None:
    with pytest.raises(Refused, match="no repository was given"):
        Escrow(NOBODY, NOBODY, CLUSTER, None).require()


def test_a_repair_stops_if_the_cluster_has_a_damaged_table_until_that_is_accepted() -> None:
    site = Site()
    world = site.world
    site.server.events = (Gap("dump.unread_table", "t is torn", "main.t", missing=True, database="main"),)

    def save() -> None:
        world.clock.sleep(60)
        Escrow(world.engine, world.context(), world.cluster, site.store).cluster_dump()

    with pytest.raises(Refused, match="the backup before the repair is not whole: t is torn"):
        save()
    site.accept()
    save()
