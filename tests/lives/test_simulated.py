"""Histories on simulated servers. A failure prints the shortest history that has the fault."""

from __future__ import annotations

from collections import Counter

import pytest
import sweeps

from .histories import play, play_seeded, report, shortened
from .moves import Move, Variant, history
from .simulated_site import simulated_site
from .sites import Restore

#: Each of these has once shown a fault.
KNOWN_FAULTS = [
    "backup empty-tables backup",
    "backup installed partial",
    "backup logs failover partial logs",
    "backup partial restart logs",
    "failover reset blog backup failover",
    "shop failover backup installed backup",
    "backup logs installed backup",
    "failover return shop backup return backup",
    "backup empty-tables backup logs",
    "backup logs reset shop failover partial",
    "backup logs backup installed backup",
    "backup save-files blog partial older-files logs restore logs",
    "backup failover backup failback logs",
    "backup logs installed partial recover logs",
    "backup logs empty-tables restore partial",
    "backup logs reset blog logs failover backup",
    "failover reset shop backup failover shop",
    "backup damage backup empty-tables exclude backup",
    "backup shop logs installed logs shop failover logs",
    "backup failover partial failback logs",
    "failover backup failback partial",
    "reset backup logs installed backup",
    "backup logs copy backup empty recover-from-copy logs",
    "failover backup shop return backup return logs",
    "backup logs backup installed partial backup failover logs",
    "backup damage backup exclude installed backup partial",
    "backup damage backup logs empty-tables exclude backup",
    "failover backup blog logs partial return logs partial",
    "backup logs copy shop backup empty logs recover-from-copy logs",
    "backup save-files blog logs blog backup older-files shop failover logs",
    "failover shop backup logs return backup return logs",
    "failover blog failback return backup shop logs return backup logs",
    "failover shop failback return shop backup return backup backup",
    "backup logs failover shop logs return backup installed backup",
    "failover failback reset shop backup return backup return logs",
    "backup shop damage backup empty-tables exclude backup",
    "backup failover failback failback failback blog logs return backup",
    "backup failover shop backup return partial logs",
    "backup empty-tables backup logs empty-tables logs installed backup",
    "backup blog failover partial failback partial",
    "backup failover failback shop logs return backup backup",
    "partial restart backup logs reset blog logs failover logs",
    "backup logs partial copy empty recover-from-copy partial",
    "backup blog logs partial installed partial",
    "backup reset failover partial failback partial",
    "backup logs blog partial empty-tables logs recover logs",
    "backup logs named shop logs wiki logs",
    "backup named logs wiki logs",
    "backup logs wiki logs named",
    "backup wiki second-job",
    "backup days named logs reset wiki logs",
    "backup failover backup shop logs failback blog logs",
    "backup named logs blog backup reset failover partial",
    "backup installed wiki named",
    "failover wiki second-job return backup named logs",
    "backup logs backup crash days named logs",
    "failover wiki wiki failover backup failback backup shop shop failback logs",
    "backup wiki second-job named",
    "backup named logs wiki failover logs",
    "backup logs backup named crash logs",
    "backup logs named empty recover logs",
    "backup wiki second-job empty-tables backup logs",
    "backup shop logs empty restore-backup logs",
    "failover reset backup blog logs return logs",
    "failover reset blog backup logs return logs",
    "backup logs installed logs backup empty-tables logs installed backup",
    "backup logs empty logs installed backup empty logs installed backup",
    "named failover wiki second-job return failover return reset named failover backup",
    "backup logs failover blog logs return failover shop failback logs",
    "named failover shop backup failback logs",
    "wiki failover reset backup blog logs second-job return logs",
    "backup logs failover blog logs return failover partial shop failback logs",
    "backup logs days days days backup prune",
    "backup logs cut-off shop logs lossy-failover logs backup",
    "backup logs cut-off shop logs lossy-failover logs days backup logs days logs prune",
    "backup installed logs",
    "backup logs empty-tables backup recover shop logs",
    "logs cut-off shop logs lossy-failover failover logs backup",
    "backup failover logs purge logs",
    "logs days cut-off shop backup lossy-failover logs",
    "save-files blog logs older-files partial shop backup",
    "backup logs installed partial logs",
    "cut-off shop backup lossy-failover backup logs blog return return purge logs",
    "backup logs copy use-copy copy copy",
    "logs backup restart logs",
    "logs backup save-files blog named older-files logs recover logs",
    "logs partial shop logs empty recover backup",
    "failover shop backup return logs",
    "backup logs empty recover partial shop logs",
    "save-files logs blog backup older-files logs",
    "logs save-files blog backup older-files logs shop shop logs",
    "backup logs purge logs purge",
    "failover backup return backup return logs",
    "backup save-files blog logs older-files shop logs",
    "backup logs failover blog logs return failover failback logs",
    "backup logs failover blog logs return failover partial failback logs",
    "partial cut-off lossy-failover named shop logs return backup",
    "failover shop backup return failover backup",
]
each_variant = pytest.mark.parametrize("variant", Variant)


def is_possible(variant: Variant, moves: str) -> bool:
    needs_no_dump = variant is Variant.POSTGRESQL or not moves.startswith(
        ("logs", "save-files logs", "save-files blog logs")
    )
    return needs_no_dump and set(history(moves)) <= set(variant.moves)


def play_seeds(variant: Variant, seeds: range, *, longest: int) -> Counter[Move]:
    """Return how often each move was played."""
    played: Counter[Move] = Counter()
    for seed in seeds:
        life = play_seeded(simulated_site(variant), seed, longest=longest)
        if life.faults:
            pytest.fail(report(shortened(life, simulated_site)), pytrace=False)
        played.update(life.moves)
    return played


@pytest.mark.smoke
@pytest.mark.parametrize(
    ("variant", "moves"),
    [(variant, moves) for variant in Variant for moves in KNOWN_FAULTS if is_possible(variant, moves)],
)
def test_a_history_that_has_shown_a_fault_ends_well(variant: Variant, moves: str) -> None:
    life = play(simulated_site(variant), history(moves))

    assert not life.faults, report(life)


@pytest.mark.smoke
def test_commits_that_a_reset_mariadb_hides_in_its_position_are_named_after_the_old_primary_returns() -> None:
    site = simulated_site(Variant.MARIADB)
    play(site, history("failover reset backup blog logs return backup"))
    site.replace_servers()

    offers = site.restore(Restore()).passed_over

    assert [offer.restore for offer in offers] == [Restore(at_latest=True, snapshot=1)]


@pytest.mark.smoke
@pytest.mark.no_cover
@each_variant
def test_after_a_seeded_history_the_newest_data_comes_back_or_is_named(variant: Variant) -> None:
    first_seed = 1000 * list(Variant).index(variant)
    count = 40 if variant is Variant.POSTGRESQL else 125

    play_seeds(variant, range(first_seed, first_seed + count), longest=16)


@pytest.mark.long
@pytest.mark.timeout(3600)
@each_variant
def test_after_a_longer_history_the_newest_data_comes_back_or_is_named(variant: Variant) -> None:
    first_seed = 400_000 + list(Variant).index(variant)
    seeds = range(first_seed, 10**6, len(Variant))[: sweeps.size(2500, 20_000)]

    played = play_seeds(variant, seeds, longest=30)

    assert set(played) == set(variant.moves)
