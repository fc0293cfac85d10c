"""Which backup a plain restore takes, and what it says about the newer ones."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

import pytest
from made_snapshots import at, data, gap, record

from hasteward.domain.errors import InvalidInput, Refused, Unproven
from hasteward.domain.recovery.backup_choice import incomplete_databases
from hasteward.domain.recovery.point import find_recovery_point
from hasteward.domain.recovery.request import LATEST_VERIFIED, Recipient, RecoveryPoint, Wish
from hasteward.domain.snapshots.gaps import UNREAD_TABLE, StoredGap
from hasteward.domain.snapshots.listing import SnapshotEntry, SnapshotFilter, SnapshotType
from hasteward.domain.snapshots.selection import Selection
from hasteward.domain.snapshots.verdict import VerdictResult, verdict_subject

from tests.core.domain.recovery.servers import NO_AUDIT, SHOP, Server, naming, passed, primary, warned

NO_EVENTS = Selection(exclude_table_data=("events",))
NOBODY = Recipient()


def unread(table: str) -> StoredGap:
    return replace(gap("unread", code=UNREAD_TABLE), subject=table)


def test_an_ordinary_restore_takes_the_newest_backup_and_says_nothing() -> None:
    server = primary()
    for day in (1, 2, 3):
        server.write()
        server.restart()
        newest = server.dump(day)

    point = server.find()

    assert (point.entry.snapshot, point.chains, point.all_warnings()) == (newest, (), [])


def test_a_backup_without_a_manifest_is_not_taken() -> None:
    server = Server()
    server.listing.append(data(1))

    with pytest.raises(InvalidInput, match="holds no proven backup of box"):
        server.find()


def test_a_point_without_a_backup_has_no_entry() -> None:
    with pytest.raises(LookupError):
        _ = RecoveryPoint(None).entry


def test_a_damaged_backup_is_passed_over_with_its_time_and_its_command() -> None:
    server = Server()
    intact = server.dump(1)
    server.damage(server.dump(2))

    point = server.find()

    assert (point.entry.snapshot, point.passed_over[0].time) == (intact, at(2))
    (warning,) = point.all_warnings("restore")
    assert warning.text == (
        "a check has found snapshot 0200aaaa to be damaged, so an older one is used: 0100aaaa of 2026-01-01"
        " 00:00:00 UTC, 89 days old; for snapshot 0200aaaa of 2026-01-02 00:00:00 UTC:"
        " restore --snapshot 0200aaaa"
    )


def test_a_namesake_does_not_stand_in_for_a_damaged_backup() -> None:
    server = Server()
    server.other("b").dump(1)
    server.damage(server.dump(2))

    with pytest.raises(Unproven) as error:
        server.find()

    assert (error.value.code, str(error.value)) == (
        "snapshot.damaged",
        "a check has found snapshot 0200aaaa to be damaged, and its cluster has no undamaged snapshot",
    )
    assert error.value.hint == (
        "hasteward get backups"
        "   (--snapshot ID takes any of them; a copy of the repository may have an undamaged one)"
    )


def test_a_damaged_backup_is_replaced_by_its_own_cluster_although_a_namesake_was_saved_last() -> None:
    server = Server()
    intact = server.dump(1)
    server.damage(server.dump(2))
    server.other("b").dump(3)

    assert server.find().entry.snapshot == intact


def test_a_rejected_dump_is_incomplete_whatever_is_selected() -> None:
    assert incomplete_databases(replace(data(1), is_rejected=True), SHOP) == ["box"]


def test_an_incomplete_backup_is_passed_over_only_for_the_databases_concerned() -> None:
    server = Server()
    complete = server.dump(1)
    flagged = server.dump(2, incomplete="shop")

    assert server.find().entry.snapshot == complete
    assert passed(server.find()) == [("snapshot.older", naming(flagged))]
    assert "name them with --database" in server.find().passed_over[0].reason
    assert "--database" not in server.find(selected=SHOP).passed_over[0].reason
    assert server.find(selected=Selection(("blog",))).entry.snapshot == flagged


def test_an_incomplete_backup_is_taken_only_by_name() -> None:
    server = Server()
    flagged = server.dump(1, incomplete="shop")

    with pytest.raises(Refused, match="there is no better backup"):
        server.find()
    assert warned(server.find(flagged.id)) == ["snapshot.incomplete"]


def test_a_backup_that_lacks_a_table_asked_for_by_name_is_passed_over() -> None:
    server = Server()
    with_table = server.dump(1)
    server.dump(2)
    newest = server.dump(3)
    holdings = replace(server.holdings, last_with_required=lambda backups: backups[-1])

    point = find_recovery_point(holdings, Wish((SnapshotFilter(required=("shop",), table="orders"),)))

    assert (point.entry.snapshot, passed(point)) == (with_table, [("snapshot.older", naming(newest))])
    assert "lacks table orders of database shop" in point.passed_over[0].reason


def test_a_missing_table_is_sought_only_in_intact_backups_of_the_cluster_that_leave_out_no_more() -> None:
    server = Server()
    server.dump(1)
    server.damage(server.dump(2))
    server.dump(3, NO_EVENTS)
    server.other("b").dump(4)
    server.dump(5)
    server.dump(6)
    searched = []

    def search(backups: Sequence[SnapshotEntry]) -> SnapshotEntry:
        searched.extend(entry.snapshot.time for entry in backups)
        return backups[0]

    holdings = replace(server.holdings, last_with_required=search)
    find_recovery_point(holdings, Wish((SnapshotFilter(required=("shop",), table="orders"),)))

    assert searched == [at(6), at(5), at(1)]


def test_the_newest_backup_of_a_database_is_taken_for_that_database() -> None:
    server = Server()
    server.dump(1)
    extra = server.dump(2, SHOP)

    point = server.find(selected=SHOP, required=("shop",))

    assert (point.entry.snapshot, point.all_warnings()) == (extra, [])


def test_extra_backups_of_one_database_get_one_note() -> None:
    server = Server()
    whole = server.dump(1)
    server.dump(2, SHOP)
    extra = server.dump(20, SHOP)

    point = server.find()

    assert (point.entry.snapshot, passed(point)) == (whole, [("snapshot.partial", naming(extra))])
    assert point.passed_over[0].routine


def test_a_first_backup_with_an_exclusion_is_a_warning_and_a_series_of_them_a_note() -> None:
    server = Server()
    server.dump(1)
    server.dump(2, NO_AUDIT)
    assert [line.routine for line in server.find().passed_over] == [False]

    server.dump(3, NO_AUDIT)
    assert [line.routine for line in server.find().passed_over] == [True]


@pytest.mark.parametrize(
    ("whole_job", "narrow_job", "last_day"),
    [
        pytest.param("", "", 11, id="for more than a week"),
        pytest.param("nightly", "nightly", 3, id="the job has changed"),
        pytest.param("", "nightly", 3, id="a job follows a backup by hand"),
    ],
)
def test_latest_does_not_go_back_for_data_that_is_no_longer_saved(
    whole_job: str, narrow_job: str, last_day: int
) -> None:
    server = Server()
    whole = server.dump(1, schedule_name=whole_job)
    server.dump(2, NO_AUDIT, schedule_name=narrow_job)
    newest = server.dump(last_day, NO_AUDIT, schedule_name=narrow_job)

    point = server.find()

    assert (point.entry.snapshot, passed(point)) == (newest, [("snapshot.partial", naming(whole))])
    assert server.find(selected=Selection(("audit",))).entry.snapshot == whole


@pytest.mark.parametrize(
    ("selection", "databases", "is_newest_taken"),
    [
        (NO_AUDIT, "shop", True),
        (NO_AUDIT, "audit&shop", False),
        (SHOP, "shop", True),
        (SHOP, "audit&shop", False),
    ],
)
def test_latest_goes_back_only_for_a_database_that_the_older_backup_really_holds(
    selection: Selection, databases: str, is_newest_taken: bool
) -> None:
    server = Server()
    older = server.dump(1, databases=databases)
    newest = server.dump(2, selection)

    assert server.find().entry.snapshot == (newest if is_newest_taken else older)


def test_latest_does_not_go_back_for_rows_that_could_not_be_read() -> None:
    server = Server()
    server.dump(1, gaps=[unread("shop.events")])
    newest = server.dump(2, NO_EVENTS)

    point = server.find()

    assert (point.entry.snapshot, passed(point), warned(point)) == (newest, [], ["snapshot.partial"])


def test_latest_goes_back_for_excluded_rows_although_another_table_was_unread() -> None:
    server = Server()
    older = server.dump(1, gaps=[unread("shop.orders")])
    server.dump(2, NO_EVENTS)

    assert server.find().entry.snapshot == older
    assert server.find(selected=SHOP, required=("shop",), table="events").entry.snapshot == older


def test_an_unread_table_does_not_select_an_older_backup() -> None:
    server = Server()
    server.dump(1)
    newest = server.dump(2, gaps=[unread("shop.events")])

    assert server.find().entry.snapshot == newest


def test_a_partial_backup_names_no_fuller_one_that_is_a_namesakes_or_incomplete() -> None:
    server = Server()
    partial = server.dump(1, SHOP)
    server.other("b").dump(2)
    server.dump(3, incomplete="shop")

    point = server.find()

    assert (point.entry.snapshot, warned(point)) == (partial, ["snapshot.partial"])
    assert "snapshot.partial" not in dict(passed(point))


def test_the_first_backup_after_a_failover_does_not_hide_the_whole_one_before_it() -> None:
    old = primary()
    whole = old.dump(1)
    promoted = old.replica("b")
    promoted.write()
    extra = promoted.dump(2, SHOP)

    point = old.other("c", is_empty=True).find()

    assert (point.entry.snapshot, passed(point)) == (whole, [("snapshot.partial", naming(extra))])
    # A server that has a backup of its own is not given another's.
    assert promoted.find().entry.snapshot == extra


def test_the_whole_backup_before_a_failover_is_neither_a_damaged_one_nor_a_namesakes() -> None:
    old = primary()
    intact = old.dump(1)
    old.damage(old.dump(2))
    old.other("d").dump(3)
    promoted = old.replica("b")
    promoted.write()
    promoted.dump(4, SHOP)

    assert old.other("c", is_empty=True).find().entry.snapshot == intact


def test_a_partial_backup_of_an_unrelated_server_is_taken_and_names_the_whole_one() -> None:
    server = Server()
    whole = server.dump(1)
    extra = server.other("b").dump(2, SHOP)

    point = server.other("c", is_empty=True).find()

    assert (point.entry.snapshot, passed(point)) == (extra, [("snapshot.partial", naming(whole))])


def test_a_server_with_data_gets_no_backup_of_a_namesake() -> None:
    server = Server()
    theirs = server.other("b").dump(1)

    with pytest.raises(Refused, match="no backup that is known to be of this"):
        server.find()
    forced = server.find(target=server.target(force=True))
    assert (forced.entry.snapshot, warned(forced)) == (theirs, ["snapshot.other_cluster"])


def test_the_newer_backup_of_a_namesake_is_named_and_not_taken() -> None:
    server = Server()
    own = server.dump(1)
    theirs = server.other("b").dump(2)

    point = server.find()

    assert (point.entry.snapshot, passed(point)) == (own, [("snapshot.passed_over", naming(theirs))])
    assert "is of another cluster" in point.passed_over[0].reason


def test_the_older_backups_of_a_namesake_concern_only_a_server_that_may_be_either() -> None:
    server = Server()
    server.dump(1)
    theirs = server.other("b").dump(2)
    server.dump(3)
    empty = server.other("c", is_empty=True)

    assert passed(server.find()) == []
    assert passed(empty.find()) == [("snapshot.passed_over", naming(theirs))]
    empty.accept(empty.find().passed_over[0].gap)
    assert passed(empty.find()) == []


def test_the_source_of_a_copy_must_be_named_if_two_clusters_were_saved_at_the_same_time() -> None:
    server = Server()
    copying = Recipient(command="restore", refuses_namesakes=True)
    server.dump(1)
    successor = server.other("b").dump(2)
    assert server.find(target=copying).entry.snapshot == successor

    newest = server.dump(3)
    with pytest.raises(Refused, match="two clusters are backed up as") as refusal:
        server.find(target=copying)
    assert (refusal.value.code, refusal.value.hint) == (
        "snapshot.namesakes",
        f"for the first: restore {naming(newest)}; for the second: restore {naming(successor)}",
    )


def test_of_two_clusters_saved_at_one_moment_that_of_the_first_filter_is_named_first() -> None:
    server = Server()
    preferred = server.dump(1, reason="escrow")
    other = server.other("b").dump(1, run="at the same time")
    wish = Wish((SnapshotFilter(reason="escrow"), SnapshotFilter()))

    with pytest.raises(Refused) as refusal:
        find_recovery_point(server.holdings, wish, Recipient(command="restore", refuses_namesakes=True))

    assert refusal.value.hint == (
        f"for the first: restore {naming(preferred)}; for the second: restore {naming(other)}"
    )


def test_a_person_chooses_between_an_empty_successor_and_the_data_before_it() -> None:
    server = Server()
    with_data = server.dump(1)
    successor = server.other("b", is_empty=True)
    successor.dump(2)

    with pytest.raises(Refused, match="held no data") as refusal:
        successor.find()
    assert naming(with_data) in refusal.value.hint
    assert warned(server.find(target=NOBODY)) == ["snapshot.successor"]
    assert server.find().all_warnings() == []


def test_a_server_that_was_emptied_is_its_own_successor() -> None:
    server = Server()
    server.dump(1)
    server.is_empty = True
    server.dump(2)

    with pytest.raises(Refused, match="held no data at its newest backup"):
        server.find()


def test_the_backup_of_a_lagging_replica_names_that_of_the_server_ahead() -> None:
    server = primary()
    replica = server.replica("b")
    server.write()
    ahead = server.dump(1)
    lagging = replica.dump(2)

    point = server.other("c", is_empty=True).find()

    assert (point.entry.snapshot, passed(point)) == (lagging, [("snapshot.passed_over", naming(ahead))])


def test_a_lagging_member_with_the_same_identifiers_names_the_backup_before_it() -> None:
    server = primary()
    member = replace(server.replica("b"), identity=server.identity)
    server.write()
    ahead = server.dump(1)
    member.dump(2)

    assert passed(server.find()) == [("snapshot.passed_over", naming(ahead))]
    server.accept(server.find().passed_over[0].gap)
    assert passed(server.find()) == []


def test_a_named_snapshot_is_taken_and_nothing_after_it_is_mentioned() -> None:
    server = Server()
    named = server.dump(1)
    server.damage(named)
    server.dump(2)
    server.save_logs(2.5)

    point = server.find(named.id[:4])

    assert (point.entry.snapshot, passed(point), warned(point)) == (named, [], ["snapshot.damaged"])


@pytest.mark.parametrize(
    ("reference", "message"),
    [
        ("010", "is not a snapshot id"),
        ("last", "is not a snapshot id"),
        ("ffff", "no snapshot of hasteward has"),
        ("0100", "2 snapshots of hasteward have"),
        ("0200", "is a backup of toy/db/crate"),
        ("0300", "is a diverged snapshot of"),
    ],
)
def test_a_name_must_mean_one_backup_of_the_cluster(reference: str, message: str) -> None:
    server = Server()
    server.dump(1)
    server.other("b").dump(1, run="at the same time")
    server.dump(2, cluster="crate")
    server.dump(3, type=SnapshotType.DIVERGED)

    with pytest.raises(InvalidInput, match=message):
        server.find(reference)


def test_a_recovered_snapshot_is_taken_only_by_name_and_has_no_logs() -> None:
    server = Server()
    backup = server.dump(1)
    recovered = server.dump(2, type=SnapshotType.RECOVERED)

    assert server.find().entry.snapshot == backup
    assert server.find(recovered.id).entry.snapshot == recovered
    with pytest.raises(InvalidInput, match="no saved logs continue"):
        server.at_latest(recovered.id)


def test_latest_verified_takes_only_a_backup_that_has_passed_a_test() -> None:
    server = Server()
    tested = server.dump(1)
    server.dump(2)

    def test_it(day: int, result: VerdictResult) -> None:
        subject = verdict_subject(tested.tree, "tree")
        server.listing.append(record(SnapshotType.VERDICT, day, subject=subject, verdict=result))

    with pytest.raises(InvalidInput, match="no verified backup") as untested:
        server.find(LATEST_VERIFIED)
    assert untested.value.hint == "hasteward verify"

    test_it(3, VerdictResult.LOADS)
    with pytest.raises(InvalidInput) as only_loaded:
        server.find(LATEST_VERIFIED)
    assert naming(tested) in only_loaded.value.hint

    test_it(4, VerdictResult.VERIFIED)
    assert server.find(LATEST_VERIFIED).entry.snapshot == tested


def test_a_backup_from_the_future_is_a_warning_about_the_clock() -> None:
    server = Server()
    server.dump(91)

    assert warned(server.find()) == ["snapshot.clock"]


def test_a_backup_that_is_newer_than_damaged_data_is_taken_with_a_warning() -> None:
    server = Server()
    server.listing.append(record(SnapshotType.DAMAGE, 1, run="check", verdict="damaged", packs="abcd1234"))
    backup = server.dump(2)

    assert warned(server.find()) == warned(server.find(backup.id)) == ["repository.damaged"]

    server.restore_test(backup, VerdictResult.VERIFIED)
    assert warned(server.find()) == []


def test_a_backup_that_has_failed_its_test_is_taken_with_a_warning() -> None:
    server = Server()
    backup = server.dump(1)
    server.restore_test(backup, VerdictResult.DIFFERS)

    assert warned(server.find()) == warned(server.find(backup.id)) == ["verify.differs"]


def test_latest_goes_back_for_no_database_that_no_backup_selects() -> None:
    server = Server()
    server.dump(1, SHOP)
    newest = server.dump(2, Selection(("blog",)))

    assert server.find().entry.snapshot == newest


def test_the_warning_about_the_clock_names_the_backup_that_is_not_used() -> None:
    server = Server()
    server.dump(1)
    server.damage(server.dump(91))

    assert server.find().warnings[0].text.endswith("is used (--snapshot 9100aaaa selects the other)")


def test_a_backup_of_one_database_does_not_hide_backups_that_always_exclude_something() -> None:
    server = Server()
    nightly = server.dump(1, NO_AUDIT)
    server.dump(2, SHOP)

    assert server.find().entry.snapshot == nightly
