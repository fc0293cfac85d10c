"""Which saved logs a policy keeps, and which backups stay for them."""

from __future__ import annotations

import random
from dataclasses import replace

import pytest
from logged_history import (
    LAST_ONLY,
    LoggedServer,
    periods,
    pruned,
    random_days,
    recoverable,
    to_remove,
    without,
)
from made_snapshots import acceptance, at, damage, record

from hasteward.domain.backups.retention_policy import Policy
from hasteward.domain.recovery.timeline import doubt_id, name_of_end
from hasteward.domain.snapshots.listing import LOG_TYPES, Snapshot, SnapshotType, entries
from hasteward.domain.snapshots.log_chains import NEW_CHAIN, RETIRED_LOGS, log_chains
from hasteward.domain.snapshots.tags import NO_DATA
from hasteward.domain.snapshots.verdict import verdict_subject
from hasteward_commands.prune.leftovers import leftovers
from hasteward_commands.prune.log_rules import decide_logs
from hasteward_commands.prune.rules import decide, snapshots_of


@pytest.fixture
def server() -> LoggedServer:
    """Its logs go from day 1 to day 10.9."""
    made = LoggedServer()
    made.live(range(1, 11))
    return made


def logs_in(listing: list[Snapshot]) -> list[Snapshot]:
    return [snapshot for snapshot in listing if snapshot.tags.type in LOG_TYPES]


def backup_of(server: LoggedServer, day: int) -> Snapshot:
    return next(entry.snapshot for entry in entries(server.listing) if entry.snapshot.time == at(day))


@pytest.mark.parametrize("now", [11, 500])
def test_days_count_from_the_newest_piece(server: LoggedServer, now: int) -> None:
    remaining = pruned(server.listing, LAST_ONLY, now)

    assert periods(remaining) == [(3, 10.9)]
    assert not log_chains(remaining)[0].superseded
    assert periods(pruned(remaining, replace(LAST_ONLY, logs=0), now)) == [(10, 10.9)]


@pytest.mark.parametrize("written", [0, 10])
def test_daily_prunes_that_keep_one_backup_let_neither_logs_nor_backups_grow(written: int) -> None:
    server = LoggedServer()
    server.live(range(1, 30), written=written, policy=LAST_ONLY)

    assert periods(server.listing) == [(22, 29.9)]
    assert len(entries(server.listing)) == 8
    assert min(piece.time for piece in logs_in(server.listing)) > at(22)


def test_hourly_backups_do_not_all_stay_for_the_logs() -> None:
    server = LoggedServer()
    for hour in range(24, 96):
        server.back_up(hour / 24)
        server.save_logs(hour / 24 + 0.01)

    reasons = decide_logs(server.listing, lambda _: LAST_ONLY, at(4)).bases

    assert list(reasons.values()) == ["continued by the saved logs"] * 3 + ["starts the saved logs"]


@pytest.mark.parametrize("fate", ["gone", "damaged", "differs"])
def test_an_earlier_base_takes_the_place_of_a_bad_one(server: LoggedServer, fate: str) -> None:
    bad = backup_of(server, 3)
    listing = {
        "gone": without(server.listing, {bad.id}),
        "damaged": [*server.listing, damage(bad.id)],
        "differs": [
            *server.listing,
            record(SnapshotType.VERDICT, 4, subject=verdict_subject(bad.tree, "tree"), verdict="differs"),
        ],
    }[fate]

    assert periods(pruned(listing, LAST_ONLY, 11)) == [(2, 10.9)]


def test_without_any_base_only_the_last_piece_stays_and_that_not_for_ever(server: LoggedServer) -> None:
    listing = logs_in(server.listing)

    assert pruned(listing, LAST_ONLY, 11) == listing[-1:]
    assert pruned(listing, LAST_ONLY, 41) == []


def test_a_damaged_piece_ages_like_the_others_and_the_shorter_one_serves_meanwhile(
    server: LoggedServer,
) -> None:
    shorter, last = server.listing[-2:]
    server.listing.append(damage(last.id))

    assert {shorter, last} <= set(pruned(server.listing, LAST_ONLY, 11))
    server.live(range(11, 20))
    assert not {shorter, last} & set(pruned(server.listing, LAST_ONLY, 20))


def test_pieces_between_a_hole_and_the_next_base_go(server: LoggedServer) -> None:
    of_day_6 = [piece for piece in logs_in(server.listing) if at(6.2) < piece.time < at(7)]
    listing = without(server.listing, {piece.id for piece in of_day_6})
    only_later = without(listing, {backup_of(server, day).id for day in (7, 8)})

    (chain,) = log_chains(pruned(only_later, LAST_ONLY, 11))

    assert [(part.pieces[0].snapshot.time, part.until) for part in chain.parts()] == [
        (at(9.1), at(10.9)),
        (at(3.1), at(6.1)),
    ]


def test_chains_of_two_members_count_as_one(server: LoggedServer) -> None:
    server.last = None
    server.live(range(11, 15))
    assert periods(pruned(server.listing, LAST_ONLY, 15)) == [(7, 10.9), (11, 14.9)]

    server.live(range(15, 19))
    assert periods(pruned(server.listing, LAST_ONLY, 19)) == [(11, 18.9)]


@pytest.mark.parametrize("successor", ["id=a", "id=b"])
def test_a_broken_chain_stays_as_after_a_loss_and_its_record_goes_with_it(
    server: LoggedServer, successor: str
) -> None:
    server.identity = successor
    server.break_chain(11)
    server.live(range(12, 41), policy=LAST_ONLY)
    assert periods(server.listing) == [(3, 10.9), (33, 40.9)]
    assert log_chains(server.listing)[1].open_break

    server.live([41], policy=LAST_ONLY)
    assert min(snapshot.time for snapshot in logs_in(server.listing)) > at(34)


