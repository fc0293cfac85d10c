"""The recovery point while a fork is open, and after a person has given a branch up."""

from __future__ import annotations

from dataclasses import replace
from typing import NamedTuple

import pytest

from hasteward.domain.errors import Refused
from hasteward.domain.recovery.request import Recipient
from hasteward.domain.recovery.timeline import name_of_end
from hasteward.domain.snapshots.branch import BranchPosition
from hasteward.domain.snapshots.listing import Snapshot
from hasteward_pitr.domain.break_verdict import judge_break

from tests.core.domain.recovery.servers import Server, logged, logs_of, naming, passed, primary, warned


class Fork(NamedTuple):
    """An old primary that has returned after a failover, the promoted server, and their last backups."""

    old: Server
    promoted: Server
    of_old: Snapshot
    of_promoted: Snapshot


def forked(*, share_identifiers: bool = False, with_logs: bool = False) -> Fork:
    old = primary()
    old.dump(1)
    promoted = old.replica("b")
    if share_identifiers:
        promoted.identity = old.identity
    backups = {}
    for day, server in ((2, promoted), (3, old)):
        server.write()
        backups[day] = logged(server, day)[1] if with_logs else server.dump(day)
    return Fork(old, promoted, backups[3], backups[2])


@pytest.mark.parametrize("share_identifiers", [False, True])
def test_each_server_gets_its_own_branch_and_is_told_of_the_other(share_identifiers: bool) -> None:
    old, promoted, of_old, of_promoted = forked(share_identifiers=share_identifiers)

    for server, own, other in ((old, of_old, of_promoted), (promoted, of_promoted, of_old)):
        point = server.find()
        assert (point.entry.snapshot, passed(point)) == (own, [("snapshot.forked", naming(other))])


def test_a_server_that_has_gone_back_is_still_on_its_own_branch() -> None:
    fork = forked(share_identifiers=True)
    fork.promoted.write(-5)

    assert fork.promoted.find().entry.snapshot == fork.of_promoted


def test_a_server_that_was_emptied_while_it_ran_is_still_on_its_own_branch() -> None:
    fork = forked(share_identifiers=True)
    fork.promoted.is_empty = True

    assert fork.promoted.find().entry.snapshot == fork.of_promoted


def test_an_empty_server_is_refused_while_a_fork_is_open() -> None:
    fork = forked()

    with pytest.raises(Refused, match="either branch") as refusal:
        fork.old.other("c", is_empty=True).find()

    assert refusal.value.code == "snapshot.forked"
    assert str(refusal.value) == (
        "`latest` could be of either branch of the cluster:"
        " a (0300aaaa of 2026-01-03 00:00:00 UTC) or b (0200bbbb of 2026-01-02 00:00:00 UTC)"
    )
    assert refusal.value.hint.splitlines() == [
        "name a backup of the branch that you mean",
        f"for a: restore {naming(fork.of_old)}",
        f"for b: restore {naming(fork.of_promoted)}",
    ]


def test_the_refusal_also_offers_a_newer_backup_that_is_of_neither_branch() -> None:
    fork = forked()
    newest = fork.old.other("d").dump(4)

    with pytest.raises(Refused, match="either branch") as refusal:
        fork.old.other("c", is_empty=True).find()

    assert refusal.value.hint.splitlines()[3:] == [
        f"for the newest backup, which is of neither: restore {naming(newest)}"
    ]


def test_nobody_has_to_choose_a_branch_for_a_moment_before_the_second_one_was_saved() -> None:
    fork = forked(with_logs=True)

    assert fork.old.other("c", is_empty=True).at_moment(2.25).entry.snapshot == fork.of_promoted


def test_an_old_primary_that_follows_the_promoted_server_without_a_restart_is_on_its_branch() -> None:
    fork = forked(share_identifiers=True)
    fork.old.position = fork.promoted.replica("a").position

    assert fork.old.find().entry.snapshot == fork.of_promoted


def test_a_database_that_is_asked_for_by_name_comes_from_the_servers_own_branch() -> None:
    fork = forked(share_identifiers=True)

    assert fork.promoted.find(required=("shop",)).entry.snapshot == fork.of_promoted


def test_a_server_on_a_third_branch_is_refused() -> None:
    fork = forked()
    third = fork.old.other("c")
    third.write()

    with pytest.raises(Refused, match="either branch"):
        third.find(target=third.target(force=True))


