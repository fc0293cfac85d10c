"""What `get status` says about saved logs, from the repository alone and together with a scheduler."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from datetime import UTC, datetime, timedelta

import pytest

from hasteward.domain.backups.naming import Naming
from hasteward.domain.cluster import ClusterRef
from hasteward.domain.snapshots.listing import Snapshot, SnapshotEntry, SnapshotTags
from hasteward.domain.snapshots.log_chains import log_chains
from hasteward.domain.snapshots.log_pieces import (
    BreakRecord,
    ChainBase,
    ChainId,
    LogPiece,
    LogPosition,
    LogRange,
)
from hasteward.domain.snapshots.tags import NO_DATA, selection_of, selection_tag, text_tag
from hasteward_commands.fleet.saved_logs import RETIRED_LOGS, assess_logs
from hasteward_commands.status.reasons import notes_of
from hasteward_monitoring.scheduling.attention import attention_reasons, breaks_promise
from hasteward_monitoring.scheduling.evidence import (
    Evidence,
    Fact,
    FailedRun,
    PointInTime,
    Promised,
    Scheduled,
)
from hasteward_monitoring.scheduling.promise import Promise, PromiseRecord, TaskKind
from hasteward_monitoring.scheduling.saved_logs import logs_until

OFTEN = "*/5 * * * *"
NAMING = Naming("near", "", "-c box")


def at(hour: float) -> datetime:
    return datetime(2026, 3, 1, tzinfo=UTC) + timedelta(hours=hour)


def backup(hour: int, server: str = "a") -> SnapshotEntry:
    tags = SnapshotTags("toy", "box", "db", "backup", run=f"run{hour}", identity=f"id={server}")
    return SnapshotEntry(Snapshot(f"{hour:08}", at(hour), "db/box/toy.txt", tags, "tree"), proven=True)


def piece(
    hour: float,
    start: int = 0,
    *,
    base: int = 0,
    chain: int = 1,
    swap: LogPosition | None = None,
    **fields: str,
) -> Snapshot:
    """A piece with 10 bytes from `start`. The backup of the hour `base` has ten times that as its offset."""
    named = ChainBase(f"run{base}", at(base), LogPosition("log", 10 * base))
    saved = LogRange("log", start, start + 10)
    stored = LogPiece(
        ChainId(chain, "r"), "", saved, start, at(hour), named, "", fields.pop("crash", ""), swap=swap
    )
    return record(hour, "logs", stored.tag, **fields)


def broken(hour: float, server: str = "a", *, has_lost_data: bool = False) -> Snapshot:
    found = BreakRecord(ChainId(1, "r"), "it was reset", has_lost_data=has_lost_data)
    return record(hour, "logs-broken", found.tag, server)


def record(hour: float, kind: str, logs: str, server: str = "a", schedule: str = OFTEN) -> Snapshot:
    tags = SnapshotTags(
        "",
        "",
        "",
        kind,
        subject="toy/db/box",
        logs=logs,
        identity=f"id={server}",
        schedule=text_tag(schedule),
    )
    return Snapshot(f"{kind}{hour}{server}", at(hour), "db/box/logs", tags, "tree")


FIRST = (backup(0),)


def stored(
    *snapshots: Snapshot, backups: Sequence[SnapshotEntry] = FIRST, retired: float | None = None
) -> list[Fact]:
    retirements = {} if retired is None else {RETIRED_LOGS: at(retired)}
    return [chain.fact for chain in assess_logs(log_chains(snapshots), backups, retirements, NAMING)]


def codes(facts: Sequence[Fact], hour: float) -> list[str]:
    return [reason.code for reason in attention_reasons(facts, at(hour))]


def test_the_repository_alone_allows_for_an_idle_hour_a_period_and_the_grace() -> None:
    facts = stored(piece(1))

    assert codes(facts, 2 + 16 / 60) == []
    (reason,) = attention_reasons(facts, at(2 + 17 / 60))
    assert (reason.code, reason.last_good) == ("logs.late", at(1))
    assert "hasteward retire -c box --late" in reason.hint
    assert breaks_promise(reason)


def test_runs_that_never_reach_the_end_of_the_log_are_late() -> None:
    behind = piece(1)
    partial = replace(behind.tags, logs=behind.tags.logs.replace("partial=0", "partial=1"))

    assert codes(stored(replace(behind, time=at(9), tags=partial)), 9) == ["logs.late"]


def test_a_run_by_hand_does_not_hide_that_the_job_has_stopped() -> None:
    assert codes(stored(piece(1), piece(2, schedule="")), 9) == ["logs.late"]


def test_logs_that_are_saved_by_hand_or_copied_are_never_late() -> None:
    assert codes(stored(piece(1, schedule="")), 99) == []
    assert codes(stored(replace(piece(1), copied=True)), 99) == []


def test_a_break_names_the_last_recoverable_time_until_a_new_chain_starts() -> None:
    backups = [backup(3), backup(0)]
    (reason,) = attention_reasons(stored(piece(1), broken(2), backups=backups), at(9))

    assert reason.text == "the saved logs end at 2026-03-01 01:00:00 UTC: it was reset"
    assert reason.next == "hasteward backup -c box"
    assert "hasteward restore -c box --at latest --snapshot 00000003 --dry-run" in reason.hint
    assert codes(stored(piece(1), broken(2), piece(9, 30, base=3, chain=2), backups=backups), 9) == []


def test_a_server_that_has_lost_data_is_first_restored() -> None:
    (reason,) = attention_reasons(stored(piece(1), broken(2, has_lost_data=True), backups=[backup(0)]), at(9))

    assert reason.text.endswith("it was reset; the server lacks the data of 2026-03-01 01:00:00 UTC")
    assert reason.next == "hasteward restore -c box --at latest --snapshot 00000000 --dry-run"
    assert "back it up instead, for a new chain: hasteward backup -c box" in reason.hint


def test_without_a_schedule_a_later_backup_ends_the_report_but_not_that_of_an_empty_replacement() -> None:
    by_hand = piece(1, schedule=""), replace(broken(2), tags=replace(broken(2).tags, schedule=""))
    new = backup(3, "b").snapshot
    empty = SnapshotEntry(replace(new, tags=replace(new.tags, data=NO_DATA)), proven=True)
    empty = replace(empty, predecessor=backup(0).snapshot)

    assert codes(stored(*by_hand), 9) == ["logs.broken"]
    assert codes(stored(*by_hand, backups=[empty, backup(0)]), 9) == ["logs.broken"]
    assert stored(*by_hand, backups=[backup(3), backup(0)]) == []


def test_retired_logs_count_again_from_their_next_piece() -> None:
    assert stored(piece(1), broken(2), retired=2) == []
    assert codes(stored(piece(1), piece(3, schedule=""), retired=1), 9) == []
    assert codes(stored(piece(1), piece(3), retired=1), 9) == ["logs.late"]
    assert selection_tag(selection_of(RETIRED_LOGS)) != RETIRED_LOGS


def test_a_replacement_takes_over_but_a_server_with_the_same_name_does_not() -> None:
    other = piece(9, 30, base=3, chain=2, server="b")
    backups = [backup(3, "b"), backup(0)]

    assert codes(stored(piece(1), other, backups=backups), 9) == []
    assert codes(stored(piece(4), other, backups=backups), 9) == ["logs.late"]
    assert codes(stored(piece(4), broken(5, "b"), other, backups=backups), 9) == []


def test_a_lost_base_or_a_hole_before_the_end_is_a_break() -> None:
    (no_base,) = attention_reasons(stored(piece(1), backups=[]), at(1))
    assert no_base.text.startswith("the saved logs cannot be recovered: the repository has lost")
    assert no_base.next == "hasteward backup -c box"

    with_hole = stored(piece(1), piece(3, 20))
    assert codes(with_hole, 3) == ["logs.broken"]
    assert logs_until([*with_hole, Scheduled("logs", "near", at(4), at(5), "")]) == at(1)


def test_a_hole_that_a_backup_has_passed_is_a_note() -> None:
    facts = stored(piece(1), piece(4, 30, base=3), backups=[backup(3), backup(0)])

    assert codes(facts, 4) == []
    note, _untested = notes_of([Evidence(ClusterRef("toy", "db", "box"), tuple(facts))])
    assert "from 2026-03-01 01:00:00 UTC to 2026-03-01 03:00:00 UTC cannot be recovered" in note.message


def test_a_crash_is_reported_until_a_backup_follows() -> None:
    assert codes(stored(piece(1.9, crash="log")), 2) == ["logs.crashed"]
    assert codes(stored(piece(1.9, crash="log"), backups=[backup(2), backup(0)]), 2) == []


def test_an_undo_is_reported_until_a_backup_follows() -> None:
    undone = piece(1.9, swap=LogPosition("log", 5))

    assert codes(stored(undone), 2) == ["logs.need_backup"]
    assert codes(stored(undone, backups=[backup(2), backup(0)]), 2) == []


def promised(record: PromiseRecord) -> Promised:
    return Promised(Promise(TaskKind.LOGS, "near"), record, "")


LOST = PointInTime("recovery.no_base", "no backup fits", "", "-c box", "point_in_time = false")
FAILED = FailedRun("logs", "near", "logs.broken", "they end", "hasteward run logs", at(2))


@pytest.mark.parametrize(
    "job", [Scheduled("logs", "near", at(9), at(9.1), ""), promised(PromiseRecord(at(9.1), at(9)))]
)
def test_the_scheduler_is_fresher_than_the_repository(job: Fact) -> None:
    facts = [*stored(piece(1)), job]

    assert (codes(facts, 9), logs_until(facts)) == ([], at(9))
    (reason,) = attention_reasons(facts, at(11))
    assert reason.summary == "log backup is late"
    assert codes([job, LOST], 9) == ["recovery.lost"]


@pytest.mark.parametrize(
    "job",
    [
        [],
        [FAILED, Scheduled("logs", "near", at(1), at(1.1), "")],
        [promised(PromiseRecord(at(2), at(1), error="logs.broken"))],
    ],
)
def test_a_break_is_one_reason(job: list[Fact]) -> None:
    (reason,) = attention_reasons([*stored(piece(1), broken(2)), *job, LOST], at(9))

    assert (reason.code, reason.summary) == ("logs.broken", "saved logs have a break")


def test_before_the_first_backup_only_that_is_reported() -> None:
    no_backup = Scheduled("backup", "near", None, None, "")
    no_logs = Scheduled("logs", "near", None, None, "")

    assert codes([no_backup, no_logs, replace(FAILED, code="logs.no_base"), LOST], 9) == ["backup.missing"]
    assert logs_until([no_backup, no_logs]) is None


def test_saved_logs_ask_for_point_in_time_recovery_unless_it_is_declined() -> None:
    assert codes([*stored(piece(1)), LOST], 1) == ["recovery.lost"]
    assert codes([*stored(piece(1), broken(2)), replace(LOST, wanted=False)], 9) == []
