"""The operator repairs what stays broken, and nothing while the MariaDB is suspended."""

from __future__ import annotations

from collections.abc import Callable
from datetime import UTC, datetime, timedelta

import pytest

from hasteward_commands.triage.request import triage_data
from hasteward_operator.health.auto_repair import decide_repair
from hasteward_operator.health.triage_history import Observation, TriageHistory

from tests.engines.galera.support.galera_heal import stalls
from tests.engines.galera.support.galera_kit import Stage, World

NOW = datetime(2026, 3, 1, tzinfo=UTC)


def _one_down(world: World) -> None:
    world.among("db-0", "db-1")
    world.stop("db-2", restarts=4)


def _all_down(world: World) -> None:
    world.kill(100, 101, 90)
    world.latch, world.ready_message = "False", "recovery status not completed"


@pytest.mark.parametrize("suspended", [False, True])
@pytest.mark.parametrize("trouble", [_one_down, _all_down, stalls])
def test_a_member_that_stays_broken_is_repaired_unless_maintenance_is_under_way(
    trouble: Callable[[World], None], suspended: bool
) -> None:
    stage = Stage()
    stage.world.spec = {"suspend": suspended}
    trouble(stage.world)
    found, history = triage_data(stage.triage()), None
    for minute in (0, 3, 6):
        history = TriageHistory.after(history, Observation.of(found, NOW + timedelta(minutes=minute)))
    assert history is not None

    decision = decide_repair(history, {}, now=history.last.time, scheduled=NOW + timedelta(days=1))

    assert bool(decision.attempt) is not suspended, decision.reason
