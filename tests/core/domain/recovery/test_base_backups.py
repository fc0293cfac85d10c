"""The recovery point of logs that continue base backups, and no dump."""

from __future__ import annotations

from datetime import timedelta

import pytest
from made_snapshots import at

from hasteward.domain.errors import InvalidInput
from hasteward.domain.snapshots.listing import Snapshot
from hasteward.domain.snapshots.log_histories import log_histories
from hasteward_pitr.port import RecoveryOptions, RecoveryTarget
from hasteward_pitr.recover.hints import newer_backup_error

from tests.core.domain.recovery.servers import Server, logs_of, passed


def with_wal() -> tuple[Server, Snapshot]:
    """Return a server with a base backup of day 1, which is returned too, and logs until noon."""
    server = Server()
    base = server.copy_files(1)
    server.save_logs(1.5)
    return server, base


def dump_beside_logs(server: Server, day: float) -> Snapshot:
    base = server.newest_base
    dump = server.dump(day)
    server.newest_base = base
    return dump


def test_logs_are_found_without_any_dump_but_not_before_their_base_backup() -> None:
    server, base = with_wal()

    for point in (server.at_latest(), server.at_moment(1.2), server.at_latest(base.id)):
        assert (point.entry.snapshot.id, point.chains, point.all_warnings()) == (base.id, (server.chain,), [])
    assert server.at_moment(0.9).backup is None


def test_a_damaged_base_backup_leads_nowhere() -> None:
    server, base = with_wal()
    server.damage(base)

    assert (server.at_latest().backup, server.chain.base_of_end([])) == (None, None)


def test_a_plain_restore_takes_the_dump_and_names_the_logs_that_have_passed_it() -> None:
    server, base = with_wal()
    dump = dump_beside_logs(server, 2)
    server.save_logs(2.5)

    point = server.find()

    assert (point.entry.snapshot, passed(point)) == (dump, [("snapshot.newer_logs", logs_of(base))])
    assert server.at_latest().chains == server.at_latest(dump.id).chains == (server.chain,)


def test_a_dump_after_the_end_of_the_logs_takes_their_place() -> None:
    server, _ = with_wal()
    dump = dump_beside_logs(server, 2)

    point = server.at_latest()

    assert (point.entry.snapshot, point.chains, point.outdated) == (dump, (), server.chain)


def test_a_base_backup_is_not_restored_without_its_logs() -> None:
    server, base = with_wal()

    with pytest.raises(InvalidInput, match="only the start of the saved logs"):
        server.find(base.id)


def test_the_recoverable_period_begins_after_the_end_of_the_base_backup() -> None:
    server, _ = with_wal()

    (history,) = log_histories([server.chain])

    assert history.recoverable_period([]) == (at(1.01) + timedelta(seconds=1), at(1.5))


def test_a_directory_is_refused_for_a_newer_dump_with_the_way_to_either() -> None:
    server, base = with_wal()
    dump = dump_beside_logs(server, 2)
    options = RecoveryOptions(RecoveryTarget(latest=True), into="/srv/new")

    refusal = newer_backup_error(dump, server.chain, "hasteward restore", options)

    to_server, to_directory = str(refusal.hint).splitlines()
    assert to_server.endswith(f"hasteward restore --snapshot {dump.short_id}")
    assert to_directory.endswith(f"--at latest --into /srv/new --snapshot {base.short_id}")
