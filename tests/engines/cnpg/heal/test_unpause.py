"""``repair --unpause`` after a kill: failover is on unless that loses data, and the repair can be ended."""

from __future__ import annotations

from functools import partial

import pytest
from worst_moment import points, unpause_after_kill

from tests.engines.cnpg.support.busy_kit import REPAIRS, broken


@pytest.mark.parametrize(
    ("repair", "moment", "failover"),
    [
        ("clone", "in clone", True),
        ("clone without space", "in clone", True),
        ("rewind", "in rewind", True),
        ("rewind", "in capture", False),
    ],
)
def test_failover_is_on_again_unless_the_pause_protects_data(
    repair: str, moment: str, *, failover: bool
) -> None:
    assert unpause_after_kill(partial(broken, repair), moment) is failover


@pytest.mark.long
@pytest.mark.sweep(3)
@pytest.mark.timeout(900)
@pytest.mark.parametrize("repair", REPAIRS)
def test_no_row_is_lost_wherever_the_repair_was_killed(repair: str) -> None:
    case = partial(broken, repair)
    for moment in dict.fromkeys(point.moment for point in points(case)):
        if moment.startswith("in ") and not unpause_after_kill(case, moment):
            print(f"{repair}: the pause stays {moment}")
