"""When a failed replay of the saved logs is an alert, and when logs count as never tested."""

from __future__ import annotations

from dataclasses import replace
from datetime import UTC, datetime, timedelta

import pytest

from hasteward_monitoring.scheduling.attention import attention_reasons
from hasteward_monitoring.scheduling.evidence import (
    Fact,
    FailedRun,
    PointInTime,
    Promised,
    ReplayTest,
    SavedLogs,
    Scheduled,
    Triaged,
)
from hasteward_monitoring.scheduling.promise import Promise, PromiseRecord, TaskKind
from hasteward_monitoring.scheduling.replay_tests import are_logs_untested

NOW = datetime(2026, 3, 1, 12, tzinfo=UTC)
HOUR = timedelta(hours=1)
TESTED = NOW - HOUR
REPLAY = "recovery.replay"
LOGS = SavedLogs("near", NOW, NOW, "-c wiki --backups-path near", backed_up=TESTED - HOUR)
BACKED_UP = replace(LOGS, backed_up=NOW)
BROKEN = replace(LOGS, broken="it was reset")
FAILED = ReplayTest(TESTED, "-c wiki", "error 1146")
JOB = FailedRun("verify", "near", REPLAY, "error 1146", "hasteward run verify --failed", TESTED - 48 * HOUR)
BACKUP_JOB = Scheduled("backup", "near", NOW, NOW + HOUR, "hasteward run backup")
TASK = Promised(Promise(TaskKind.NATIVE_VERIFY, "near"), PromiseRecord(TESTED, error=REPLAY), "kubectl get")


def done(kind: TaskKind, *, seconds: int = 60) -> Promised:
    return Promised(Promise(kind, "near"), PromiseRecord(NOW + HOUR, NOW, seconds), "kubectl get")


@pytest.mark.parametrize(
    ("facts", "expected"),
    [
        ([LOGS, ReplayTest(TESTED, "-c wiki")], []),
        ([LOGS, FAILED], [("native-verify", REPLAY)]),
        ([LOGS, FAILED, JOB], [("verify", REPLAY)]),
        ([FAILED, TASK], [("native-verify", REPLAY)]),
        ([LOGS, FAILED, replace(JOB, code="differs")], [("native-verify", REPLAY), ("verify", "differs")]),
        ([BACKED_UP, FAILED, JOB], []),
        ([BACKED_UP, FAILED, replace(JOB, code="differs")], [("verify", "differs")]),
        # The job knows only when its failures began, which may be before the backup.
        ([BACKED_UP, JOB], [("verify", REPLAY)]),
        # A test by hand has passed since the job has failed.
        ([BACKED_UP, ReplayTest(NOW, ""), JOB], []),
        ([LOGS, ReplayTest(NOW, ""), replace(JOB, since=TESTED)], [("verify", REPLAY)]),
        ([BACKED_UP, ReplayTest(TESTED - HOUR, ""), replace(JOB, since=TESTED)], [("verify", REPLAY)]),
        ([replace(FAILED, is_superseded=True)], []),
        ([FAILED, TASK, done(TaskKind.BACKUP)], []),
        ([FAILED, TASK, done(TaskKind.BACKUP, seconds=7200)], [("native-verify", REPLAY)]),
        ([FAILED, TASK, done(TaskKind.LOGS)], [("native-verify", REPLAY)]),
        ([FAILED, JOB, BACKUP_JOB], []),
        ([LOGS, FAILED, JOB, BACKUP_JOB], [("verify", REPLAY)]),
        ([BROKEN, FAILED, JOB], [("logs", "logs.broken")]),
        ([FAILED, replace(JOB, command="logs", code="logs.broken")], [("logs", "logs.broken")]),
    ],
)
def test_a_failed_replay_is_one_alert_until_a_backup_follows(
    facts: list[Fact], expected: list[tuple[str, str]]
) -> None:
    assert [(reason.about, reason.code) for reason in attention_reasons(facts, NOW)] == expected


@pytest.mark.parametrize(
    ("facts", "flags"),
    [
        ([FAILED, TASK], "-c wiki"),
        ([replace(LOGS, repository="far", flags="far"), LOGS, FAILED, JOB], LOGS.flags),
    ],
)
def test_the_alert_suggests_a_backup_to_the_repository_of_the_logs(facts: list[Fact], flags: str) -> None:
    (reason,) = attention_reasons(facts, NOW)

    assert reason.next == f"hasteward backup {flags}"
    assert reason.hint.endswith(f"hasteward verify --method native {flags}")


@pytest.mark.parametrize(
    ("facts", "is_untested"),
    [
        ([Triaged("healthy", "", ""), done(TaskKind.BACKUP)], False),
        ([Promised(Promise(TaskKind.LOGS), PromiseRecord(NOW), "")], False),
        ([LOGS, Triaged("healthy", "", "")], True),
        ([done(TaskKind.LOGS), done(TaskKind.VERIFY)], True),
        ([LOGS, Scheduled("verify", "near", NOW, NOW, "")], True),
        ([LOGS, Scheduled("native-verify", "near", None, NOW, "")], True),
        ([LOGS, replace(JOB, code="verify.untried")], True),
        ([LOGS, Scheduled("native-verify", "near", NOW, NOW, "")], False),
        ([done(TaskKind.LOGS), done(TaskKind.NATIVE_VERIFY)], False),
        ([LOGS, replace(LOGS, repository="far", was_replayed=True)], False),
        ([LOGS, ReplayTest(TESTED, "")], False),
        ([LOGS, JOB], False),
        ([BROKEN], False),
        ([LOGS, PointInTime("", "", "", "", "", wanted=False)], False),
    ],
)
def test_logs_are_untested_only_without_any_trace_of_a_test(facts: list[Fact], is_untested: bool) -> None:
    assert are_logs_untested(facts) is is_untested
