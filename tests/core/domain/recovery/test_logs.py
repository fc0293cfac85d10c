"""Which saved logs a recovery replays, and what a restore says about the data from before a break."""

from __future__ import annotations

import pytest
from made_snapshots import at, pin_record

from hasteward.domain.errors import InvalidInput, Refused
from hasteward.domain.recovery.request import Recipient
from hasteward.domain.recovery.timeline import doubt_id, name_of_end
from hasteward.domain.snapshots.listing import Snapshot
from hasteward.domain.snapshots.selection import WHOLE, Selection

from tests.core.domain.recovery.servers import (
    NO_AUDIT,
    SHOP,
    Server,
    logged,
    logs_of,
    naming,
    passed,
    primary,
)


def test_at_latest_replays_the_chain_to_its_end_and_says_nothing() -> None:
    server, base = logged()

    point = server.at_latest()

    assert (point.entry.snapshot, point.chains, point.all_warnings()) == (base, (server.chain,), [])
    assert point.end
    assert point.end.time == at(1.5)


def test_a_plain_restore_replays_nothing_and_notes_the_newer_logs() -> None:
    server, _ = logged()

    point = server.find()

    (note,) = point.passed_over
    assert (point.chains, note.routine, note.time) == ((), True, at(1.5))
    assert note.line("restore") == (
        "the saved logs have newer data; for the commits up to 2026-01-01 12:00:00 UTC:"
        " restore --at latest --snapshot 0100aaaa"
    )


def test_logs_without_a_commit_after_the_backup_are_not_newer() -> None:
    server = Server()
    server.dump(1)
    server.save_logs(1.5, written=0)

    assert passed(server.find()) == []


def test_logs_whose_backup_is_gone_are_not_suggested() -> None:
    server = Server()
    server.dump(0.5)
    server.forget(logged(server)[1])

    assert passed(server.find()) == []


def test_the_lack_of_a_backup_is_no_error_if_logs_are_asked_for() -> None:
    """The engine may have backups and logs of its own."""
    assert Server().at_latest().backup is None


def test_a_backup_that_is_newer_than_the_logs_takes_their_place() -> None:
    server, _ = logged()
    newer = server.dump(2)

    for point in (server.at_latest(), server.at_latest(newer.id)):
        assert (point.entry.snapshot, point.chains, point.outdated) == (newer, (), server.chain)
        assert point.all_warnings() == []


def test_a_named_backup_without_logs_leads_to_no_moment() -> None:
    server, _ = logged()

    with pytest.raises(InvalidInput, match="no saved logs continue snapshot 0200aaaa"):
        server.at_moment(2.5, server.dump(2).id)


def test_the_logs_are_used_if_the_backup_after_them_is_damaged() -> None:
    server, _ = logged()
    damaged = server.dump(2)
    server.damage(damaged)

    point = server.at_latest()

    assert (point.chains, passed(point)) == ((server.chain,), [("snapshot.damaged", naming(damaged))])
    assert "so the saved logs are used, up to" in point.passed_over[0].reason


def test_an_extra_backup_of_one_database_does_not_narrow_at_latest() -> None:
    server, _ = logged()
    server.start_logs_from(server.dump(2, SHOP))
    server.save_logs(2.5)

    point = server.at_latest()

    assert (point.chains, point.selection, passed(point)) == ((server.chain,), WHOLE, [])


def test_at_latest_means_the_databases_of_the_backups_with_all_their_rows() -> None:
    server = Server()
    base = server.dump(1, Selection(exclude_databases=("audit",), exclude_table_data=("events",)))
    server.save_logs(1.5)

    assert server.at_latest().selection == server.at_latest(base.id).selection == NO_AUDIT


def test_the_backup_of_an_empty_replacement_does_not_hide_the_logs() -> None:
    server, _ = logged()
    replacement = server.other("b", is_empty=True)
    replacement.dump(2)

    point = replacement.at_latest()

    assert (point.chains, passed(point)) == ((server.chain,), [])


def failed_over() -> tuple[Server, Server]:
    """Return a primary with logs until day 1.5, and its successor with a backup of day 2 and logs."""
    old, _ = logged(primary())
    promoted = old.replica("b")
    promoted.write()
    logged(promoted, 2)
    return old, promoted


def test_after_a_failover_the_new_primarys_logs_are_taken_without_a_warning() -> None:
    old, promoted = failed_over()

    for server in (promoted, old.other("c", is_empty=True)):
        point = server.at_latest()
        assert (point.chains, passed(point)) == ((promoted.chain,), [])


def test_a_moment_before_a_failover_is_in_the_past_of_the_new_primary() -> None:
    old, promoted = failed_over()

    assert promoted.at_moment(1.2).chains == (old.chain,)
    assert promoted.at_moment(2.2).chains == (promoted.chain,)