def test_a_server_of_another_history_is_on_no_branch_until_one_is_restored_into_it() -> None:
    fork = forked()
    server = replace(fork.old.other("c"), position=BranchPosition("another", {"a": 5}))
    with pytest.raises(Refused, match="either branch"):
        server.find(target=server.target(force=True))

    server.restore(fork.of_promoted.tags.run)
    assert server.find(target=server.target(force=True)).entry.snapshot == fork.of_promoted


def test_an_installed_replacement_with_the_server_id_of_one_branch_gets_the_newest_backup() -> None:
    fork = forked()
    installed = replace(fork.old.other("b"), identity="id=new", boots=9)
    installed.write(1)

    assert installed.find(target=installed.target(force=True)).entry.snapshot == fork.of_old


def test_a_command_that_only_reads_takes_the_newest_branch_and_names_the_other() -> None:
    fork = forked()

    point = fork.old.find(target=Recipient())

    assert point.entry.snapshot == fork.of_old
    assert passed(point) == [("snapshot.forked", naming(fork.of_promoted))]


def test_a_named_backup_of_the_other_branch_is_taken_with_a_warning() -> None:
    fork = forked(share_identifiers=True)

    assert warned(fork.promoted.find(fork.of_old.id)) == ["snapshot.other_branch"]


def test_a_damaged_backup_is_replaced_by_the_one_before_it_on_its_branch() -> None:
    fork = forked(share_identifiers=True)
    fork.promoted.damage(fork.promoted.dump(4))

    assert fork.promoted.find().entry.snapshot == fork.of_promoted


def test_a_damaged_backup_is_never_replaced_by_one_of_the_other_branch() -> None:
    fork = forked(share_identifiers=True)
    fork.old.damage(fork.of_old)

    point = fork.old.find()

    assert point.entry.snapshot.tags.run == "day1"
    assert ("snapshot.passed_over", naming(fork.of_promoted)) in passed(point)


@pytest.mark.parametrize("share_identifiers", [False, True])
def test_a_branch_that_was_given_up_is_neither_taken_nor_mentioned(share_identifiers: bool) -> None:
    fork = forked(share_identifiers=share_identifiers, with_logs=True)
    fork.old.give_up_branch_of(fork.of_old)
    empty = fork.old.other("c", is_empty=True)

    assert empty.find().entry.snapshot == fork.of_promoted
    assert passed(empty.find()) == [("snapshot.newer_logs", logs_of(fork.of_promoted))]
    point = empty.at_latest()
    assert ([chain.id.run for chain in point.chains], passed(point)) == ([fork.of_promoted.tags.run], [])


@pytest.mark.parametrize("share_identifiers", [False, True])
def test_the_logs_of_the_other_branch_are_named_and_not_replayed(share_identifiers: bool) -> None:
    fork = forked(share_identifiers=share_identifiers, with_logs=True)

    point = fork.promoted.at_latest()

    assert [chain.id.run for chain in point.chains] == [fork.of_promoted.tags.run]
    assert passed(point) == [("snapshot.forked", logs_of(fork.of_old))]


def test_the_logs_of_a_server_whose_later_backups_were_given_up_are_given_up_too() -> None:
    old, _ = logged(primary())
    promoted = old.replica("b")
    promoted.write()
    kept = promoted.dump(2)
    old.write()
    old.save_logs(2.5)
    old.give_up_branch_of(old.dump(3))

    point = old.other("c", is_empty=True).at_latest()

    assert (point.entry.snapshot, point.chains, passed(point)) == (kept, (), [])
    assert old.timeline.current_chains() == []


def test_a_rival_branch_is_no_break_in_the_logs() -> None:
    old, promoted, of_old, of_promoted = forked(with_logs=True)

    assert ("snapshot.newer_logs", logs_of(of_promoted)) in passed(promoted.find())
    assert {code for code, _ in passed(old.find())} == {"snapshot.forked", "snapshot.newer_logs"}
    assert ("snapshot.forked", logs_of(of_old)) in passed(promoted.find())


def test_the_log_job_goes_on_after_one_branch_was_recovered_to_its_end() -> None:
    old, promoted, _, _ = forked()
    promoted.save_logs(2.5)
    replacement = old.other("c", is_empty=True)

    replacement.restore(name_of_end(promoted.chain), source=promoted, day=4)

    assert judge_break(promoted.timeline, promoted.chain, replacement.look).has_data
