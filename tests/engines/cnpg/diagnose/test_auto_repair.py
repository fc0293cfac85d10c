"""Which broken clusters the operator repairs by itself, by what a plain triage finds."""

from __future__ import annotations

from dataclasses import replace
from datetime import UTC, datetime, timedelta

import pytest

from hasteward.ports.context import Depth
from hasteward_cnpg.plugin import plugin
from hasteward_commands.triage.request import triage_data
from hasteward_operator.health.auto_repair import decide_repair
from hasteward_operator.health.triage_history import Observation, TriageHistory

from tests.engines.cnpg.support import heal_kit

NOW = datetime(2026, 3, 1, tzinfo=UTC)


@pytest.mark.parametrize("state", heal_kit.SICK)
def test_every_persistently_broken_member_but_a_diverged_one_is_repaired(state: str) -> None:
    world = heal_kit.make(state)[1]
    found = triage_data(plugin.triage(replace(world.context(), depth=Depth.PLAIN), heal_kit.CLUSTER))
    history = None
    for minute in (0, 3, 6):
        history = TriageHistory.after(history, Observation.of(found, NOW + timedelta(minutes=minute)))
    assert history is not None

    decision = decide_repair(history, {}, now=history.last.time, scheduled=NOW + timedelta(days=1))

    assert bool(decision.attempt) is not state.startswith("diverged"), decision.reason
