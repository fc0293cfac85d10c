"""Raft or the StatefulSet acts between two steps of a repair or its rollback; in memory."""

from __future__ import annotations

import re
from functools import partial

import pytest
from worst_moment import Point, play, points, sweep

from tests.engines.vault.support.vault_busy import REPAIRS, Busy, broken
from tests.engines.vault.support.vault_kit import CREATE_POD


@pytest.mark.parametrize(
    ("repair", "point"),
    [
        ("restart", Point("elect another", "in restart")),
        ("reseed a healthy member", Point("elect the target", "in remove-peer")),
        ("bootstrap", Point("elect another", "in start-alone")),
    ],
    ids=str,
)
def test_a_member_that_serves_since_a_kill_is_left_alone(repair: str, point: Point) -> None:
    busy = Busy(repair)

    assert play(busy.case, point)
    assert "delete pods bao-2" not in busy.api.writes
    assert ("bao-2" in busy.truth.voters, busy.truth.told) == (True, {})


@pytest.mark.parametrize(
    "point", [Point("evict the target", "before wipe"), Point("restart all, sealed", "in wipe")], ids=str
)
def test_a_repair_that_cannot_be_finished_is_planned_anew(point: Point) -> None:
    walk = play(partial(broken, "reseed a healthy member"), point)

    assert walk is not None
    assert "the repair of bao-2 is given up" in "".join(walk.transcript)


@pytest.mark.parametrize("moment", ["before capture-bao-2", "in alone"])
def test_an_evicted_survivor_gets_its_pod_back_by_the_printed_command(moment: str) -> None:
    walk = play(partial(broken, "bootstrap"), Point("evict the target", moment))

    assert walk is not None
    assert len([command for command in walk.commands if re.search(CREATE_POD, command)]) == 1


@pytest.mark.long
@pytest.mark.timeout(600)
@pytest.mark.parametrize("repair", REPAIRS)
def test_every_move_at_every_moment_ends_healthy(repair: str) -> None:
    case = partial(broken, repair)
    sweep(case, points(case))
