"""Whether a missing point-in-time recovery is a reason for attention, a note, or neither."""

from __future__ import annotations

from dataclasses import replace
from datetime import UTC, datetime, timedelta

import pytest

from hasteward.domain.snapshots.gaps import BackupGap
from hasteward_monitoring.scheduling.attention import Reason, attention_reasons
from hasteward_monitoring.scheduling.evidence import Fact, Gaps, PointInTime, Promised, Scheduled, Triaged
from hasteward_monitoring.scheduling.point_in_time import recovery_notes
from hasteward_monitoring.scheduling.promise import Promise, PromiseRecord, TaskKind

NOW = datetime(2026, 3, 1, 12, tzinfo=UTC)
SOON = NOW + timedelta(hours=1)
OFF = PointInTime("recovery.off", "it writes no log", "set log_bin", "-c wiki", "point_in_time = false")
WANTED = replace(OFF, wanted=True)
NO_BASE = replace(WANTED, code="recovery.no_base")
LOST, NOTE = ["recovery.lost"], ["note"]


def job(command: str, last: datetime | None = NOW, due: datetime | None = SOON) -> Scheduled:
    return Scheduled(command, "near", last, due, "hasteward run")


def task(kind: TaskKind, due: datetime | None = SOON, *, missing: bool = False) -> Promised:
    return Promised(Promise(kind), PromiseRecord(due), "kubectl get pods", missing)


def gap(code: str, *, accepted: bool = False) -> Gaps:
    return Gaps("near", (BackupGap("1", code, "", "why", NOW, accepted=accepted),), "-c wiki")


@pytest.mark.parametrize(
    ("facts", "expected"),
    [
        ([OFF], NOTE),
        ([OFF, Triaged("healthy", "", ""), job("backup"), job("verify"), task(TaskKind.NATIVE)], NOTE),
        ([OFF, task(TaskKind.NATIVE_VERIFY, due=None)], NOTE),
        ([WANTED], LOST),
        ([replace(OFF, configured=True)], LOST),
        ([OFF, job("native-verify")], LOST),
        ([OFF, task(TaskKind.NATIVE_VERIFY)], LOST),
        ([OFF, job("logs")], LOST),
        ([OFF, job("logs", last=None)], []),
        ([replace(OFF, configured=True), job("logs", last=None)], LOST),
        ([replace(OFF, code="recovery.archiver"), job("logs", last=None)], LOST),
        ([replace(OFF, unread=True)], []),
        ([replace(WANTED, unread=True)], ["recovery.unread"]),
        ([replace(OFF, wanted=False)], []),
        ([replace(OFF, wanted=False), replace(OFF, configured=True), job("native-verify")], []),
        ([WANTED, gap("dump.no_recovery")], ["dump.no_recovery"]),
        ([WANTED, gap("dump.no_recovery", accepted=True)], []),
        ([WANTED, gap("dump.stale")], ["dump.stale", *LOST]),
        ([NO_BASE, job("backup"), task(TaskKind.NATIVE)], LOST),
        ([NO_BASE, job("backup", last=None, due=None)], ["backup.missing"]),
        ([NO_BASE, job("backup", last=None)], LOST),
        ([NO_BASE, job("verify", last=None, due=None)], [*LOST, "verify.missing"]),
        ([NO_BASE, task(TaskKind.NATIVE, missing=True)], ["native.missing"]),
        ([NO_BASE, task(TaskKind.BACKUP, missing=True)], ["backup.missing", *LOST]),
        ([WANTED, job("backup", last=None, due=None)], ["backup.missing", *LOST]),
    ],
)
def test_it_needs_attention_only_if_somebody_has_asked_for_it(facts: list[Fact], expected: list[str]) -> None:
    codes = [reason.code for reason in attention_reasons(facts, NOW)]

    assert codes + NOTE * len(recovery_notes(facts)) == expected


def test_the_reason_has_the_remedy_and_the_way_to_decline() -> None:
    assert attention_reasons([WANTED], NOW) == [
        Reason(
            about="recovery",
            repository="",
            since=NOW,
            code="recovery.lost",
            text="it writes no log",
            summary="no point-in-time recovery",
            next="hasteward doctor -c wiki",
            hint="set log_bin\nif point-in-time recovery is not needed, set point_in_time = false",
        )
    ]


def test_a_backup_without_a_position_is_named_like_the_lost_recovery() -> None:
    (reason,) = attention_reasons([gap("dump.no_recovery")], NOW)

    assert reason.summary == "no point-in-time recovery"