@pytest.mark.parametrize(
    ("tags", "stays"),
    [
        ({}, False),
        ({"data": NO_DATA}, True),
        ({"selection": "database:shop"}, True),
        ({"incomplete": "shop"}, True),
    ],
)
@pytest.mark.parametrize("identity", ["id=a", "id=b"])
def test_logs_of_a_stopped_job_go_only_for_backups_that_have_the_data(
    server: LoggedServer, identity: str, tags: dict[str, str], stays: bool
) -> None:
    server.identity = identity
    server.back_up(40, **tags)
    assert periods(pruned(server.listing, LAST_ONLY, 300)) == [(3, 10.9)]

    server.back_up(41, **tags)
    assert bool(logs_in(pruned(server.listing, LAST_ONLY, 300))) == stays


def test_a_job_that_has_not_yet_seen_the_newest_backup_keeps_its_chain(server: LoggedServer) -> None:
    server.back_up(11)

    assert periods(pruned(server.listing, Policy(1, 0, 0, 0, after_loss=0, logs=0), 11)) == [(10, 10.9)]


def test_a_server_with_the_same_name_pushes_nothing_out(server: LoggedServer) -> None:
    LoggedServer(server.listing, "id=b").live(range(5, 60))

    assert periods(pruned(server.listing, LAST_ONLY, 60)) == [(3, 10.9), (52, 59.9)]


def test_the_logs_of_a_retired_cluster_go_after_the_period_of_a_loss(server: LoggedServer) -> None:
    listing = [*server.listing, replace(record(SnapshotType.RETIRED, 10), made=at(50))]

    assert periods(pruned(listing, LAST_ONLY, 79)) == [(3, 10.9)]
    assert not logs_in(pruned(listing, LAST_ONLY, 80))


def test_the_retired_logs_of_a_namesake_go_only_if_the_name_has_later_backups(server: LoggedServer) -> None:
    retirement = replace(record(SnapshotType.RETIRED, 11, selection=RETIRED_LOGS), made=at(50))
    assert periods(pruned([*server.listing, retirement], LAST_ONLY, 80)) == [(3, 10.9)]

    LoggedServer(server.listing, "id=b").live(range(5, 60))

    assert periods(pruned([*server.listing, retirement], LAST_ONLY, 79)) == [(3, 10.9), (52, 59.9)]
    assert periods(pruned([*server.listing, retirement], LAST_ONLY, 80)) == [(52, 59.9)]


@pytest.mark.parametrize("seed", range(20))
def test_backups_that_only_start_a_chain_push_out_no_other(seed: int) -> None:
    chance = random.Random(seed)  # noqa: S311 (a repeatable test)
    server = LoggedServer()
    for day in sorted(chance.sample(range(1, 400), 40)):
        server.back_up(day / 4, reason=chance.choice(("", NEW_CHAIN)))
    policy = Policy(*(chance.randrange(1, 4) for _ in range(4)), within="3d", min_backups=chance.randrange(4))
    listing = entries(server.listing)
    scheduled = [entry for entry in listing if not entry.snapshot.tags.reason]

    kept = snapshots_of(decide(listing, policy, at(100)), kept=True)

    assert set(kept) == {listing[0].snapshot, *snapshots_of(decide(scheduled, policy, at(100)), kept=True)}


@pytest.mark.parametrize("seed", range(12))
def test_any_prune_keeps_the_period_and_a_killed_one_is_no_worse(seed: int) -> None:
    chance = random.Random(seed)  # noqa: S311 (a repeatable test)
    policy = Policy(
        chance.randrange(1, 3), chance.choice((0, 3)), 0, 0, after_loss=4, logs=chance.randrange(4)
    )
    server = LoggedServer()
    for now in random_days(server, chance, 20):
        if chance.random() < 0.4:
            continue
        before = recoverable(server.listing)
        removed = to_remove(server.listing, policy, now)
        killed = without(server.listing, set(chance.sample(sorted(removed), len(removed) // 2)))
        server.listing[:] = pruned(server.listing, policy, now)
        after = recoverable(server.listing)

        newest = max(last for _, last in before.values())
        for chain, (first, last) in before.items():
            if last > newest - policy.logs + 0.2 or last == newest:
                assert after[chain][1] == last
                assert after[chain][0] <= max(first, newest - policy.logs)
        for chain, (first, last) in after.items():
            assert recoverable(killed)[chain][0] <= first
            assert recoverable(killed)[chain][1] == last
        assert recoverable(pruned(killed, policy, now)) == after
        assert not to_remove(server.listing, policy, now)
    assert min(first for first, _ in after.values()) > 2


def test_logs_before_the_period_go_although_the_next_chain_begins_within_it(server: LoggedServer) -> None:
    server.last = None
    server.live([20])

    assert periods(pruned(server.listing, LAST_ONLY, 21)) == [(20, 20.9)]


def test_a_backup_without_its_manifest_is_no_base(server: LoggedServer) -> None:
    listing = without(server.listing, {f"of {backup_of(server, 3).id}"})

    assert periods(pruned(listing, LAST_ONLY, 11)) == [(2, 10.9)]


def test_a_piece_that_this_version_cannot_read_is_left_alone() -> None:
    listing = [record(SnapshotType.LOGS, 1, logs="format=2")]

    assert pruned(listing, LAST_ONLY, 500) == listing


def test_the_acceptance_of_a_break_stays_with_the_backup_or_the_logs_that_it_names(
    server: LoggedServer,
) -> None:
    names = (backup_of(server, 1).tags.run, name_of_end(log_chains(server.listing)[0]), "removed")
    records = [replace(acceptance(doubt_id(name)), id=name) for name in names]

    assert leftovers([*server.listing, *records]) == {"removed"}