def test_a_moment_before_a_refill_is_in_the_past_of_the_replacement() -> None:
    lost, _ = logged()
    replacement = lost.other("b", is_empty=True)
    replacement.restore(source=lost, day=2)
    logged(replacement, 3)

    assert replacement.at_moment(1.2).chains == (lost.chain,)


def test_a_moment_in_the_logs_of_a_namesake_is_refused() -> None:
    namesake, _ = logged()
    server, _ = logged(namesake.other("b"), 2)

    with pytest.raises(Refused, match="no backup that is known to be of this"):
        server.at_moment(1.2)


def test_the_logs_are_followed_to_a_new_primary_whose_backup_is_not_the_newest() -> None:
    old = primary()
    promoted = old.replica("b")
    base = promoted.dump(1)
    old.dump(2)
    promoted.write()
    promoted.save_logs(3)

    for point in (old.at_latest(target=Recipient()), old.at_moment(2.5, target=Recipient())):
        assert point.chains == (promoted.chain,)
    # The old primary still has data and backups, so it is only told of them.
    assert (old.at_latest().chains, passed(old.at_latest())) == (
        (),
        [("snapshot.passed_over", logs_of(base))],
    )


def test_a_failover_that_loses_saved_commits_names_the_logs_that_have_them() -> None:
    old = primary()
    promoted = old.replica("b")
    _, base = logged(old)
    promoted.write()
    logged(promoted, 2)

    point = promoted.at_latest()

    assert (point.chains, passed(point)) == ((promoted.chain,), [("recovery.earlier_logs", logs_of(base))])


def broken() -> tuple[Server, Snapshot]:
    """Return a server whose log has broken after a restart, and the base of the broken chain."""
    server, base = logged()
    server.restart()
    server.find_break(2, is_continued=False)
    logged(server, 3)
    return server, base


def test_every_restore_names_the_logs_from_before_a_break_until_a_person_accepts_it() -> None:
    server, base = broken()
    (line,) = server.at_latest().passed_over

    assert (line.code, line.routine, line.command("")) == ("recovery.earlier_logs", False, logs_of(base))
    assert "(it was reset)" in line.reason
    assert line.line("").endswith(f"not needed: hasteward accept -e toy -c box -n db --gap {line.gap}")
    for point in (server.find(), server.find("0300"), server.at_moment(3.2)):
        assert line in point.passed_over

    server.accept(line.gap)
    assert passed(server.at_latest()) == []


def test_the_logs_from_before_a_break_are_named_for_30_days() -> None:
    server, _ = broken()
    server.save_logs(31.9)
    assert passed(server.at_latest())

    server.save_logs(32)
    assert not passed(server.at_latest())


def test_a_break_after_a_named_snapshot_or_moment_is_not_mentioned() -> None:
    server, base = broken()

    for point in (server.at_latest(base.id), server.at_moment(1.2)):
        assert ([chain.id.run for chain in point.chains], passed(point)) == ([base.tags.run], [])


def test_a_transaction_is_searched_in_the_newest_chain_and_the_earlier_one_is_offered() -> None:
    server, base = broken()

    point = server.at_moment(None)

    assert point.chains == (server.chain,)
    assert point.earlier
    assert point.earlier.command("") == logs_of(base)


def test_a_break_after_which_the_server_had_the_data_is_not_mentioned() -> None:
    server, _ = logged()
    server.restart()
    server.find_break(2, is_continued=True)
    logged(server, 3)

    assert passed(server.at_latest()) == []


def test_logs_that_were_restored_after_a_break_are_not_mentioned() -> None:
    server, _ = logged()
    server.restart()
    server.find_break(2, is_continued=False)
    server.restore(name_of_end(server.chain))
    server.dump(3)

    assert passed(server.find()) == []


def test_a_backup_between_the_last_piece_and_the_break_is_named_too() -> None:
    """The job was off, so nobody knows on which side of the break that backup lies."""
    server, _ = logged()
    between = server.dump(2)
    server.restart()
    server.find_break(3, is_continued=False)
    server.dump(4)

    assert passed(server.find()) == [("snapshot.before_break", naming(between))]
    assert [data.entry.snapshot for data in server.timeline.in_doubt_after(server.chain)] == [between]
    server.accept(doubt_id(between.tags.run))
    assert (passed(server.find()), server.timeline.in_doubt_after(server.chain)) == ([], [])


def test_a_replacement_that_was_not_restored_names_the_logs_although_no_run_has_found_a_break() -> None:
    lost, base = logged()
    installed = lost.other("b")
    newer = installed.dump(2)

    point = installed.at_latest()

    assert (point.entry.snapshot, point.outdated) == (newer, lost.chain)
    assert passed(point) == [("recovery.earlier_logs", logs_of(base))]


