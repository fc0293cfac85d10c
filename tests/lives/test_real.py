"""Histories on real servers. Each is simulated too, with the same answers, so the model cannot drift."""

from __future__ import annotations

from collections.abc import Sequence

import pytest
import sweeps

from .histories import WAITS, play, play_seeded, report
from .moves import Move, Variant, history
from .real_site import real_site
from .simulated_site import SimulatedSite
from tests.engines.sql.mysql.support.mysql_kit import needs_mysql

pytestmark = [pytest.mark.servers, pytest.mark.timeout(1800)]

SHORT = [
    (Variant.MARIADB, "backup shop logs failover logs shop logs failback shop logs"),
    (
        Variant.MARIADB_WITHOUT_ID,
        "save-files shop backup shop logs older-files-without-logs logs recover logs",
    ),
    (Variant.MYSQL, "failover backup logs reset shop logs"),
]
FURTHER = [
    (Variant.MARIADB, "backup named logs wiki logs"),
    (Variant.MARIADB, "backup logs wiki second-job"),
    (Variant.MYSQL, "backup logs wiki logs named"),
    (Variant.MARIADB, "backup shop logs empty restore-backup"),
    (Variant.MARIADB, "backup shop logs shop backup blog partial"),
    (Variant.MARIADB, "backup shop damage backup shop logs"),
    (Variant.MARIADB, "backup logs damage backup exclude shop backup"),
    (Variant.MARIADB, "backup logs empty-tables backup logs restore logs"),
    (Variant.MARIADB, "backup failover shop backup return blog backup logs return"),
    (Variant.MARIADB, "backup shop logs save-files shop logs older-files blog logs backup logs prune"),
    (Variant.MARIADB_WITHOUT_ID, "backup shop logs installed logs recover logs"),
    (Variant.MARIADB_WITHOUT_ID, "backup shop logs copy empty logs recover-from-copy logs shop logs"),
    (Variant.MYSQL, "backup logs failover backup shop logs failback shop purge restart logs"),
    (
        Variant.MYSQL_WITHOUT_GTIDS,
        "backup shop logs restore undo blog logs crash shop logs prune copy use-copy",
    ),
]


def case(variant: Variant, value: object, *marks: pytest.MarkDecorator) -> object:
    needs = [needs_mysql] if variant.is_mysql else []
    return pytest.param(variant, value, marks=[*marks, *needs])


def play_on_both_sites(variant: Variant, moves: Sequence[Move]) -> None:
    with real_site(variant) as site:
        real = play(site, moves)
    assert not real.faults, report(real, is_real=True)

    simulated = play(SimulatedSite(variant), moves)
    assert real.answers == simulated.answers, report(real, is_real=True)


def test_the_fixed_histories_have_every_move_that_a_real_server_allows() -> None:
    played = {move for _, moves in (*SHORT, *FURTHER) for move in history(moves)}

    assert played == set(Move) - WAITS


@pytest.mark.parametrize(
    ("variant", "moves"),
    [*(case(*fixed) for fixed in SHORT), *(case(*fixed, pytest.mark.long) for fixed in FURTHER)],
)
def test_after_a_fixed_history_the_newest_data_comes_back_or_is_named(variant: Variant, moves: str) -> None:
    play_on_both_sites(variant, history(moves))


@pytest.mark.long
@pytest.mark.sweep(8)
@pytest.mark.parametrize(("variant", "number"), [case(variant, n) for variant in Variant for n in range(10)])
def test_after_a_seeded_history_the_newest_data_comes_back_or_is_named(variant: Variant, number: int) -> None:
    """Which moves are possible depends on earlier answers, so the simulation draws them."""
    seed = sweeps.dice(f"{variant} {number}").randrange(10**9)
    drawn = play_seeded(SimulatedSite(variant), seed, longest=20, without=WAITS)

    play_on_both_sites(variant, drawn.moves)
