"""The one verdict: facts in, reasons out."""

from __future__ import annotations

from dataclasses import replace
from datetime import UTC, datetime, timedelta
from itertools import permutations

import pytest

from hasteward.domain.snapshots.gaps import BackupGap
from hasteward_monitoring.scheduling.attention import attention_reasons, breaks_promise
from hasteward_monitoring.scheduling.evidence import (
    Damaged,
    Fact,
    FailedRun,
    Gaps,
    NearlyFull,
    Obstacle,
    Promised,
    Scheduled,
    Triaged,
    Uncovered,
)
from hasteward_monitoring.scheduling.promise import GRACE, PATIENCE, Promise, PromiseRecord, TaskKind

NOW = datetime(2026, 3, 2, 12, tzinfo=UTC)
YESTERDAY = NOW - timedelta(days=1)
RUN = "hasteward run"
GAP = BackupGap("a1", "dump.rights", "shop", "shop cannot be read", YESTERDAY, lost=True)
OPEN, ACCEPTED = (Gaps("near", (gap,), "-c db") for gap in (GAP, replace(GAP, accepted=True)))
FAILED = FailedRun("backup", "near", "dump.failed", "no answer", RUN, YESTERDAY)
SAVED = replace(FAILED, code="backup.gap")
LATE = Scheduled("backup", "near", YESTERDAY, NOW - PATIENCE, RUN)
MISSING = replace(LATE, last=None, due=None)
PROMISED = Promised(Promise(TaskKind.BACKUP, "near"), PromiseRecord(NOW), RUN)
WELL: list[Fact] = [
    Triaged("healthy", "", "-c db"),
    Triaged("untriaged", "it has no members", "-c db"),
    replace(LATE, patience=PATIENCE + timedelta(seconds=1)),
    replace(LATE, due=None),
    PROMISED,
    ACCEPTED,
    Uncovered("wiki", "it has no job", RUN),
]
UNWELL: list[tuple[Fact, str, str]] = [
    (Triaged("split-brain", "two primaries", "-c db"), "health.split-brain", "split-brain"),
    (Triaged("unread", "no answer", "-c db"), "health.unread", "health is unknown"),
    (FAILED, "dump.failed", "backup failed"),
    (LATE, "backup.late", "backup is late"),
    (MISSING, "backup.missing", "no backup yet"),
    (replace(MISSING, command="verify"), "verify.missing", "no verify yet"),
    (replace(PROMISED, record=PromiseRecord(YESTERDAY)), "task.unrecorded", "backup is late"),
    (OPEN, "dump.rights", "backup lacks shop"),
    (Damaged("near", "a pack is cut", ""), "check.damaged", "backups are damaged"),
    (
        Damaged("near", "a row differs", "-c db", differs=True),
        "verify.differs",
        "backup differs when restored",
    ),
    (NearlyFull("near", "1 MiB free", ""), "repository.space", "repository is nearly full"),
    (Obstacle("timer", "timer.dead", "timer is dead", "no Python", RUN), "timer.dead", "timer is dead"),
]


def codes(*facts: Fact) -> list[str]:
    return [reason.code for reason in attention_reasons(facts, NOW)]


@pytest.mark.parametrize(("fact", "code", "summary"), UNWELL)
def test_an_obstacle_is_one_reason_whatever_else_is_well(fact: Fact, code: str, summary: str) -> None:
    (reason,) = attention_reasons([*WELL, fact, fact], NOW)

    assert (reason.code, reason.summary, reason.next.split()[0]) == (code, summary, "hasteward")


def test_obstacles_never_cancel_each_other_in_any_order() -> None:
    for facts in permutations((fact for fact, *_ in UNWELL), 3):
        assert set(codes(*facts)) == set(codes(*facts[::-1])) != set()


def test_only_the_cause_is_named_and_the_worst_comes_first() -> None:
    assert codes(LATE, FAILED) == ["dump.failed"]
    assert codes(replace(LATE, repository="far"), FAILED) == ["backup.late", "dump.failed"]
    assert codes(replace(MISSING, command="copy"), MISSING) == ["backup.missing"]
    assert codes(Triaged("unread", "", ""), OPEN, LATE) == ["backup.late", "dump.rights", "health.unread"]


def test_a_backup_that_ended_with_a_gap_is_judged_by_that_gap() -> None:
    assert codes(SAVED) == codes(SAVED, replace(ACCEPTED, repository="far")) == ["backup.gap"]
    assert codes(SAVED, OPEN) == ["dump.rights"]
    assert codes(SAVED, ACCEPTED) == []
    assert codes(SAVED, ACCEPTED, LATE) == ["backup.late"]


def test_a_failure_needs_attention_at_once_and_breaks_the_promise_after_its_retry() -> None:
    failed = replace(PROMISED, record=PromiseRecord(NOW, error="dump.failed"))

    (first,), (later,) = attention_reasons([failed], NOW), attention_reasons([failed], NOW + GRACE)

    assert (first.summary, breaks_promise(first), breaks_promise(later)) == ("backup failed", False, True)


@pytest.mark.parametrize(
    ("was_made", "summary", "text"),
    [
        (False, "no copy to far yet", "no copy to far is known yet"),
        (True, "last copy is gone", "the last copy to far is not there any more"),
    ],
)
def test_what_is_missing_is_a_reason_before_it_is_late(was_made: bool, summary: str, text: str) -> None:
    fact = Promised(
        Promise(TaskKind.COPY, "near", "far"), PromiseRecord(NOW, missing=was_made), RUN, missing=True
    )

    (reason,) = attention_reasons([fact], NOW)

    assert (reason.code, reason.repository, reason.summary) == ("copy.missing", "far", summary)
    assert reason.text == f"{text}; the operator makes one without waiting for the schedule"
    assert (reason.about, reason.since, reason.next, breaks_promise(reason)) == ("copy", NOW, RUN, False)
    assert [late.code for late in attention_reasons([fact], NOW + GRACE)] == ["task.unrecorded"]


def test_a_first_backup_that_waits_for_a_restore_says_until_when() -> None:
    due = NOW + timedelta(hours=1)
    fact = Promised(Promise(TaskKind.BACKUP, "near"), PromiseRecord(due), RUN, missing=True)

    (reason,) = attention_reasons([fact], NOW)

    remedy = f"if it was created again after a loss, restore it before its backup at {due:%Y-%m-%d %H:%M} UTC"
    assert reason.text == f"no backup to near is known yet; {remedy}"


def test_a_broken_archive_that_a_job_has_found_is_one_reason() -> None:
    of_job = replace(FAILED, command="native-verify")
    remembered = replace(of_job, repository="")

    assert [reason.repository for reason in attention_reasons([remembered, of_job, PROMISED], NOW)] == [
        "near"
    ]
    assert len(attention_reasons([remembered, replace(of_job, code="job.killed")], NOW)) == 2
    assert len(attention_reasons([FAILED, replace(FAILED, repository="")], NOW)) == 2


def test_vanished_backups_are_not_called_a_part_that_a_backup_lacks() -> None:
    (reason,) = attention_reasons([replace(OPEN, gaps=(replace(GAP, code="backup.vanished"),))], NOW)

    assert reason.summary == "backups have vanished"
