"""Triage names an unfinished repair only if there is one."""

from __future__ import annotations

from dataclasses import replace

import pytest

from hasteward.pipelines.repair.unfinished import with_unfinished_repair
from hasteward.testing import ToyWorld


@pytest.mark.parametrize("maintenance", ["", "box-9 is fenced"])
def test_without_a_journal_the_report_stays_as_it_is(world: ToyWorld, maintenance: str) -> None:
    report = replace(world.triage(world.engine), maintenance=maintenance)

    assert with_unfinished_repair(world.context(), report) == report
