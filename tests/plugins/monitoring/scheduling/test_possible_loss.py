"""What would be lost with a cluster's machine."""

from __future__ import annotations

from dataclasses import replace
from datetime import UTC, datetime, timedelta

import pytest

from hasteward.domain.reading import Known, Unread
from hasteward.domain.snapshots.selection import WHOLE, Selection
from hasteward_monitoring.scheduling.evidence import Fact, Promised, SavedLogs, Scheduled, Stored, StoredAs
from hasteward_monitoring.scheduling.possible_loss import NO_BACKUP, LossExtent, possible_loss, recovery_point
from hasteward_monitoring.scheduling.promise import Promise, PromiseRecord, TaskKind

SHOP, BLOG = Selection(("shop",)), Selection(("blog",))
UNREAD = Stored("cloud", StoredAs.BACKUP, Unread("it cannot be read"), is_apart=True)


def at(hour: int) -> datetime:
    return datetime(2026, 3, 1, hour, tzinfo=UTC)


def backup(place: str, hour: int, selection: Selection = WHOLE) -> Stored:
    """Only the repository `near` is on the cluster's machine."""
    return Stored(place, StoredAs.BACKUP, Known(at(hour), place), place != "near", selection)


def logs(place: str, hour: int, broken: str = "") -> list[Fact]:
    stored = replace(backup(place, hour), form=StoredAs.LOGS)
    return [stored, SavedLogs(place, at(hour), at(hour), "", broken=broken)]


def log_job(place: str, hour: int) -> Scheduled:
    return Scheduled("logs", place, at(hour), at(hour + 1), "")


def answer(*facts: Fact) -> tuple[object, ...]:
    loss = possible_loss(facts)
    return loss.extent, loss.since and loss.since.hour, loss.place, *loss.doubts


def test_fresh_logs_on_the_same_machine_do_not_count_but_are_listed() -> None:
    near, far = logs("near", 9), logs("far", 2)
    facts = [backup("near", 1), backup("far", 1), *near, *far, log_job("near", 10)]
    assert answer(*facts) == ("since", 2, "far")
    assert possible_loss(facts).places == (*facts[:2], logs("near", 10)[0], far[0])


def test_without_a_backup_elsewhere_everything_is_lost() -> None:
    empty = Stored("far", StoredAs.BACKUP, NO_BACKUP, is_apart=True)
    assert answer(backup("near", 1), empty) == answer(empty) == ("everything", None, "")


def test_without_any_place_the_loss_is_unknown() -> None:
    assert answer(log_job("far", 3)) == (
        "unknown",
        None,
        "",
        "no repository or archive of the cluster is known here",
    )


def test_an_idle_run_extends_the_logs_unless_they_are_broken() -> None:
    assert answer(backup("far", 1), *logs("far", 2), log_job("far", 5)) == ("since", 5, "far")
    assert answer(backup("far", 1), *logs("far", 2, "a reset"), log_job("far", 5)) == ("since", 2, "far")
    assert answer(backup("far", 1), log_job("far", 5)) == ("since", 1, "far")


def test_an_idle_run_does_not_extend_the_logs_of_a_former_server() -> None:
    former, current = logs("far", 2), logs("far", 4)
    places = possible_loss([*former, *current, log_job("far", 5)]).places
    assert places == (former[0], logs("far", 5)[0])


def test_a_place_that_cannot_be_read_leaves_only_a_limit() -> None:
    doubt = "cloud: it cannot be read"
    assert answer(backup("far", 1), UNREAD) == ("at-most", 1, "far", doubt)
    assert answer(backup("near", 1), UNREAD) == ("unknown", None, "", doubt)
    assert answer(backup("far", 1), replace(UNREAD, is_apart=False)) == ("since", 1, "far")


@pytest.mark.parametrize(("hour", "extent"), [(2, "since"), (3, "since"), (4, "at-most")])
def test_a_place_that_may_be_on_the_machine_is_a_doubt_if_it_is_newer(hour: int, extent: str) -> None:
    unplaced = replace(backup("disk", hour), is_apart=None)
    assert answer(backup("far", 3), unplaced)[:3] == (extent, 3, "far")
    assert answer(unplaced) == ("unknown", None, "", "disk may be on the cluster's machine")


def test_the_database_that_is_furthest_behind_decides() -> None:
    shop, blog = backup("far", 8, SHOP), backup("cloud", 2, BLOG)
    assert answer(shop, blog) == ("since", 2, "cloud")
    assert answer(shop, blog, backup("tape", 5)) == ("since", 5, "tape")
    assert answer(shop, backup("near", 9, BLOG)) == ("everything", None, "")


def test_an_archive_counts_for_all_databases() -> None:
    archive = Stored("the archive", StoredAs.ARCHIVE, Known(at(7), ""), is_apart=True)
    assert answer(archive) == answer(archive, backup("near", 9, SHOP)) == ("since", 7, "the archive")


def promised(kind: TaskKind, record: PromiseRecord) -> Promised:
    return Promised(Promise(kind, "" if kind is TaskKind.NATIVE else "s3"), record, next="")


def test_a_run_of_the_operator_has_saved_what_was_committed_before_it_began() -> None:
    dump = promised(TaskKind.BACKUP, PromiseRecord(succeeded=at(3), seconds=3600))
    later = PromiseRecord(succeeded=at(6))
    assert answer(dump, promised(TaskKind.VERIFY, later)) == ("since", 2, "s3")
    assert possible_loss([dump, promised(TaskKind.LOGS, later)]).since == at(6)
    assert answer(dump, promised(TaskKind.NATIVE, later))[:3] == ("at-most", 2, "s3")


def test_a_backup_of_the_operator_counts_without_a_run_but_not_if_it_is_gone() -> None:
    gone = PromiseRecord(succeeded=at(3), missing=True)
    assert answer(promised(TaskKind.BACKUP, gone)) == ("everything", None, "")
    assert answer(promised(TaskKind.BACKUP, PromiseRecord(stored_since=at(1)))) == ("since", 1, "s3")


def test_the_metric_is_zero_for_everything_and_absent_for_unknown() -> None:
    since = datetime.fromtimestamp(0, UTC) + timedelta(seconds=5)
    assert recovery_point(LossExtent.AT_MOST, since) == 5
    assert recovery_point(LossExtent.EVERYTHING, None) == 0
    assert recovery_point(LossExtent.UNKNOWN, None) is None