def test_logs_that_go_past_a_backup_without_continuing_it_name_that_backup() -> None:
    """The server was rolled back to the very end of its saved logs, so they have no break."""
    server, _ = logged()
    base = server.newest_base
    skipped = server.dump(2)
    server.newest_base = base
    server.dump(2.2, SHOP)
    server.restart()
    server.save_logs(2.5)

    assert passed(server.at_latest()) == [("snapshot.before_break", naming(skipped))]


def gone_back() -> tuple[Server, Snapshot]:
    """Return a server without saved logs whose older files were put back, and its pinned backup."""
    server = primary()
    left = server.dump(1)
    server.write(-50)
    server.dump(2)
    server.pin(left, 2)
    return server, left


def test_the_later_backup_is_taken_and_the_one_from_before_the_break_is_named() -> None:
    server, left = gone_back()
    newest = server.dump(31.9)

    point = server.find()

    assert (point.entry.snapshot, passed(point)) == (newest, [("snapshot.before_break", naming(left))])
    assert passed(server.find(left.id)) == []
    server.dump(32)
    assert passed(server.find()) == []


def test_a_backup_from_before_a_break_is_not_named_once_it_is_accepted() -> None:
    server, _ = gone_back()
    server.accept(server.find().passed_over[0].gap)

    assert passed(server.find()) == []


def test_a_backup_from_before_a_break_is_not_named_once_it_was_restored() -> None:
    server, left = gone_back()
    server.restore(left.tags.run)
    server.dump(3)

    assert passed(server.find()) == []


def test_the_break_of_a_namesake_is_not_mentioned() -> None:
    namesake, _ = gone_back()
    server = namesake.other("b")
    server.dump(0.5)
    server.dump(3)

    assert passed(server.find()) == []


def test_a_moment_after_the_last_backup_has_no_chain_if_no_logs_were_saved() -> None:
    server = Server()
    base = server.dump(1)

    point = server.at_moment(2)

    assert (point.entry.snapshot, point.chains, point.outdated) == (base, (), None)


def test_a_backup_that_was_pinned_for_a_dropped_table_is_not_from_before_a_break() -> None:
    server = Server()
    server.listing.append(pin_record(server.dump(1), 2))
    server.dump(2)

    assert passed(server.find()) == []


def test_the_last_backup_of_a_logged_server_is_named_if_nothing_links_its_successor_to_it() -> None:
    lost, _ = logged()
    last = lost.dump(2)
    partial = lost.dump(2.5, SHOP)
    installed = lost.other("b")
    installed.dump(3)

    assert passed(installed.find()) == [
        ("snapshot.before_break", naming(partial)),
        ("snapshot.before_break", naming(last)),
    ]


def test_a_replacement_that_was_restored_from_the_last_backup_hears_of_no_break() -> None:
    lost, _ = logged()
    last = lost.dump(2)
    replacement = lost.other("b", is_empty=True)
    replacement.restore(last.tags.run, source=lost, day=2.5)
    replacement.dump(3)

    assert passed(replacement.find()) == []


def test_a_named_backup_of_a_server_without_logs_is_taken_as_it_is() -> None:
    logging, _ = logged()
    backup = logging.other("b").dump(2)
    logging.save_logs(3)

    point = logging.other("c", is_empty=True).at_latest(backup.short_id)

    assert (point.entry.snapshot, point.chains, point.outdated) == (backup, (), logging.chain)
    assert name_of_end(logging.chain) not in point.states


def test_the_partial_backup_of_a_restored_replacement_does_not_hide_the_whole_one() -> None:
    lost, base = logged()
    replacement = lost.other("b", is_empty=True)
    replacement.restore(base.tags.run, source=lost, day=2)
    replacement.dump(3, SHOP)

    assert lost.other("c", is_empty=True).find().entry.snapshot == base


def test_logs_are_no_longer_named_once_a_later_backup_has_got_them_back() -> None:
    lost, base = logged(primary())
    replacement = lost.other("b")
    replacement.write()
    replacement.dump(2)
    (line,) = replacement.find().passed_over
    assert line.command("") == logs_of(base)
    assert line.line("restore", ("--backups-path", "/a copy")).endswith(
        f" --backups-path '/a copy' --gap {line.gap}"
    )

    replacement.restore(name_of_end(lost.chain), source=lost)
    replacement.dump(3)

    assert passed(replacement.find()) == []


def test_logs_that_begin_with_an_emptied_server_name_the_data_before_them() -> None:
    server = Server()
    full = server.dump(1)
    server.is_empty = True
    logged(server, 2)

    assert passed(server.at_latest()) == [("snapshot.successor", naming(full))]
