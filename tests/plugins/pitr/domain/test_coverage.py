"""Which moments can be recovered, and that a recovery agrees. Times are days, except on the toy server."""

from __future__ import annotations

from dataclasses import replace
from datetime import datetime, timedelta

import pytest
from logged_toy import LoggedToy, started
from made_snapshots import at

from hasteward.domain.errors import Refused
from hasteward.domain.reading import Absent, Known, Reading, Unread
from hasteward.domain.recovery.request import LATEST, Holdings
from hasteward.domain.snapshots.listing import Snapshot, SnapshotType, entries
from hasteward.domain.snapshots.log_chains import log_chains
from hasteward.domain.snapshots.verdict import VerdictResult
from hasteward_pitr.domain.coverage import Coverage, PeriodKind, ServerWindow, find_coverage

from tests.core.domain.recovery.servers import SHOP, Server, logged, primary

OFF = Absent("it writes no log")
SECOND = timedelta(seconds=1)


def holdings(listing: list[Snapshot]) -> Reading[Holdings]:
    return Known(Holdings(entries(listing), log_chains(listing)), "a listing")


def window(since: float, until: float = 9, logs_since: float | None = None) -> Reading[ServerWindow]:
    return Known(
        ServerWindow(at(since), at(until), None if logs_since is None else at(logs_since)), "the log"
    )


def covered(server: Server, own: Reading[ServerWindow] = OFF) -> Coverage:
    return find_coverage({"local": holdings(server.listing)}, own, at(9))


def day(time: datetime) -> float:
    return round((time - at(0)) / timedelta(days=1), 2)


def periods(coverage: Coverage) -> list[tuple[str, float, float]]:
    return [(period.kind, day(period.since), day(period.until)) for period in coverage.periods]


def test_without_logs_only_the_intact_backups_can_be_restored() -> None:
    server = Server()
    assert (covered(server).earliest, covered(server).periods) == (None, ())
    oldest, *others = (server.dump(number) for number in (1, 2, 3))
    server.damage(oldest)

    coverage = covered(server)

    assert [mark.entry.snapshot for mark in coverage.backups] == others
    assert (coverage.earliest, periods(coverage)) == (at(2), [("hole", 2, 9)])
    assert coverage.periods[0].text == "it writes no log"


def test_what_is_not_archived_yet_is_a_period_of_its_own() -> None:
    def of_archive(archived: Reading[datetime]) -> list[tuple[float, float, str]]:
        coverage = covered(Server(), Known(ServerWindow(at(2), at(9), archived=archived), "the archive"))
        return [(day(period.since), day(period.until), period.text) for period in coverage.periods]

    unarchived = "the running server alone: its newest logs are not archived yet"
    assert of_archive(Known(at(9), "")) == [(2, 9, "the archive")]
    assert of_archive(Known(at(8), "")) == [(2, 8, "the archive"), (8, 9, unarchived)]
    assert of_archive(Known(at(2), "")) == of_archive(Known(at(1), "")) == [(2, 9, unarchived)]
    assert of_archive(Unread("why")) == [(2, 9, "the archive, perhaps only while the server runs")]


def test_logs_cover_the_time_from_the_end_of_their_backup() -> None:
    server, base = logged()
    server.listing[0] = replace(base, ended=at(1.25) + SECOND / 2)

    saved, hole = covered(server).periods

    assert (saved.since, saved.until, saved.repository) == (at(1.25) + SECOND, at(1.5), "local")
    assert (hole.kind, hole.since) == (PeriodKind.HOLE, saved.until)

    server.listing[0] = replace(base, ended=at(2))
    assert periods(covered(server)) == [("hole", 1, 9)]


def test_a_break_is_a_hole_with_its_cause_until_the_next_backup() -> None:
    server, base = logged()
    server.find_break(2)
    assert periods(covered(server, Unread("it is down"))) == [("saved", 1, 1.5), ("break", 1.5, 9)]

    logged(server, 3)
    coverage = covered(server, window(3))

    assert periods(coverage) == [("saved", 1, 1.5), ("break", 1.5, 3), ("server", 3, 9), ("saved", 3, 3.5)]
    assert (coverage.periods[0].snapshot, coverage.periods[1].text) == ("", "it was reset")
    # A server that does not answer may be a replacement.
    assert covered(server, Unread("it is down")).periods[0].snapshot == base.id


def test_a_lost_piece_is_a_break() -> None:
    server = Server()
    for number in (1, 2, 3):
        server.dump(number)
        for hours in (0.2, 0.4, 0.6):
            server.save_logs(number + hours, 40)
    server.listing[:] = [snapshot for snapshot in server.listing if snapshot.time != at(2.4)]

    coverage = covered(server)

    assert periods(coverage) == [("saved", 1, 2.2), ("break", 2.2, 3), ("saved", 3, 3.6), ("hole", 3.6, 9)]
    assert "missing or damaged" in coverage.periods[1].text


def test_an_incomplete_backup_or_one_of_some_databases_starts_no_period() -> None:
    server = Server()
    server.dump(1, incomplete="shop")
    server.save_logs(1.5)
    assert periods(covered(server)) == [("hole", 1, 9)]

    server.start_logs_from(server.dump(2, SHOP))
    server.save_logs(2.5)
    logged(server, 3)
    assert periods(covered(server))[:2] == [("hole", 1, 3), ("saved", 3, 3.5)]


