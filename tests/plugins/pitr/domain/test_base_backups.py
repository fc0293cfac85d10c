"""When a chain needs a new base backup, and which ones a prune and a copy keep."""

from __future__ import annotations

import pytest
from logged_history import LAST_ONLY, LoggedServer, periods, pruned, without
from made_snapshots import at

from hasteward.domain.snapshots.listing import Snapshot, SnapshotFilter, SnapshotType
from hasteward.domain.snapshots.log_chains import log_chains
from hasteward_commands.copy.log_rules import missing_logs
from hasteward_commands.copy.rules import missing_backups
from hasteward_pitr.domain.base_backups import why_base_is_due

GIB = 1024**3


def due(server: LoggedServer, day: float) -> str:
    (chain,) = log_chains(server.listing)
    return why_base_is_due(chain, chain.last, at(day))


def base_ids(listing: list[Snapshot]) -> list[str]:
    return [snapshot.id for snapshot in listing if snapshot.tags.type == SnapshotType.BASE]


@pytest.mark.parametrize(
    ("size", "written", "days", "reason"),
    [
        (100, 10, 6.99, ""),
        (100, 10, 7, "the last one is a week old"),
        (100, 10, -7, "the last one is a week old"),
        (100, GIB, 1, ""),
        (100, GIB + 1, 0.24, ""),
        (100, GIB + 1, 0.25, "the logs have outgrown the last one"),
        (2 * GIB, 2 * GIB, 1, ""),
        (2 * GIB, 2 * GIB + 1, 1, "the logs have outgrown the last one"),
    ],
)
def test_a_base_backup_is_due_by_its_age_and_by_the_logs_after_it(
    size: int, written: int, days: float, reason: str
) -> None:
    server = LoggedServer()
    server.copy_files(9)
    server.save_logs(9.1, 3 * GIB)
    server.copy_files(10, size)
    server.save_logs(10.05, 0)
    server.save_logs(10.1, written)

    assert due(server, 10 + days) == reason


@pytest.mark.parametrize("lost", [1, 2])
def test_a_lost_base_backup_is_replaced_even_if_an_older_one_is_left(lost: int) -> None:
    server = LoggedServer()
    for day in (1, 2):
        server.copy_files(day)
        server.save_logs(day + 0.1)
    server.listing[:] = without(server.listing, set(base_ids(server.listing)[-lost:]))

    assert due(server, 2.2) == "the last one is lost or damaged"


def weekly(weeks: int) -> LoggedServer:
    server = LoggedServer()
    for day in range(7 * weeks):
        if day % 7 == 0:
            server.copy_files(day)
        server.save_logs(day + 0.5, 40)
    return server


def test_a_prune_keeps_the_base_backups_of_the_kept_days_and_one_that_waits_for_its_logs() -> None:
    server = weekly(4)
    waiting = server.copy_files(27.6)

    kept = pruned(server.listing, LAST_ONLY, 27.9)

    assert (base_ids(kept), periods(kept)) == (["1400ba5e", "2100ba5e", waiting.id], [(14, 27.5)])
    assert base_ids(pruned(kept, LAST_ONLY, 28.7)) == ["1400ba5e", "2100ba5e"]


def test_logs_that_nobody_saves_any_more_go_with_their_base_backups_once_dumps_have_followed() -> None:
    server = weekly(1)
    assert base_ids(pruned(server.listing, LAST_ONLY, 90)) == ["0000ba5e"]

    server.back_up(89)

    assert base_ids(pruned(server.listing, LAST_ONLY, 90)) == []


def test_a_copy_takes_the_base_backups_of_the_logs_that_it_takes() -> None:
    server = weekly(3)
    server.copy_files(20.6)
    wanted = SnapshotFilter(type=SnapshotType.BACKUP)

    logs = missing_logs(server.listing, [], wanted, at(10))
    missing, _ = missing_backups(server.listing, [], wanted, at(10), logs.bases)

    assert [each.backup.id for each in missing] == ["1400ba5e", "0700ba5e"]
