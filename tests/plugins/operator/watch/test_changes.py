"""How soon the operator reads again what has changed."""

from __future__ import annotations

import pytest

from hasteward_operator.watch.changes import Staleness
from hasteward_testing.clock import VirtualClock


@pytest.mark.parametrize(("reading", "pause"), [(0.25, 5), (60, 20)], ids=["many clusters", "no API server"])
def test_a_change_is_read_after_a_pause_that_grows_with_the_work_up_to_a_limit(
    reading: float, pause: float
) -> None:
    clock = VirtualClock()
    stale = Staleness(clock)
    stale.begin()
    clock.sleep(reading)
    stale.end()

    stale.mark()

    clock.sleep(pause - 1)
    assert not stale
    clock.sleep(1)
    assert stale
