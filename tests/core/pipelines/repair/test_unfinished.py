"""Triage names an unfinished repair only if there is one."""

from __future__ import annotations

from dataclasses import replace

import pytest
from killed_repairs import kill_repair

from hasteward.pipelines.repair.journal_finding import with_unfinished_repair
from hasteward.testing import ToyWorld


@pytest.mark.parametrize("maintenance", ["", "box-9 is fenced"])
def test_without_a_journal_the_report_stays_as_it_is(world: ToyWorld, maintenance: str) -> None:
    report = replace(world.triage(world.engine), maintenance=maintenance)

    assert with_unfinished_repair(world.context(), report) == report


@pytest.mark.parametrize("may_read_lease", [True, False])
def test_a_cluster_that_a_dead_run_has_paused_is_not_healthy(*, may_read_lease: bool) -> None:
    world = ToyWorld()
    paused = replace(world.triage(world.engine), maintenance="paused", failover_off=True)
    kill_repair(world)
    world.kubernetes.denied = set() if may_read_lease else {("get", "leases")}

    report = with_unfinished_repair(world.context(), paused)

    assert report.diagnoses[0].summary.startswith("failover is off: ")
    assert report.healthy is not may_read_lease
