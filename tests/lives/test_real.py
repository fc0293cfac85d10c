"""Histories on real servers. Each is simulated too, with the same answers, so the model cannot drift."""

from __future__ import annotations

from collections.abc import Sequence

import pytest
import sweeps

from .histories import WAITS, play, play_seeded, report
from .moves import Move, Variant, history
from .real_postgresql import PROGRAMS
from .real_site import real_site
from .simulated_site import simulated_site
from tests.engines.sql.mysql.support.mysql_kit import needs_mysql

pytestmark = [pytest.mark.servers, pytest.mark.timeout(1800)]

WITH_BINLOGS = [variant for variant in Variant if variant is not Variant.POSTGRESQL]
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
#: by the version of PostgreSQL
SHORT_WITH_WAL = [
    (13, "backup logs failover logs"),
    (15, "logs shop failover logs failback backup"),
    (18, "logs cut-off shop logs lossy-failover logs backup"),
]
FURTHER_WITH_WAL = [
    (13, "backup logs cut-off shop logs lossy-failover blog logs backup prune copy use-copy"),
    (13, "backup shop logs purge logs crash blog logs restart logs"),
    (13, "backup logs save-files shop logs older-files logs recover logs"),
    (15, "backup save-files blog logs older-files shop logs"),
    (15, "backup logs failover blog logs return failover partial failback logs"),
    (15, "backup logs blog partial empty-tables recover logs"),
    (15, "logs wiki second-job named backup restore undo logs"),
    (18, "backup shop logs failover logs shop logs failback shop logs"),
    (18, "backup logs copy shop backup empty recover-from-copy logs"),
    (18, "backup installed logs"),
    (18, "backup shop logs empty restore-backup logs"),
]


def case(variant: Variant, value: object, *marks: pytest.MarkDecorator) -> object:
    needs = [needs_mysql] if variant.is_mysql else []
    return pytest.param(variant, value, marks=[*marks, *needs])


def wal_case(version: int, value: object, *marks: pytest.MarkDecorator) -> object:
    needs = pytest.mark.skipif(not PROGRAMS[version].exists(), reason=f"needs {PROGRAMS[version]}")
    return pytest.param(version, value, marks=[*marks, needs])


def play_on_both_sites(variant: Variant, moves: Sequence[Move], postgresql: int = 15) -> None:
    flags = ["--real", *([f"--postgresql={postgresql}"] if variant is Variant.POSTGRESQL else [])]
    with real_site(variant, postgresql) as site:
        real = play(site, moves)
    assert not real.faults, report(real, *flags)

    simulated = play(simulated_site(variant), moves)
    assert real.answers == simulated.answers, report(real, *flags)


def test_the_fixed_histories_have_every_move_that_a_real_server_allows() -> None:
    played = {move for _, moves in (*SHORT, *FURTHER) for move in history(moves)}
    with_wal = {move for _, moves in (*SHORT_WITH_WAL, *FURTHER_WITH_WAL) for move in history(moves)}

    assert played == set(Variant.MARIADB.moves) - WAITS
    assert with_wal == set(Variant.POSTGRESQL.moves) - WAITS


@pytest.mark.parametrize(
    ("variant", "moves"),
    [*(case(*fixed) for fixed in SHORT), *(case(*fixed, pytest.mark.long) for fixed in FURTHER)],
)
def test_after_a_fixed_history_the_newest_data_comes_back_or_is_named(variant: Variant, moves: str) -> None:
    play_on_both_sites(variant, history(moves))


@pytest.mark.long
@pytest.mark.sweep(8)
@pytest.mark.parametrize(
    ("variant", "number"), [case(variant, n) for variant in WITH_BINLOGS for n in range(10)]
)
def test_after_a_seeded_history_the_newest_data_comes_back_or_is_named(variant: Variant, number: int) -> None:
    """Which moves are possible depends on earlier answers, so the simulation draws them."""
    seed = sweeps.dice(f"{variant} {number}").randrange(10**9)
    drawn = play_seeded(simulated_site(variant), seed, longest=20, without=WAITS)

    play_on_both_sites(variant, drawn.moves)


@pytest.mark.parametrize(
    ("version", "moves"),
    [
        *(wal_case(*fixed) for fixed in SHORT_WITH_WAL),
        *(wal_case(*fixed, pytest.mark.long) for fixed in FURTHER_WITH_WAL),
    ],
)
def test_after_a_fixed_history_of_postgresql_the_newest_data_comes_back_or_is_named(
    version: int, moves: str
) -> None:
    play_on_both_sites(Variant.POSTGRESQL, history(moves), version)


@pytest.mark.long
@pytest.mark.sweep(6)
@pytest.mark.parametrize(
    ("version", "number"), [wal_case(version, n) for version in PROGRAMS for n in range(10)]
)
def test_after_a_seeded_history_of_postgresql_the_newest_data_comes_back_or_is_named(
    version: int, number: int
) -> None:
    seed = sweeps.dice(f"postgresql {version} {number}").randrange(10**9)
    drawn = play_seeded(simulated_site(Variant.POSTGRESQL), seed, longest=20, without=WAITS)

    play_on_both_sites(Variant.POSTGRESQL, drawn.moves, version)
