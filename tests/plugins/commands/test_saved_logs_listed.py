"""What `get backups`, `doctor`, a recovery and the forecast of space make of the pieces in a listing."""

from __future__ import annotations

from dataclasses import replace

import pytest
from logged_history import LoggedServer, without
from made_snapshots import at
from toy_cli import CLUSTER, STORE, Cli

from hasteward.domain.snapshots.listing import SnapshotType, entries
from hasteward_restic.free_space import expected_growth


@pytest.fixture
def server(cli: Cli) -> LoggedServer:
    made = LoggedServer(cli.repository.listed)
    made.live(range(1, 4))
    return made


def log_lines(cli: Cli, *flags: str) -> list[str]:
    return [line for line in cli("get", "backups", *STORE, *flags).out.splitlines() if "Saved logs" in line]


def test_one_line_says_what_each_server_can_recover(cli: Cli, server: LoggedServer) -> None:
    server.back_up(4)
    server.save_logs(4.25)
    server.last = None
    server.save_logs(4.5)
    period = "from 2026-01-01 00:00:00 UTC to 2026-01-04 12:00:00 UTC"
    assert log_lines(cli) == [f"Saved logs of toy/db/box: {period}"]
    assert log_lines(cli, "-c", "other") == log_lines(cli, "-t", "diverged") == []

    backup = entries(server.listing)[0].snapshot.short_id
    server.identity = "id=b"
    server.break_chain(5)
    server.live([6])
    assert log_lines(cli) == [
        "Saved logs of toy/db/box (id b): from 2026-01-06 00:00:00 UTC to 2026-01-06 21:36:00 UTC",
        f"Saved logs of toy/db/box (id a): {period}, with --snapshot {backup}; broken: it was reset",
    ]


def test_the_logs_before_a_break_are_listed_while_they_can_be_recovered(
    cli: Cli, server: LoggedServer
) -> None:
    earlier = entries(server.listing)
    server.break_chain(5)
    server.live([6])
    _, line = log_lines(cli)
    assert f"to 2026-01-03 21:36:00 UTC, with --snapshot {earlier[0].snapshot.short_id}; broken" in line

    server.listing[:] = without(server.listing, {entry.snapshot.id for entry in earlier})
    assert len(log_lines(cli)) == 1


def test_the_period_begins_after_a_hole_and_needs_a_backup(cli: Cli, server: LoggedServer) -> None:
    server.listing[:] = [snapshot for snapshot in server.listing if not at(2.2) < snapshot.time < at(3)]
    assert "from 2026-01-03 00:00:00 UTC" in log_lines(cli)[0]

    server.listing[:] = without(server.listing, {entry.snapshot.id for entry in entries(server.listing)})
    assert "nothing can be recovered; broken: their backup" in log_lines(cli)[0]


def test_a_recovery_is_refused_if_its_base_was_removed(cli: Cli) -> None:
    logs = cli.with_logs()
    there = (*CLUSTER, *STORE)
    for _ in range(2):
        assert cli("backup", *there).code == 0
        logs.write()
        assert cli("backup", *there, "--method", "logs").code == 0
    second, first = (entry.snapshot for entry in entries(cli.repository.listed))
    before_second = (first.time + (second.time - first.time) * 0.9).isoformat()
    logs.replace()
    assert cli("restore", *there, "--at", before_second, "--dry-run").code == 0

    cli.repository.listed.remove(first)

    assert cli("restore", *there, "--at", before_second, "--yes").code == 21


@pytest.mark.parametrize(("pieces", "states"), [(1999, []), (2000, ["warning"])])
def test_doctor_warns_of_many_pieces(cli: Cli, server: LoggedServer, pieces: int, states: list[str]) -> None:
    server.listing[:] = [replace(server.listing[-1], id=str(number)) for number in range(pieces)]

    checks = cli("doctor", *STORE, "--output", "json").data["checks"]

    assert [check["state"] for check in checks if check["name"] == "pieces"] == states


def test_the_forecast_counts_the_logs_of_two_days(server: LoggedServer) -> None:
    pieces = [replace(piece, stored=10) for piece in server.listing if piece.tags.type == SnapshotType.LOGS]

    assert expected_growth(pieces, at(5)) == 10 * sum(piece.time > at(3) for piece in pieces) > 0