def test_each_branch_has_its_period_and_its_snapshot() -> None:
    first = primary()
    first.dump(1)
    second = first.replica("b")
    first.write()
    second.write()
    bases = [logged(first, 2)[1], logged(second, 2.25)[1]]

    coverage = covered(first, window(8))

    saved = [period for period in coverage.periods if period.kind is PeriodKind.SAVED]
    assert [period.snapshot for period in saved] == [base.id for base in bases]
    assert len({period.origin for period in saved} - {""}) == 2


def test_the_logs_of_a_former_server_are_named() -> None:
    old, base = logged()
    logged(old.other("b"), 3)

    period = covered(old, window(3)).periods[0]

    assert (period.origin, period.snapshot) == ("id a", base.id)


def test_logs_that_no_snapshot_selects_are_left_out() -> None:
    server, _ = logged()
    server.last = None
    server.save_logs(1.25)

    assert periods(covered(server)) == [("saved", 1, 1.25), ("hole", 1.25, 9)]


def test_a_copy_counts_only_for_what_the_original_lacks() -> None:
    server, old = logged()
    server.find_break(2)
    logged(server, 3)
    copies = holdings([replace(snapshot, copied=True) for snapshot in server.listing])
    server.forget(old)

    coverage = find_coverage({"far": copies, "local": holdings(server.listing), "near": copies}, OFF, at(9))

    assert [mark.repository for mark in coverage.backups] == ["far", "local"]
    assert [period.repository for period in coverage.periods] == ["far", "", "local", ""]


@pytest.mark.parametrize(
    ("own", "expected"),
    [
        (window(0.5), [("server", 0.5, 9)]),
        (window(2.5), [("hole", 1, 2.5), ("server", 2.5, 9)]),
        (window(2.5, 8.999), [("hole", 1, 2.5), ("server", 2.5, 9)]),
        (window(2.5, 4), [("hole", 1, 2.5), ("server", 2.5, 4), ("unknown", 4, 9)]),
        (window(3, logs_since=1.5), [("hole", 1, 2), ("unknown", 2, 3), ("server", 3, 9)]),
        (window(9.001, 9.001), [("hole", 1, 9)]),
        (Unread("it is down"), [("unknown", 1, 9)]),
    ],
)
def test_what_the_server_has_not_told_is_unknown(own: Reading[ServerWindow], expected: list[object]) -> None:
    server = Server()
    for number in (1, 2, 3):
        server.dump(number)

    assert periods(covered(server, own)) == expected


def test_an_unread_repository_may_fill_any_hole() -> None:
    server, _ = logged()

    coverage = find_coverage({"local": holdings(server.listing), "far": Unread("no answer")}, OFF, at(9))

    assert periods(coverage) == [("saved", 1, 1.5), ("unknown", 1.5, 9)]


def test_a_recovery_reaches_each_second_of_a_period_and_none_of_a_hole() -> None:
    def work(site: LoggedToy) -> None:
        for _ in range(3):
            site.clock.sleep(2)
            site.logs.write(4)
            site.save()

    site = started()
    work(site)
    lost = site.stored(SnapshotType.LOGS)[-2].id
    site.back_up()
    work(site)
    site.forget(lost)
    site.logs.reset()
    site.clock.sleep(4)
    site.follow_up(site.save(may_back_up=True))
    work(site)
    site.clock.sleep(3)

    coverage = find_coverage({"local": holdings(site.repository.listed)}, OFF, site.clock.now())

    assert [period.kind for period in coverage.periods] == [
        "saved",
        "break",
        "saved",
        "break",
        "saved",
        "hole",
    ]
    for period in coverage.periods:
        seconds = [period.since + SECOND * n for n in range((period.until - period.since) // SECOND + 1)]
        if period.kind is PeriodKind.SAVED:
            assert all(site.saved_rows(time, snapshot=period.snapshot or LATEST) for time in seconds)
            continue
        # The toy's backups take no time, so the second before a period can be recovered too.
        assert seconds[1:-2]
        for time in seconds[1:-2]:
            with pytest.raises(Refused):
                site.saved_rows(time)


def test_the_logs_of_the_server_name_the_repository_that_alone_has_their_backup() -> None:
    server = Server()
    server.dump(1)
    older = holdings(list(server.listing))
    server.dump(3)
    both = holdings(server.listing)

    def repository(near: Reading[Holdings], own: Reading[ServerWindow]) -> str:
        return find_coverage({"near": near, "far": both}, own, at(9)).periods[-1].repository

    assert repository(older, window(3, logs_since=2)) == "far"
    assert repository(both, window(3, logs_since=2)) == ""
    assert repository(older, window(3)) == ""  # an archive has base backups of its own


def test_a_backup_that_has_failed_its_test_promises_nothing_unless_its_copy_has_not() -> None:
    server, base = logged()
    copies = holdings([replace(snapshot, copied=True) for snapshot in server.listing])
    server.restore_test(base, VerdictResult.DIFFERS)

    coverage = covered(server, window(1, logs_since=0))

    (mark,) = coverage.backups
    assert (mark.has_failed, coverage.earliest, periods(coverage)) == (True, None, [("unknown", 1, 9)])
    assert "has failed its restore test" in mark.warning
    assert periods(covered(server)) == [("unknown", 1, 1.5), ("hole", 1.5, 9)]

    (mark,) = find_coverage({"local": holdings(server.listing), "far": copies}, OFF, at(9)).backups
    assert (mark.repository, mark.has_failed, mark.warning) == ("far", False, "")


def test_a_backup_with_an_incomplete_database_is_marked() -> None:
    server = Server()
    server.dump(1, incomplete="shop")

    (mark,) = covered(server).backups

    assert (mark.has_failed, mark.warning[:31]) == (False, "database shop may be incomplete")
