"""Which saved logs a copy takes, and in which order."""

from __future__ import annotations

import random
from dataclasses import replace
from datetime import datetime

import pytest
from logged_history import LAST_ONLY, LoggedServer, periods, pruned, random_days, recoverable, without
from made_snapshots import acceptance, at, damage

from hasteward.domain.cluster import ClusterRef
from hasteward.domain.recovery.timeline import doubt_id, name_of_end
from hasteward.domain.snapshots.listing import Snapshot, SnapshotFilter, entries
from hasteward.domain.snapshots.log_chains import log_chains
from hasteward_commands.copy.log_rules import missing_logs
from hasteward_commands.copy.rules import missing_backups

ALL = SnapshotFilter()


def copies(source: list[Snapshot], target: list[Snapshot], since: datetime | None = None) -> list[Snapshot]:
    """Return what a copy adds to the target, in its order."""
    logs = missing_logs(source, target, ALL, since)
    backups, _ = missing_backups(source, target, ALL, since, logs.bases)
    parts = [part for missing in backups for part in missing.parts] + logs.snapshots
    return [replace(part, id=f"copy of {part.id}") for part in parts]


@pytest.fixture
def server() -> LoggedServer:
    made = LoggedServer()
    made.live(range(1, 11))
    return made


def test_the_target_gets_the_chain_without_superseded_pieces(server: LoggedServer) -> None:
    target = copies(server.listing, [])

    assert periods(target) == [(1, 10.9)]
    assert not log_chains(target)[0].superseded
    assert not copies(server.listing, target)


def test_the_target_learns_that_data_from_before_a_break_is_not_needed(server: LoggedServer) -> None:
    target = copies(server.listing, [])
    names = (entries(server.listing)[0].snapshot.tags.run, name_of_end(log_chains(server.listing)[0]))
    records = [replace(acceptance(doubt_id(name)), id=name) for name in names]

    added = copies([*server.listing, *records], target)

    assert [record.tags for record in added] == [record.tags for record in records]


def test_a_period_brings_its_base_and_a_later_copy_leaves_no_hole(server: LoggedServer) -> None:
    target = copies(server.listing, [], at(8.5))
    assert (periods(target), len(entries(target))) == ([(8, 10.9)], 3)

    server.live(range(11, 15))
    assert not copies(server.listing, target, at(15))
    target += copies(server.listing, target, at(14.5))
    assert (periods(target), len(entries(target))) == ([(8, 14.9)], 3)


@pytest.mark.parametrize(
    ("wanted", "is_copied"),
    [
        (SnapshotFilter("toy", "db", "box", "backup"), True),
        (SnapshotFilter(clusters=(ClusterRef("toy", "db", "box"),)), True),
        (SnapshotFilter(clusters=(ClusterRef("toy", "db", "other"),)), False),
        (SnapshotFilter(cluster="other"), False),
        (SnapshotFilter(type="diverged"), False),
    ],
)
def test_filters_apply_to_pieces(server: LoggedServer, wanted: SnapshotFilter, is_copied: bool) -> None:
    assert bool(missing_logs(server.listing, [], wanted).snapshots) == is_copied


def test_a_damaged_piece_is_not_copied_nor_one_that_the_target_has_in_a_longer_form(
    server: LoggedServer,
) -> None:
    last = server.listing[-1]
    assert periods(copies([*server.listing, damage(last.id)], [])) == [(1, 10.6)]
    assert not copies(without(server.listing, {last.id}), copies(server.listing, []))


@pytest.mark.parametrize("seed", range(10))
def test_a_killed_copy_shows_nothing_false_and_what_the_target_has_pruned_stays_away(seed: int) -> None:
    chance = random.Random(seed)  # noqa: S311 (a repeatable test)
    server = LoggedServer()
    target: list[Snapshot] = []
    for now in random_days(server, chance, 14):
        if chance.random() < 0.5:
            server.listing[:] = pruned(server.listing, LAST_ONLY, now)
        if chance.random() < 0.4:
            continue
        broken = {chain.id for chain in log_chains(server.listing) if chain.open_break}
        before = recoverable(target)
        added = copies(server.listing, target)
        target += added[: chance.randint(0, len(added))]
        for chain in log_chains(target):
            if chain.id in before:
                assert recoverable(target)[chain.id][1] >= before[chain.id][1]
            elif chain.id in broken:
                assert chain.open_break

        target += copies(server.listing, target)
        assert periods(target)[-1][1] == periods(server.listing)[-1][1]
        assert not copies(server.listing, target)

        target = pruned(target, replace(LAST_ONLY, logs=1, after_loss=0), now)
        assert not missing_logs(server.listing, target, ALL).snapshots
